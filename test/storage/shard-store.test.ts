/** A shard's segments in front of LevelDB: routing, retirement, crashes and damage. */

import assert from 'node:assert/strict'
import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { SimDisk } from '../../sim/engine/world/disk.ts'
import { Randomness } from '../../sim/engine/world/random.ts'
import { Scheduler } from '../../sim/engine/world/scheduler.ts'
import { keyBytes, keyText } from '../../src/base/bytes.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { DiskQueue } from '../../src/runtime/disk-queue.ts'
import { batchRingKey, SHARD_ROWS } from '../../src/storage/keyspace.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import { openShardStore, openWholeStore } from '../../src/storage/level/open.ts'
import { DiskSegmentFiles } from '../../src/storage/level/segment-files.ts'
import { encodeRecord, parseSegment } from '../../src/storage/segments/format.ts'
import { RING_SLOTS, readRing, ShardStore } from '../../src/storage/segments/shard-store.ts'
import type { Callback, KeyRange, Page, PutOp, Store, StoreOp } from '../../src/storage/store.ts'

const LIMITS = {
  segment: { rows: 6, bytes: 300 },
  segments: 2,
  move: { rows: 2, bytes: 100 },
  reclaimBytes: 1000,
}
const UNLIMITED = { rows: 1e6, bytes: 1e9 }
const GROUP_ROWS: KeyRange = { from: keyBytes('g'), to: keyBytes('h') }
const entry = (n: number): string => `gx\0l${String(n).padStart(3, '0')}`
const LOG_KEYS = ['gx\0h', ...Array.from({ length: 12 }, (_, n) => entry(n))]
const KEYS = ['gx\0a', 'gx\0c', 'gx\0s', ...LOG_KEYS].sort()

const put = (key: string, value: string): PutOp => ({
  type: 'put',
  key: keyBytes(key),
  value: keyBytes(value),
})
const remove = (key: string): StoreOp => ({ type: 'delete', key: keyBytes(key) })
const textOf = (value: Uint8Array | undefined) => value && keyText(value)

/** One shard on a simulated disk. */
class Machine {
  readonly random
  readonly disk: SimDisk
  readonly #scheduler: Scheduler
  #process: ReturnType<SimDisk['open']>
  #thread: { readonly store: ShardStore; close(): void }

  constructor(seed: number) {
    const randomness = new Randomness(seed)
    this.random = randomness.stream('node', 'n1')
    this.#scheduler = new Scheduler(randomness.stream('sched', ''))
    this.disk = new SimDisk(this.#scheduler, randomness.stream('disk', 'n1'), 'n1', false)
    this.#process = this.disk.open()
    this.#thread = this.#openShard()
  }

  get store(): ShardStore {
    return this.#thread.store
  }

  run(steps = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < steps && this.#scheduler.step(Number.MAX_SAFE_INTEGER); i++);
  }

  /** Runs until the operation completes. */
  wait<T>(start: (done: Callback<T>) => void): T {
    const results: T[] = []
    start((error, value) => results.push(error ? assert.fail(error) : (value as T)))
    while (results.length === 0) assert.ok(this.#scheduler.step(Number.MAX_SAFE_INTEGER))
    return results[0] as T
  }

  commit(...ops: StoreOp[]): void {
    this.wait((done) => this.store.commit(ops, done))
  }

  crash(): void {
    this.#process.close()
    this.#process = this.disk.open()
    this.#thread = this.#openShard()
  }

  restartThread(): void {
    this.#thread.close()
    this.run()
    this.#thread = this.#openShard()
  }

  #openShard() {
    return this.#process.openShard({ shard: 1, limits: LIMITS, mark: () => {} })
  }
}

interface ModelWrite {
  readonly sequence: number
  readonly lazy: boolean
  readonly ops: readonly StoreOp[]
}

type State = readonly (string | undefined)[]

function stateAfter(start: State, writes: readonly ModelWrite[]): State {
  const state = [...start]
  for (const op of writes.flatMap(({ ops }) => ops)) {
    state[KEYS.indexOf(keyText(op.key))] = op.type === 'put' ? keyText(op.value) : undefined
  }
  return state
}

/**
 * The states that a crash may leave: a prefix of the synced writes and a prefix of the lazy ones, with
 * all that were reported durable, and no lazy write without the older synced ones.
 */
function* allowedStates(start: State, writes: readonly ModelWrite[], queue: DiskQueue) {
  const ends = [0, ...writes.map(({ sequence }) => sequence)]
  for (const syncedEnd of ends.filter((end) => end >= queue.durableSynced)) {
    for (const lazyEnd of ends.filter((end) => end <= syncedEnd && !queue.isDurable(end + 1))) {
      const kept = writes.filter(({ lazy, sequence }) => sequence <= (lazy ? lazyEnd : syncedEnd))
      yield stateAfter(start, kept).join()
    }
  }
  yield stateAfter(start, writes).join()
}

function randomOps({ random }: Machine, value: string): StoreOp[] {
  const isAppend = random.below(3) > 0
  const keys = isAppend ? LOG_KEYS : KEYS
  return Array.from({ length: 1 + random.below(3) }, () => {
    const key = keys[random.below(keys.length)] as string
    return isAppend || random.below(2) === 0
      ? put(key, value.padEnd(random.below(60)))
      : remove(key)
  })
}

function queueOver(store: Store): DiskQueue {
  let nowMs = 0
  const queue: DiskQueue = new DiskQueue({
    store,
    shard: 1,
    batchBytes: 150,
    lazyBytes: 200,
    lazyMs: 20,
    nowMs: () => nowMs++,
    stopwatchUs: () => 0,
    onDurable: () => queue.submitNextBatch(),
    onError: assert.fail,
  })
  return queue
}

function checkBackgroundReads(machine: Machine, queue: DiskQueue, state: State): void {
  const { store, random } = machine
  const values = machine.wait<readonly (Uint8Array | undefined)[]>((done) =>
    queue.overlay.fetch(store, KEYS.map(keyBytes), done),
  )
  assert.deepEqual(values.map(textOf), state)
  const reverse = random.below(2) === 0
  const limit = { rows: 1 + random.below(5), bytes: 1 + random.below(200) }
  const found: string[] = []
  for (let range: KeyRange | undefined = { ...GROUP_ROWS, reverse }; range; ) {
    const part: KeyRange = range
    const { rows, more } = machine.wait<Page>((done) =>
      queue.overlay.scan(store, part, limit, done),
    )
    found.push(...rows.map((row) => row.map(keyText).join()))
    const last = rows.at(-1)?.[0] as Uint8Array
    if (!more) range = undefined
    else range = reverse ? { ...part, to: last } : { ...part, from: keyBytes(`${keyText(last)}\0`) }
  }
  const expected = KEYS.flatMap((key, i) => (state[i] === undefined ? [] : [`${key},${state[i]}`]))
  assert.deepEqual(reverse ? found.reverse() : found, expected)
}

/** Writes at random, crashes, and returns the recovered state. */
function runUntilCrash(machine: Machine, start: State, name: string): State {
  const { random, store } = machine
  const queue = queueOver(store)
  const writes: ModelWrite[] = []
  for (let count = random.below(40); count > 0; count--) {
    const ops = randomOps(machine, `${name}.${count}`)
    const lazy = random.below(4) === 0
    queue.beginGroup()
    writes.push({ sequence: queue.write(ops, lazy), lazy, ops })
    queue.submitNextBatch()
    machine.run(random.below(6))
    const state = stateAfter(start, writes)
    const values = KEYS.map((key) => textOf(queue.overlay.read(store, keyBytes(key))))
    assert.deepEqual(values, state, name)
    if (random.below(10) === 0) checkBackgroundReads(machine, queue, state)
  }
  if (random.below(4) === 0) {
    machine.run()
    store.retireAll(() => {})
    machine.run(random.below(20))
  }
  if (random.below(4) === 0) machine.restartThread()
  else machine.crash()
  const recovered = KEYS.map((key) => textOf(machine.store.get(keyBytes(key))))
  const isAllowed = [...allowedStates(start, writes, queue)].includes(recovered.join())
  assert.ok(isAllowed, `${name} recovered ${recovered}`)
  return recovered
}

describe('on a simulated disk', () => {
  it('matches a plain map, and recovers a state that the queue allows after any crash', () => {
    for (let seed = 0; seed < 120; seed++) {
      const machine = new Machine(seed)
      let state: State = KEYS.map(() => undefined)
      for (let run = 0; run < 10; run++) state = runUntilCrash(machine, state, `${seed}.${run}`)
      machine.wait((done) => machine.store.retireAll(done))
      const values = KEYS.map((key) => textOf(machine.disk.rows.get(keyBytes(key))))
      assert.deepEqual(values, state)
      assert.deepEqual(machine.disk.files(1).list(), [])
      assert.ok(machine.disk.rows.page(SHARD_ROWS, UNLIMITED).rows.length <= RING_SLOTS + 1)
    }
  })

  it('syncs once for each batch, and keeps log rows out of LevelDB', () => {
    const machine = new Machine(1)
    machine.commit(put(entry(0), 'first'))
    machine.run()
    const before = machine.disk.syncs
    machine.commit(put(entry(1), 'log'), put('gx\0h', 'log'))
    machine.commit(put('gx\0a', 'data'))
    machine.commit(put('gx\0a', 'both'), put('gx\0h', 'both'))
    machine.run()
    assert.equal(machine.disk.syncs - before, 3)
    const { rows } = machine.disk.rows.page(GROUP_ROWS, UNLIMITED)
    assert.deepEqual(
      rows.map(([key]) => keyText(key)),
      ['gx\0a', 'gx\0h'],
    )
  })

  it('bounds the segments although all rows stay live', () => {
    const machine = new Machine(2)
    for (let n = 0; n < 300; n++) {
      machine.commit(put(entry(n), 'x'.repeat(50)))
      assert.ok(machine.disk.files(1).list().length <= 2 * LIMITS.segments + 1)
    }
    machine.run()
    assert.ok(machine.disk.files(1).list().length <= LIMITS.segments)
  })

  it('numbers its LevelDB batches in a ring, where a corrupt record counts as a gap', () => {
    const machine = new Machine(4)
    for (let n = 0; n < 20; n++) machine.commit(put(`k${n}`, '1'))
    assert.deepEqual(readRing(machine.store, 1), { ok: true, last: 20 })
    assert.deepEqual(readRing(machine.store, 2), { ok: true, last: 0 })
    machine.disk.rows.delete(batchRingKey(1, 18 % RING_SLOTS))
    assert.throws(() => machine.crash(), /batch 18 is not on disk, but batch 20 is/)
    machine.disk.rows.set(batchRingKey(1, 1), keyBytes('junk!!!'))
    assert.throws(() => machine.crash(), /batch ring slot 1: corrupt record/)
  })

  it('fails the next batch after an error in the background', () => {
    const machine = new Machine(3)
    machine.commit(put(entry(0), 'a'))
    machine.disk.freeBytes = 0
    machine.run()
    machine.disk.freeBytes = 1e9
    assert.throws(() => machine.commit(put(entry(1), 'b')), /ENOSPC/)
  })
})

it('tells a change in any byte of the last record from one in an earlier record', () => {
  const first = encodeRecord([put('a', '1')], 0, 7)
  const file = Buffer.concat([first, encodeRecord([put('b', '2')], first.length, 7)])
  for (let at = 0; at < file.length; at++) {
    const { length, damaged } = parseSegment(file.map((byte, i) => (i === at ? byte ^ 4 : byte)))
    assert.deepEqual([length, damaged], at < first.length ? [0, true] : [first.length, false])
  }
})

describe('on real files', () => {
  /** Shard 2 has written 9 records into 3 segments. Its last LevelDB batch precedes the last two. */
  async function written(t: TestContext, end: 'crash' | 'stop' = 'crash') {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-segments-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const warnings: string[] = []
    const log = { ...NOOP_LOG, warn: (_: object, message: string) => void warnings.push(message) }
    const options = { directory, sync: true, log }
    const level = await openLevelStore(options)
    const files = new DiskSegmentFiles(options, 2)
    const limits = { ...LIMITS, segment: { rows: 3, bytes: 1000 }, segments: 5 }
    const store = new ShardStore({ store: level, files, shard: 2, limits, log })
    const commit = promisify(store.commit.bind(store)) as (ops: StoreOp[]) => Promise<void>
    for (let n = 0; n < 9; n++) {
      if (n === 7) await commit([remove(entry(1))])
      await commit([put(entry(n), `value ${n}`)])
    }
    if (end === 'stop') await new Promise<void>((resolve) => store.close(resolve))
    files.close()
    await level.close()
    return { options, files, warnings }
  }

  const valuesIn = (store: Store): string =>
    Array.from({ length: 9 }, (_, n) => textOf(store.get(keyBytes(entry(n))))?.at(-1) ?? '-').join(
      '',
    )

  it('a restarted thread finds its rows, in private files', async (t) => {
    const { options, files } = await written(t)
    const { store, close } = await openShardStore({ ...options, shard: 2 })
    assert.equal(valuesIn(store), '0-2345678')
    assert.deepEqual(files.list(), [0, 3, 6])
    assert.equal(statSync(files.pathOf(0)).mode & 0o777, 0o600)
    await close()
  })

  it('a node with fewer shards finds them too', async (t) => {
    const { options, files } = await written(t)
    const { store, close } = await openShardStore({ ...options, shard: 0 })
    assert.equal(valuesIn(store), '0-2345678')
    assert.deepEqual(files.list(), [])
    await close()
  })

  it('drops a torn last record with a warning', async (t) => {
    const { options, files, warnings } = await written(t)
    truncateSync(files.pathOf(6), statSync(files.pathOf(6)).size - 1)
    const store = await openWholeStore(options)
    assert.equal(valuesIn(store), '0-234567-')
    assert.match(warnings.join(), /torn write/)
    await store.close()
  })

  it('refuses any loss at the end of the last segment after a graceful stop', async (t) => {
    const { options, files } = await written(t, 'stop')
    const path = files.pathOf(6)
    const { size } = statSync(path)
    const lastRecord = (size * 2) / 3
    truncateSync(path, size - 1)
    const damaged = new RegExp(`6\\.seg has a damaged record at byte ${lastRecord}.*--rejoin`)
    await assert.rejects(openWholeStore(options), damaged)
    truncateSync(path, lastRecord)
    await assert.rejects(openWholeStore(options), /6\.seg has lost its end.*--rejoin/)
  })

  const flip = (path: string): void => writeFileSync(path, readFileSync(path).fill(0xff, 30, 31))
  const DAMAGE: Record<string, [(files: DiskSegmentFiles) => void, RegExp]> = {
    'a changed record': [(files) => flip(files.pathOf(6)), /6\.seg has a damaged record at byte 0/],
    'a damaged end of an older segment': [
      (files) => appendFileSync(files.pathOf(3), 'x'),
      /3\.seg has a damaged record/,
    ],
    'a shortened segment': [(files) => truncateSync(files.pathOf(3), 0), /3\.seg has lost its end/],
    'a missing first segment': [(files) => rmSync(files.pathOf(0)), /0\.seg is missing/],
    'a missing middle segment': [(files) => rmSync(files.pathOf(3)), /3\.seg is missing/],
    'a missing last segment': [(files) => rmSync(files.pathOf(6)), /6\.seg is missing/],
    'the loss of all segments': [
      (files) => {
        for (const segment of files.list()) rmSync(files.pathOf(segment))
      },
      /0\.seg is missing/,
    ],
  }
  for (const [name, [damage, message]] of Object.entries(DAMAGE)) {
    it(`refuses ${name}`, async (t) => {
      const { options, files } = await written(t)
      damage(files)
      await assert.rejects(openWholeStore(options), new RegExp(`${message.source}.*--rejoin`))
    })
  }

  for (const [batch, message] of [
    [2, /shard 2 lost writes: batch 2 is not on disk, but batch 4 is/],
    [4, /shard 2 lost writes: batch 4 is not on disk, but a later write is/],
  ] as const) {
    it(`refuses the loss of LevelDB batch ${batch} of 4`, async (t) => {
      const { options } = await written(t)
      const level = await openLevelStore(options)
      await promisify(level.commit.bind(level))([{ type: 'delete', key: batchRingKey(2, batch) }])
      await level.close()
      await assert.rejects(openWholeStore(options), message)
    })
  }
})
