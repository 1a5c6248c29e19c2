/**
 * `plasma up`: runs each node of a directory as a child process. It shows a live view on a
 * terminal, and forwards the nodes' logs otherwise. The nodes exit with this process, even after
 * SIGKILL.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { openStandardOutput } from '../node/log-writer.ts'
import { type KnownNode, nodesOf } from './nodes.ts'
import { PARENT_FD, whenParentEnds } from './parent.ts'
import { Picture } from './picture.ts'
import { onWishToEnd } from './signals.ts'

export interface Running {
  readonly node: KnownNode
  readonly process: ChildProcess
  readonly ended: Promise<number>
}

/** Resolves with an exit code when all nodes have exited: 0 after a clean shutdown. */
export async function runUp(directory: string, sets: readonly string[]): Promise<number> {
  const nodes = nodesOf(directory, sets)
  const picture = process.stdout.isTTY ? new Picture(nodes) : undefined
  const tell = picture === undefined ? passOn() : (line: string) => picture.take(line)
  const running = nodes.map((node) => startNode(node, sets, tell))
  let asked = false
  const stop = (again = false): void => {
    asked = true
    picture?.freeze()
    for (const { process: child } of running) child.kill(again ? 'SIGKILL' : 'SIGTERM')
  }
  onWishToEnd(stop)
  whenParentEnds(() => stop())
  picture?.start()
  const codes = await Promise.all(
    running.map(async ({ node, ended }) => {
      const code = await ended
      if (asked) return code
      tell(endOf(node, code))
      // Do not leave a partial cluster running after a configuration error.
      if (code === REFUSED) stop()
      return code
    }),
  )
  picture?.stop()
  return codes.find((code) => code !== 0) ?? 0
}

/** The exit code of a node that failed to start because of a user error. */
const REFUSED = 1

export function startNode(
  node: KnownNode,
  sets: readonly string[],
  tell: (line: string) => void,
): Running {
  const overrides = sets.flatMap((set) => ['--set', set])
  const child = spawn(
    process.execPath,
    [process.argv[1] as string, 'node', '--config', node.file, ...overrides],
    {
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
      // glibc creates a malloc arena per thread, and rarely returns their memory to the system.
      env: { MALLOC_ARENA_MAX: '2', ...process.env, [PARENT_FD]: '3' },
    },
  )
  for (const stream of [child.stdout, child.stderr]) {
    if (stream !== null) createInterface({ input: stream }).on('line', tell)
  }
  const ended = once(child, 'close').then(([code]) => (typeof code === 'number' ? code : 137))
  return { node, process: child, ended }
}

/** A pino error record, in the same format as the nodes' logs. */
function endOf({ config }: KnownNode, code: number): string {
  const time = new Date().toISOString()
  return JSON.stringify({ level: 50, time, node: config.node, code, msg: 'ended' })
}

/** Tolerates write errors on stdout, because a crash of this process would stop the nodes. */
function passOn(): (line: string) => void {
  const writer = openStandardOutput()
  return (line) => writer.write(`${line}\n`)
}
