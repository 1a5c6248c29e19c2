/** A shard's write queue: batching, ordering, and the visibility of pending writes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { groupId } from '../../src/base/ids.ts'
import { createEntry } from '../../src/core/raft/entry.ts'
import { type BatchStats, DiskQueue, MAX_BATCH_OPS } from '../../src/runtime/disk-queue.ts'
import { keyToString, type Page, type StoreOp } from '../../src/storage/store.ts'
import { MemoryStore } from '../support/memory-store.ts'
import { bytes, put, textOf } from './support/actors.ts'
import { SlowStore } from './support/slow-store.ts'

const BATCH_BYTES = 1000
const LAZY_MS = 3

function queueOver(store: SlowStore, nowMs = () => 0, batchBytes = BATCH_BYTES): DiskQueue {
  return new DiskQueue({
    store,
    shard: 1,
    batchBytes,
    lazyBytes: BATCH_BYTES,
    lazyMs: LAZY_MS,
    nowMs,
    stopwatchUs: () => 0,
    onDurable: () => {},
    onError: (reason) => assert.fail(reason),
  })
}

/** The keys of each commit. */
const keysOf = (store: SlowStore): string[][] =>
  store.commits.map((ops) =>
    ops.map((op) => ('key' in op ? (textOf(op.key) ?? '') : logKey(op.group))),
  )

/** Appends one entry to the log of a group, and returns the sequence number. */
function append(queue: DiskQueue, group: string | number, size = 1): number {
  const entries = [createEntry(1, 1, 'data', new Uint8Array(size))]
  return queue.writeLog([{ type: 'append', group: groupId(String(group)), entries, commit: 0 }])
}

const logKey = (group: string | number): string => `log ${group}`

const big = (key: string, bytes: number): StoreOp => put(key, 'x'.repeat(bytes))

test('a durable batch reports its number, size and duration', () => {
  const store = new SlowStore()
  let nowUs = 100
  const batches: BatchStats[] = []
  const queue = new DiskQueue({
    store,
    shard: 1,
    batchBytes: BATCH_BYTES,
    lazyBytes: BATCH_BYTES,
    lazyMs: LAZY_MS,
    nowMs: () => 0,
    stopwatchUs: () => nowUs,
    onDurable: (stats) => batches.push(stats),
    onError: (reason) => assert.fail(reason),
  })
  queue.write([put('a', '1')], false)
  nowUs = 200
  queue.submitNextBatch()
  nowUs = 950
  store.completePending()
  const [{ batch, ops, durationUs } = {}] = batches
  assert.deepEqual([batch, ops, durationUs], [1, 1, 750])
})

test('one batch is in flight at a time, and the next contains the writes queued meanwhile', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  queue.write([put('a', '1')], false)
  queue.submitNextBatch()
  queue.beginGroup()
  queue.write([put('b', '2')], false)
  queue.beginGroup()
  queue.write([put('c', '3')], false)
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['a']])
  store.completePending()
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['a'], ['b', 'c']])
})

test('a batch respects its size limit, but never splits the writes of one input', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  queue.write([big('a', 400)], false)
  queue.beginGroup()
  queue.write([big('b', 400)], false)
  queue.beginGroup()
  queue.write([big('c', 900)], false)
  queue.write([big('d', 900)], false)
  queue.submitNextBatch()
  store.completePending()
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [
    ['a', 'b'],
    ['c', 'd'],
  ])
})

test('only appends to the log overtake lazy writes', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  const submit = (): void => {
    do queue.submitNextBatch()
    while (store.completePending())
  }
  queue.write([big('lazy', 300)], true)
  append(queue, 'a')
  submit()
  queue.write([big('data', 900)], false)
  submit()
  for (const key of 'xyz') {
    queue.beginGroup()
    queue.write([big(key, 600)], true)
  }
  queue.write([put('data', '2')], false)
  submit()
  assert.deepEqual(keysOf(store), [[logKey('a')], ['lazy', 'data'], ['x'], ['y'], ['z', 'data']])
})

test('lazy writes are due when an append finds them old enough', () => {
  const store = new SlowStore()
  let nowMs = 0
  const queue = queueOver(store, () => nowMs)
  queue.write([put('lazy', '1')], true)
  for (let i = 0; i <= LAZY_MS; i++) {
    nowMs = i
    append(queue, i)
    queue.submitNextBatch()
    store.completePending()
  }
  assert.deepEqual(
    keysOf(store),
    [logKey(0), logKey(1), logKey(2), 'lazy', logKey(3)].map((key) => [key]),
  )
})

test('a lazy batch waits for older synced writes, delays no later one, and counts as a wait', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  append(queue, 1)
  queue.write([big('lazy', 1000)], true)
  queue.submitNextBatch()
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [[logKey(1)]])
  assert.equal(queue.waitMs(7), 7)
  store.completePending()
  queue.submitNextBatch()
  assert.equal(queue.waitMs(7), 7)
  append(queue, 2)
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [[logKey(1)], ['lazy'], [logKey(2)]])
})

test('lazy writes cause a batch only at their size limit or on a flush', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  queue.write([put('a', '1')], true)
  queue.submitNextBatch()
  assert.equal(store.commits.length, 0)
  queue.beginGroup()
  queue.write([big('b', 1000)], true)
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['a']])
  store.completePending()
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['a'], ['b']])
  store.completePending()
  queue.beginGroup()
  queue.write([put('c', '3')], true)
  queue.flush()
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store).at(-1), ['c'])
  store.completePending()
  assert.ok(queue.idle)
})

test('the rows of a batch are durable before its part of the log is written', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  append(queue, 1)
  const sequence = queue.write([put('term', '2')], false)
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['term']])
  store.completePending()
  assert.deepEqual([keysOf(store), queue.durableSynced], [[['term'], [logKey(1)]], 0])
  store.completePending()
  assert.equal(queue.durableSynced, sequence)
})

test('a synced write wins over an older lazy write of the same input', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  queue.write([put('k', 'first')], false)
  queue.write([put('k', 'old'), put('other', '1')], true)
  queue.write([put('k', 'new')], false)
  queue.flush()
  do queue.submitNextBatch()
  while (store.completePending())
  assert.deepEqual(keysOf(store), [['k', 'k', 'other', 'k']])
  assert.equal(textOf(store.get(bytes('k'))), 'new')
})

test('synced writes do not starve lazy writes that are due', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  queue.write([big('lazy', 1000)], true)
  for (let i = 0; i < 3; i++) {
    queue.beginGroup()
    queue.write([big(`u${i}`, 700)], false)
  }
  queue.submitNextBatch()
  assert.deepEqual(keysOf(store), [['lazy'], ['u0']])
})

test('a sequence number is durable once every write up to it is', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  const lazy = queue.write([put('a', '1')], true)
  const synced = append(queue, 'b', 900)
  queue.beginGroup()
  const later = append(queue, 'c', 900)
  queue.submitNextBatch()
  assert.equal(queue.isDurable(synced), false)
  store.completePending()
  assert.equal(queue.durableSynced, synced)
  assert.equal(queue.isDurable(synced), false)
  queue.flush()
  queue.submitNextBatch()
  store.completePending()
  queue.beginGroup()
  const last = queue.write([big('d', 900)], false)
  assert.equal(queue.isDurable(synced), true)
  assert.ok(lazy < synced)
  assert.equal(queue.isDurable(later), true)
  assert.equal(queue.isDurable(last), false)
})

const KEYS = ['ka', 'kb', 'kc', 'kd', 'ke', 'kf']
const write = fc.record({
  key: fc.constantFrom(...KEYS),
  value: fc.option(fc.stringMatching(/^[a-z]{1,3}$/), { nil: undefined }),
  lazy: fc.boolean(),
  /** Two of these fill a batch. */
  padding: fc.constantFrom(0, 0, 500),
})
const step = fc.oneof(
  { weight: 3, arbitrary: fc.array(write, { minLength: 1, maxLength: 4 }) },
  fc.constant('pump' as const),
  fc.constant('complete' as const),
  fc.constant('flush' as const),
)

/** Reads the entire range in pages of `rows`, as an actor would. */
function scanAll(queue: DiskQueue, store: SlowStore, rows: number, reverse: boolean): string[] {
  const found: string[] = []
  let range = { from: bytes('k'), to: bytes('l'), reverse }
  for (let pages = 0; pages < 20; pages++) {
    let page: Page | undefined
    queue.overlay.scan(store, range, { rows, bytes: 1000 }, (_, result) => {
      page = result
    })
    while (page === undefined) store.completePending()
    found.push(...page.rows.map(([key, value]) => `${textOf(key)}=${textOf(value)}`))
    if (!page.more) return found
    const last = page.rows.at(-1)
    assert.ok(last !== undefined, 'a page with more to come is not empty')
    const from = reverse ? range.from : bytes(`${textOf(last[0])}\0`)
    range = reverse ? { ...range, to: last[0] } : { ...range, from }
  }
  return assert.fail('a scan never ended')
}

test('reads, fetches and scans match a plain map, whichever writes are durable', () => {
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 40 }),
      fc.integer({ min: 1, max: 3 }),
      fc.boolean(),
      (steps, rows, reverse) => {
        const store = new SlowStore()
        const queue = queueOver(store)
        const model = new Map<string, string>()
        for (const action of steps) {
          if (action === 'pump') queue.submitNextBatch()
          else if (action === 'complete') store.completePending()
          else if (action === 'flush') queue.flush()
          else {
            queue.beginGroup()
            for (const { key, value: text, lazy, padding } of action) {
              const value = text === undefined ? text : text.padEnd(padding, '.')
              const op =
                value === undefined
                  ? ({ type: 'delete', key: bytes(key) } as const)
                  : put(key, value)
              queue.write([op], lazy)
              if (value === undefined) model.delete(key)
              else model.set(key, value)
            }
          }
          for (const key of KEYS) {
            assert.equal(textOf(queue.overlay.read(store, bytes(key))), model.get(key))
          }
        }
        const expected = [...model]
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([k, v]) => `${k}=${v}`)
        if (reverse) expected.reverse()
        assert.deepEqual(scanAll(queue, store, rows, reverse), expected)
        let fetched: (string | undefined)[] | undefined
        queue.overlay.fetch(store, KEYS.map(bytes), (_, values) => {
          fetched = values?.map(textOf)
        })
        while (fetched === undefined) store.completePending()
        assert.deepEqual(
          fetched,
          KEYS.map((key) => model.get(key)),
        )
        // Once everything is durable, the store itself matches the model.
        while (!queue.idle) {
          queue.flush()
          queue.submitNextBatch()
          store.completePending()
        }
        assert.equal(queue.overlay.size, 0)
        for (const key of KEYS) assert.equal(textOf(store.get(bytes(key))), model.get(key))
      },
    ),
    { numRuns: 300 },
  )
})

test('a scan skips pages whose rows all have pending deletes', async () => {
  const store = new SlowStore()
  store.commit(
    KEYS.map((key) => put(key, '1')),
    () => {},
  )
  store.completePending()
  const queue = queueOver(store)
  queue.write(
    KEYS.slice(0, 5).map((key) => ({ type: 'delete', key: bytes(key) })),
    false,
  )
  assert.deepEqual(scanAll(queue, store, 2, false), ['kf=1'])
})

test('a page reads no further than its share of the pending rows', () => {
  const store = new SlowStore()
  const ranges: string[] = []
  store.scan = ({ from, to }) => void ranges.push(`${textOf(from)}..${textOf(to)}`)
  const queue = queueOver(store)
  queue.write(
    [...'bcdefgh'].map((key) => put(key, '1')),
    true,
  )
  for (const reverse of [false, true]) {
    const range = { from: bytes('a'), to: bytes('z'), reverse }
    queue.overlay.scan(store, range, { rows: 2, bytes: 100 }, () => {})
  }
  assert.deepEqual(ranges, ['a..d\0', 'f..z'])
})

test('lazy writes do not pile up while synced writes fill the batches', () => {
  const store = new SlowStore()
  const queue = queueOver(store)
  // Like a client that writes again once its last write is durable.
  for (let i = 0; i < 200; i++) {
    for (const part of 'abc') {
      queue.beginGroup()
      queue.write([big(`lazy${i}${part}`, 300)], true)
    }
    const sequence = append(queue, i, 700)
    while (queue.durableSynced < sequence) {
      queue.submitNextBatch()
      store.completePending()
    }
    assert.ok(queue.queuedBytes < 10 * BATCH_BYTES, `${queue.queuedBytes} bytes are queued`)
  }
})

test('keyToString preserves byte order', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 6 }), fc.uint8Array({ maxLength: 6 }), (a, b) => {
      const [x, y] = [keyToString(a), keyToString(b)]
      assert.equal(Math.sign(Buffer.compare(a, b)), x < y ? -1 : x > y ? 1 : 0)
    }),
  )
})

test('a batch that fails is reported with its number and shard', () => {
  const store = new MemoryStore()
  store.commit = (_ops, done) => done(new Error('the disk is full'))
  let reason = ''
  const queue = new DiskQueue({
    store,
    shard: 2,
    batchBytes: BATCH_BYTES,
    lazyBytes: BATCH_BYTES,
    lazyMs: LAZY_MS,
    nowMs: () => 0,
    stopwatchUs: () => 0,
    onDurable: () => assert.fail('a failed batch was reported as durable'),
    onError: (message) => {
      reason = message
    },
  })
  queue.write([put('a', '1')], false)
  queue.submitNextBatch()
  assert.equal(reason, 'batch 1 of shard 2: the disk is full')
})

for (const lazy of [false, true]) {
  test(`a ${lazy ? 'lazy' : 'synced'} batch of small writes is limited by their number`, () => {
    const store = new SlowStore()
    const queue = queueOver(store, () => 0, Number.POSITIVE_INFINITY)
    const half = MAX_BATCH_OPS / 2
    for (const [group, count] of [half, half, 1, MAX_BATCH_OPS + 1].entries()) {
      queue.beginGroup()
      queue.write(
        Array.from({ length: count }, (_, i) => put(`${group}/${i}`, '')),
        lazy,
      )
    }
    queue.flush()
    while (!queue.idle) {
      queue.submitNextBatch()
      store.completePending()
    }
    assert.deepEqual(
      store.commits.map(({ length }) => length),
      [MAX_BATCH_OPS, 1, MAX_BATCH_OPS + 1],
    )
  })
}
