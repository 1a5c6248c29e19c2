/**
 * A cluster of runtime actors from Plasma 0.5.0 keeps its data, by the steps in
 * docs/reference/runtime-actors.md.
 */

// @covers upgrades src/services/runtime/node.ts

import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { buildRelease, projectOf, unlessInHistory } from '../releases/build.ts'
import { RELEASES } from '../releases/releases.ts'
import type { Order } from '../releases/runtime-node.ts'
import { settles } from '../releases/services.ts'
import { freePorts } from '../support/ports.ts'

const OLD =
  RELEASES.find(({ release }) => release === '0.5.0') ?? assert.fail('the release is not listed')
const NAMES = ['n1', 'n2', 'n3']
const OWN_FILES = join(import.meta.dirname, '../releases')

class ProgramNode {
  readonly #child: ChildProcess
  readonly #ended: Promise<never>

  constructor(directory: string, config: string) {
    this.#child = fork(join(directory, 'runtime-node.ts'), [config], {
      execArgv: ['--conditions=plasma-source'],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.#ended = text(this.#child.stderr ?? assert.fail('the output is no pipe')).then((output) =>
      Promise.reject(new Error(output)),
    )
    this.#ended.catch(() => {})
  }

  /** Resolves to the next answer. The first says that the node has started. */
  async answer(): Promise<unknown> {
    const [result] = await Promise.race([once(this.#child, 'message'), this.#ended])
    assert.ok(result.ok, JSON.stringify(result))
    return result.value
  }

  ask(order: Order): Promise<unknown> {
    this.#child.send(order)
    return this.answer()
  }

  async end(how: 'stop' | 'kill'): Promise<void> {
    if (how === 'stop') this.#child.send({ type: 'stop' })
    else this.#child.kill('SIGKILL')
    await this.#ended.catch(() => {})
  }
}

it('a cluster of runtime actors keeps its tables and its replicated state', {
  skip: unlessInHistory(OLD),
}, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'plasma-upgrade-'))
  const started: ProgramNode[] = []
  t.after(async () => {
    await Promise.all(started.map((node) => node.end('kill')))
    rmSync(root, { recursive: true, force: true })
  })
  const oldFiles = projectOf((await buildRelease(OLD)).program, root)
  for (const file of ['runtime-actors.ts', 'runtime-node.ts'])
    copyFileSync(join(OWN_FILES, file), join(oldFiles, file))
  const configs = await writeConfigs(root)
  async function start(directory: string): Promise<ProgramNode[]> {
    const nodes = configs.map((config) => new ProgramNode(directory, config))
    started.push(...nodes)
    for (const result of await Promise.allSettled(nodes.map((node) => node.answer())))
      if (result.status === 'rejected') throw result.reason
    return nodes
  }
  const visitAll = (nodes: ProgramNode[]) =>
    Promise.all(nodes.map((node) => node.ask({ type: 'visit' })))

  const old = await start(oldFiles)
  const counts = new Map(Array.from({ length: 300 }, (_, count) => [`item ${count}`, count]))
  for (const [item, count] of counts) await old[count % 3]?.ask({ type: 'put', item, count })
  for (const [i, node] of old.entries())
    for (let visits = 0; visits <= i; visits++) await node.ask({ type: 'visit' })
  for (const node of old)
    await settles('the state', () => node.ask({ type: 'inspect' }), { counts })
  const saved = (await old[0]?.ask({ type: 'inspect' })) as { counts: Map<string, number> }
  await Promise.all(old.map((node, i) => node.end(i === 0 ? 'kill' : 'stop')))

  // A user who has skipped the steps is stopped, and can still go back.
  await assert.rejects(start(OWN_FILES), /was written by Plasma 0\.5/)
  const again = await start(oldFiles)
  assert.deepEqual(await again[0]?.ask({ type: 'all' }), counts)
  await Promise.all(again.map((node) => node.end('stop')))

  for (const name of NAMES) rmSync(join(root, name, 'CLUSTER'))
  const upgraded = await start(OWN_FILES)
  assert.deepEqual(await visitAll(upgraded), [2, 3, 4])
  assert.deepEqual(await upgraded[0]?.ask({ type: 'all' }), new Map())
  for (const [item, count] of saved.counts) await upgraded[1]?.ask({ type: 'put', item, count })
  await Promise.all(upgraded.map((node) => node.end('kill')))

  const restarted = await start(OWN_FILES)
  assert.deepEqual(await visitAll(restarted), [3, 4, 5])
  for (const node of restarted) assert.deepEqual(await node.ask({ type: 'all' }), counts)
})

/** The old cluster has both a snapshot and later commands in its logs. */
async function writeConfigs(root: string): Promise<string[]> {
  const ports = await freePorts(NAMES.length)
  const bootstrap = ports.map((port) => `127.0.0.1:${port}`)
  return NAMES.map((node, i) => {
    const config = {
      cluster: { name: 'demo', secret: 'only-for-this-test', nodes: NAMES },
      ...{ node, data: node, raft: { snapshotCount: 200 }, log: { level: 'error' } },
      links: { host: '127.0.0.1', port: ports[i], bootstrap },
    }
    const file = join(root, `${node}.yaml`)
    writeFileSync(file, JSON.stringify(config))
    return file
  })
}
