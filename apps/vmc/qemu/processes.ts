/** Finds and ends processes through /proc, because an adopted process is not the agent's child. */

import { readFileSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { ignore } from './errors.ts'

/** The start time tells a process from a later one with the same ID. */
export interface ProcessId {
  readonly pid: number
  readonly startTime: number
}

/** Other errors, such as a lack of file descriptors, say nothing about the process. */
const ignoreMissing = ignore('ENOENT', 'ESRCH', 'EPERM', 'EACCES')

/** Returns undefined if the process is gone. */
export function identify(pid: number): ProcessId | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // The main thread is a zombie already while other threads still finish their writes.
    const gone = 'ZX'.includes(fields[0]!) && Number(fields[17]) <= 1
    return gone ? undefined : { pid, startTime: Number(fields[19]) }
  } catch (error) {
    return ignoreMissing(error)
  }
}

/** True also if that cannot be determined now. */
export function exists(id: ProcessId): boolean {
  try {
    return identify(id.pid)?.startTime === id.startTime
  } catch {
    return true
  }
}

/** Sends SIGKILL. It can fail, so callers repeat it while the process exists. */
export function kill(id: ProcessId): void {
  try {
    if (identify(id.pid)?.startTime === id.startTime) process.kill(id.pid, 'SIGKILL')
  } catch {}
}

async function argumentsOf(pid: number): Promise<string[]> {
  const status = await readFile(`/proc/${pid}/status`, 'latin1')
  if (Number(/^Uid:\s+(\d+)/m.exec(status)?.[1]) !== process.getuid?.()) return []
  // A thread that has exited has no command line.
  for (const thread of await readdir(`/proc/${pid}/task`)) {
    const line = await readFile(`/proc/${pid}/task/${thread}/cmdline`, 'utf8').catch(ignoreMissing)
    if (line) return line.split('\0')
  }
  return []
}

/** Returns this user's processes that have a `-name` with the prefix, oldest first. */
export async function findProcesses(prefix: string): Promise<(ProcessId & { name: string })[]> {
  const found = []
  for (const pid of (await readdir('/proc')).map(Number).filter(Number.isInteger)) {
    const id = identify(pid)
    const args = id && (await argumentsOf(pid).catch(ignoreMissing))
    const name = args?.find((arg, i) => args[i - 1] === '-name' && arg.startsWith(prefix))
    if (id !== undefined && name !== undefined) found.push({ ...id, name })
  }
  return found.sort((a, b) => a.startTime - b.startTime)
}

/**
 * Kills `first` and all processes with the name, of which there are several if QEMU is started by a
 * script. Resolves when they are gone.
 */
export async function killAll(first: ProcessId | undefined, name: string): Promise<void> {
  let found: ProcessId[] | undefined = first && [first]
  while (found?.length !== 0) {
    do {
      found?.forEach(kill)
      await sleep(20)
    } while (found?.some(exists))
    found = await findProcesses(name).catch(() => undefined)
  }
}
