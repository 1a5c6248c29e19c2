/**
 * Real worker threads on a real store: crashes, restarts, cross-thread messages and graceful stops.
 */

// @covers src/runtime

import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Bytes } from '../../../src/base/bytes.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { FRAMES } from '../../../src/net/frame.ts'
import type { PeerIdentity } from '../../../src/net/link.ts'
import { askAsync } from '../../../src/runtime/index.ts'
import type { ShardInfo } from '../../../src/runtime/inspect.ts'
import { shardOfKey } from '../../../src/runtime/placement.ts'
import type { ActorEvent } from '../../../src/runtime/platform.ts'
import { ActorProcess } from '../../../src/runtime/threads/actor-process.ts'
import { NodeShards, type NodeShardsOptions } from '../../../src/runtime/threads/node-shards.ts'
import { batchRingKey } from '../../../src/storage/keyspace.ts'
import { openLevelStore } from '../../../src/storage/level/level-store.ts'
import { add, counter, N1, relay } from '../support/actors.ts'
import { absent, brokenFile, testShardDeps } from '../support/worker.ts'

const COUNTERS = ['c0', 'c1', 'c2', 'c3', 'c4', 'c5']
const WORKERS = 2
/** Long enough for any reply on a loaded machine. */
const TIMEOUT_MS = 60_000
/** The timeout of requests that may be lost in a crash. */
const SHORT_TIMEOUT_MS = 300

const PEER: PeerIdentity = {
  name: 'n2' as NodeName,
  publicKey: '',
  incarnation: '',
  shards: 0,
  userThreads: 0,
  clientUrl: '',
  greeting: new Uint8Array(),
}

let directory = ''
let running: NodeShards | undefined
let events: { shard: number; event: ActorEvent }[] = []
let fatalErrors: string[] = []

async function start(options: Partial<NodeShardsOptions> = {}): Promise<NodeShards> {
  const config = { directory, counters: COUNTERS }
  running = await NodeShards.start({
    node: N1,
    workers: WORKERS,
    userThreads: 0,
    module: {
      filename: fileURLToPath(new URL('../support/worker.ts', import.meta.url)),
      name: 'runShard',
    },
    config,
    deps: testShardDeps(config),
    faults: true,
    restart: { delayMs: 1, maxDelayMs: 10, intensity: 3, periodMs: 60_000 },
    onEvent: (shard, event) => events.push({ shard, event }),
    // @ts-expect-error: a real node would exit here
    fatal: (reason) => fatalErrors.push(reason),
    ...options,
  })
  return running
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'plasma-threads-'))
  events = []
  fatalErrors = []
})

afterEach(async () => {
  await running?.stop()
  running = undefined
  await rm(directory, { recursive: true, force: true })
})

async function addTo(node: NodeShards, key: string, n: number): Promise<number | undefined> {
  const outcome = await askAsync(node.external, counter.ref(N1, key), add(n), TIMEOUT_MS)
  return outcome.ok ? outcome.value : undefined
}

test('keyed actors run on the worker of their key and reply across threads', async () => {
  const node = await start()
  for (const key of COUNTERS) assert.equal(await addTo(node, key, 2), 2)
  for (const shard of [1, 2]) {
    const response = await node.request(shard, 'inspect')
    assert.ok(response.ok)
    const keys = (response.data as ShardInfo).actors
      .filter((actor) => actor.kind === 'counter')
      .map((actor) => actor.key)
    assert.deepEqual(
      keys,
      COUNTERS.filter((key) => shardOfKey(key, WORKERS) === shard),
    )
    assert.ok(keys.length > 0)
  }
})

test('a node keeps its data across a restart', async () => {
  const node = await start()
  await addTo(node, 'c1', 5)
  await node.stop()
  const restarted = await start()
  assert.equal(await addTo(restarted, 'c1', 0), 5)
})

test('forwarding a frame to a worker does not detach the read buffer of the link', async () => {
  const node = await start()
  const [frame] = FRAMES.encodeFrames(1, 'bulk', ['x'.repeat(40_000)]) as [Bytes]
  const buffer = new Uint8Array(frame.length + 1000)
  buffer.set(frame)
  node.frame(PEER, 'bulk', buffer.subarray(0, frame.length))
  assert.equal(buffer.length, frame.length + 1000)
})

/** Increments a counter until stopped, and records the last acknowledged total. */
class Load {
  acknowledged = 0
  failures = 0
  readonly #node: NodeShards
  readonly #key: string
  readonly #timeoutMs: number
  readonly #running: Promise<void>
  #stopped = false

  constructor(node: NodeShards, key: string, timeoutMs: number) {
    this.#node = node
    this.#key = key
    this.#timeoutMs = timeoutMs
    this.#running = this.#run()
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      const ref = counter.ref(N1, this.#key)
      const outcome = await askAsync(this.#node.external, ref, add(1), this.#timeoutMs)
      if (outcome.ok) this.acknowledged = outcome.value
      else this.failures++
    }
  }

  async acknowledgedBeyond(total: number): Promise<void> {
    while (this.acknowledged <= total) await new Promise((resolve) => setImmediate(resolve))
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#running
  }
}

const keyOn = (shard: number): string => {
  const key = COUNTERS.find((item) => shardOfKey(item, WORKERS) === shard)
  assert.ok(key !== undefined)
  return key
}

test('a worker that crashes under load restarts with all acknowledged writes, while the other keeps running', async () => {
  const node = await start()
  const crashing = new Load(node, keyOn(1), SHORT_TIMEOUT_MS)
  const steady = new Load(node, keyOn(2), TIMEOUT_MS)
  await crashing.acknowledgedBeyond(20)
  await steady.acknowledgedBeyond(20)
  const before = crashing.acknowledged
  await node.request(1, 'crash')
  await steady.acknowledgedBeyond(steady.acknowledged + 20)
  await crashing.acknowledgedBeyond(before + 20)
  await crashing.stop()
  await steady.stop()
  assert.equal(steady.failures, 0)
  assert.equal(node.crashes, 1)
  // Every acknowledged addition is in the total; one that was in flight may be.
  const total = await addTo(node, keyOn(1), 0)
  assert.ok(total !== undefined && total >= crashing.acknowledged)
  assert.ok(total <= crashing.acknowledged + crashing.failures)
})

test('an exception outside any actor crashes only its shard', async () => {
  const node = await start()
  await addTo(node, keyOn(1), 7)
  await node.request(1, 'throw-outside')
  const load = new Load(node, keyOn(1), SHORT_TIMEOUT_MS)
  await load.acknowledgedBeyond(7)
  await load.stop()
  assert.equal(node.crashes, 1)
  assert.deepEqual(fatalErrors, [])
})

test('a shard that crashes too often stops the node with one message', async () => {
  const node = await start({
    restart: { delayMs: 1, maxDelayMs: 1, intensity: 1, periodMs: 60_000 },
  })
  await node.request(1, 'crash')
  const load = new Load(node, keyOn(1), SHORT_TIMEOUT_MS)
  await load.acknowledgedBeyond(0)
  await load.stop()
  await node.request(1, 'crash')
  while (fatalErrors.length === 0) await new Promise((resolve) => setImmediate(resolve))
  assert.equal(fatalErrors.length, 1)
  assert.match(fatalErrors[0] ?? '', /^shard 1 crashed too often; last error: /)
})

test('a fault injected into an actor fails only one input', async () => {
  const node = await start()
  await addTo(node, keyOn(1), 3)
  const response = await node.request(1, 'throw', { kind: 'counter', key: keyOn(1) })
  assert.deepEqual(response, { ok: true, data: true })
  const faulted = await askAsync(node.external, counter.ref(N1, keyOn(1)), add(100), TIMEOUT_MS)
  assert.deepEqual(faulted, { ok: false, reason: 'failed' })
  assert.equal(await addTo(node, keyOn(1), 1), 4)
  const types = () =>
    events.filter(({ event }) => event.address.key === keyOn(1)).map((item) => item.event.type)
  // Replies use the mesh and events the control port, so they may arrive in either order.
  while (types().length < 3) await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual(types(), ['started', 'restarting', 'started'])
})

test('fault injection is rejected unless it is enabled', async () => {
  const node = await start({ faults: false })
  const responses = await node.requestAll('crash')
  assert.deepEqual(
    responses.map((item) => item.ok),
    [false, false, false],
  )
})

test('worker threads exchange messages directly', async () => {
  const node = await start()
  node.external.send(relay.ref(N1, '1'), { kind: 'bounce', hops: 100 })
  for (;;) {
    const outcomes = await Promise.all(
      ['1', '2'].map((key) =>
        askAsync(node.external, relay.ref(N1, key), { kind: 'count' }, TIMEOUT_MS),
      ),
    )
    const counts = outcomes.map((item) => (item.ok ? item.value : 0))
    // The count requests are counted too.
    if (counts[0] !== undefined && counts[0] >= 51 && counts[1] !== undefined && counts[1] >= 50)
      break
  }
})

test('a hung worker is logged, and so is its recovery', async () => {
  const lines: string[] = []
  const record = (fields: object, message: string): void => {
    if ('shard' in fields && fields.shard === 1) lines.push(message)
  }
  const config = { directory, counters: COUNTERS }
  const log = { debug: record, info: record, warn: record, error: record }
  const node = await start({ watchdogMs: 400, deps: { ...testShardDeps(config), log } })
  await node.request(1, 'hang', 1200)
  while (!lines.includes('shard is responsive again')) await new Promise((r) => setImmediate(r))
  assert.deepEqual(lines.slice(0, 2), ['shard is unresponsive', 'shard is responsive again'])
})

test('a worker that never answers again is replaced, and its actors keep their state', async () => {
  const node = await start({ watchdogMs: 250 })
  assert.equal(await addTo(node, keyOn(1), 1), 1)
  assert.deepEqual(await node.request(1, 'hang', 3_600_000), {
    ok: false,
    reason: 'the shard ended',
  })
  while (!(await node.request(1, 'inspect')).ok) await sleep(10)
  assert.equal(await addTo(node, keyOn(1), 1), 2)
  assert.equal(node.crashes, 1)
  assert.deepEqual(fatalErrors, [])
})

test('a node stops although one of its workers never answers', async () => {
  const node = await start()
  const hang = node.request(1, 'hang', 3_600_000)
  await node.stop()
  assert.deepEqual(await hang, { ok: false, reason: 'the shard ended' })
})

test('a gap in the batch ring of a worker stops the node with one message', async () => {
  const node = await start()
  // Each addition is its own batch, because the next is sent only after the reply.
  for (let i = 1; i <= 5; i++) assert.equal(await addTo(node, keyOn(1), 1), i)
  await node.stop()
  const store = await openLevelStore({ directory, sync: true })
  const lost = [{ type: 'delete', key: batchRingKey(1, 4) }] as const
  const error = await new Promise((resolve) => store.commit(lost, resolve))
  assert.equal(error, undefined)
  await store.close()
  await assert.rejects(start(), {
    name: 'StoreOpenError',
    message: /shard 1 lost writes: batch 4 is not on disk, but batch 5 is; start with --rejoin/,
  })
})

test('a worker module that cannot be loaded stops the node with one message', async () => {
  const missing = fileURLToPath(new URL('../support/no-such-worker.ts', import.meta.url))
  await start({ workers: 1, module: { filename: missing, name: 'runShard' } })
  while (fatalErrors.length === 0) await new Promise((resolve) => setImmediate(resolve))
  assert.match(fatalErrors[0] ?? '', /^shard 1 .*no-such-worker/)
})

/**
 * Starts a node whose shard 1 is a user thread. Returns it with the reasons why its processes have
 * died.
 */
async function startUserThread(activityMs: number) {
  const reasons: string[] = []
  const pathOf = (file: string) => fileURLToPath(new URL(file, import.meta.url))
  const createProcess = () =>
    new ActorProcess({
      main: pathOf('../../../src/runtime/threads/process-main.ts'),
      module: { filename: pathOf('../support/worker.ts'), name: 'runThread' },
      environment: process.env,
      memoryBytes: 2 ** 30,
      activityMs,
      directory,
      log: NOOP_LOG,
    })
  const node = await start({
    workers: 0,
    userThreads: 1,
    restart: { delayMs: 1, maxDelayMs: 1, intensity: 1, periodMs: 60_000 },
    users: {
      createProcess,
      config: () => ({ directory, counters: COUNTERS }),
      onDeath: ({ reason }) => reasons.push(reason) < 0,
    },
  })
  await node.replaceUserThreads([])
  return { node, reasons }
}

/** Blocks shard 1, and returns a function that releases it. */
async function block(node: NodeShards): Promise<() => Promise<void>> {
  const file = join(directory, 'blocked')
  await writeFile(file, '')
  void node.request(1, 'block', file)
  return () => rm(file)
}

test('a user thread that is stuck outside a handler is replaced, however many attempts fail', async () => {
  const { node, reasons } = await startUserThread(100)
  await writeFile(brokenFile(directory), '')
  await block(node)
  while (reasons.length < 3 && fatalErrors.length === 0) await sleep(10)
  assert.deepEqual(fatalErrors, [])
  assert.match(reasons.join('\n'), /^it was blocked for 5100 ms\n.*cannot start: a broken file\n/)
  await rm(brokenFile(directory))
  while (!(await node.request(1, 'inspect')).ok) await sleep(10)
})

test('a blocked user thread has a bounded backlog, and holds up neither a poll nor a stop', async () => {
  const { node } = await startUserThread(600_000)
  const release = await block(node)
  const polled: number[] = []
  for (let i = 0; i < 2; i++) await node.poll('inspect', (_, shard) => polled.push(shard))
  assert.deepEqual(polled, [0, 0])

  const send = async (mebibytes: number): Promise<void> => {
    for (let i = 0; i < mebibytes; i++) {
      node.external.send(absent.ref(N1, '1a'), { kind: 'data', data: new Uint8Array(2 ** 20) })
      await sleep(1)
    }
  }
  const received = async (): Promise<number> => {
    const response = await node.request(1, 'inspect')
    return (response.ok && (response.data as ShardInfo).deadLetters.counts['no-actor']) || 0
  }
  await send(40)
  await release()
  assert.deepEqual([await received(), polled], [32, [0, 0, 1]])
  await send(1)
  while ((await received()) < 33) await sleep(1)

  await block(node)
  running = undefined
  await node.stop()
})
