/** Batches of gets, and previous values for the watchers of several shards. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupActor } from '../../../../src/actors/chainfire/group/protocol.ts'
import type { GroupLimits } from '../../../../src/actors/options.ts'
import type { RangeRequest } from '../../../../src/core/chainfire/kv/types.ts'
import { askAsync } from '../../../../src/runtime/index.ts'
import { opDelete, opPut, txn } from '../../../core/chainfire/kv/store.ts'
import { CHAINFIRE, InlineCluster } from '../../../support/inline-cluster.ts'
import { MemoryStore } from '../../../support/memory-store.ts'
import { bytes, range, text } from '../../../support/requests.ts'
import { read, unwrap, write } from './helpers.ts'

const KEYS = Array.from({ length: 20 }, (_, n) => `k${n}`)
const largeValue = (key: string): string => key.padEnd(3000, '.')

/** The keys are written at revision 2. */
async function start(limits: Partial<GroupLimits> = {}, nodes = 1) {
  const cluster = new InlineCluster({ nodes, limits })
  const leader = await cluster.leader()
  const router = cluster.router(leader)
  const puts = KEYS.map((key) => opPut(key, largeValue(key)))
  unwrap(await cluster.resolve(router.write({ op: 'txn', request: txn([], puts) })))
  return { cluster, leader, router, group: groupActor.ref(leader, CHAINFIRE) }
}

test('a reply to gets ends after a page, and the router still answers all of them', async () => {
  const { cluster, leader, router, group } = await start({ pageBytes: 8000, valueCacheBytes: 1 })
  const keys = ['none', ...KEYS]
  const request = { kind: 'get', keys: keys.map(bytes), serializable: false } as const
  const reply = await cluster.ask(leader, group, request)
  assert.deepEqual(reply.ok && reply.value.pairs.map((pair) => pair && text(pair.key)), [
    undefined,
    ...KEYS.slice(0, 3),
  ])
  const outcomes = await cluster.resolve(Promise.all(keys.map((key) => router.range(range(key)))))
  assert.deepEqual(
    outcomes.map((outcome) => unwrap(outcome).kvs.map(({ value }) => text(value))),
    [[], ...KEYS.map((key) => [largeValue(key)])],
  )
})

test('a range of one key has the same result as in a transaction, with any option', async () => {
  const { cluster, leader, router } = await start()
  await write(cluster, leader, 'k0', 'new')
  const options: Partial<RangeRequest>[] = [
    {},
    { revision: -1, limit: 1, sortTarget: 'value', sortOrder: 'descend' },
    { revision: 2 },
    { keysOnly: true },
    { countOnly: true },
    { maxModRevision: 2 },
    { rangeEnd: bytes('k2') },
  ]
  for (const request of options.flatMap((each) => [range('k0', each), range('j', each)])) {
    const read = router.readTxn(txn([], [{ op: 'range', request }]))
    const [expected] = unwrap(await cluster.resolve(read)).responses
    assert.deepEqual(unwrap(await cluster.resolve(router.range(request))), expected?.response)
  }
})

test('a linearizable get does not share the batch of a serializable one', async () => {
  const { cluster, leader, router } = await start({}, 3)
  for (const name of cluster.names) if (name !== leader) cluster.crash(name)
  const gets = [true, false].map((serializable) => router.range(range('k0', { serializable })))
  const outcomes = await cluster.resolve(Promise.all(gets))
  assert.deepEqual(
    outcomes.map(({ ok }) => ok),
    [true, false],
  )
})

async function startFromDisk(limits: Partial<GroupLimits> = {}) {
  const { cluster, leader, group } = await start(limits)
  // The restart finds the rows on disk, and applies no entry that would cache them.
  await cluster.ask(leader, group, { kind: 'defragment' })
  cluster.crash(leader)
  cluster.start(leader)
  await cluster.leader()
  return { cluster, leader, group }
}

test('recent values of a few kilobytes are read without the disk', async (t) => {
  const { cluster, router } = await start({ valueCacheBytes: 1 })
  const getMany = t.mock.method(MemoryStore.prototype, 'getMany')
  const { kvs } = unwrap(await cluster.resolve(router.range(range('k', { rangeEnd: bytes('l') }))))
  assert.deepEqual(
    kvs.map(({ value }) => text(value)),
    KEYS.toSorted().map(largeValue),
  )
  assert.equal(getMany.mock.callCount(), 0)
})

for (const [fate, operations] of Object.entries({
  deleted: [[opPut('a', largeValue('a'))], [opDelete('a')]],
  'overwritten in transactions': [[opPut('a', ''), opPut('b', largeValue('b'))]],
})) {
  test(`values that were ${fate} and compacted do not displace current ones from the cache`, async (t) => {
    // The cache has room for five more values than those of `KEYS`.
    const { cluster, leader, router } = await start({ largeValueCacheBytes: 75 * 1024 })
    for (let round = 0; round < 10; round++) {
      for (const each of operations)
        unwrap(await cluster.resolve(router.write({ op: 'txn', request: txn([], each) })))
      const { revision } = await cluster.status(leader)
      unwrap(await cluster.resolve(router.write({ op: 'compact', revision })))
      // A defragmentation waits until the compaction has finished.
      unwrap(await cluster.resolve(router.defragment()))
    }
    const getMany = t.mock.method(MemoryStore.prototype, 'getMany')
    for (const key of KEYS) assert.equal(await read(cluster, leader, key), largeValue(key))
    assert.equal(getMany.mock.callCount(), 0)
  })
}

test('values that are too large for the paged cache are cached only if they are read often', async (t) => {
  const { cluster, leader, group } = await startFromDisk({ largeValuePageBytes: 16 })
  const { mock } = t.mock.method(MemoryStore.prototype, 'getMany')
  const rowsRead = async (keys: readonly string[]): Promise<number> => {
    mock.resetCalls()
    await cluster.ask(leader, group, { kind: 'get', keys: keys.map(bytes), serializable: true })
    return mock.calls.flatMap((call) => call.arguments[0]).length
  }
  await rowsRead(KEYS)
  assert.ok((await rowsRead(KEYS)) > KEYS.length / 2)
  for (const key of KEYS) for (let i = 0; i < 8; i++) await rowsRead([key])
  assert.equal(await rowsRead(KEYS), 0)
})

test('previous values that several shards request at once are read from disk once', async (t) => {
  const { cluster, leader, group } = await startFromDisk()
  const getMany = t.mock.method(MemoryStore.prototype, 'getMany')
  const pairs = KEYS.map((key) => ({ key: bytes(key), revision: 2 }))
  const ask = () =>
    askAsync(cluster.node(leader).external(0), group, { kind: 'previous-values', pairs }, 5000)
  for (const reply of await cluster.resolve(Promise.all([ask(), ask()]))) {
    assert.deepEqual(
      reply.ok && reply.value.map((kv) => kv && text(kv.value)),
      KEYS.map(largeValue),
    )
  }
  assert.equal(getMany.mock.callCount(), 1)
})

test('a list in pages fetches a row once, although each page needs only some of its versions', async (t) => {
  const { cluster, leader, router, group } = await start()
  const pages = ['a', 'b', 'c', 'd']
  const puts = KEYS.flatMap((key) => pages.map((page) => opPut(page + key, page)))
  unwrap(await cluster.resolve(router.write({ op: 'txn', request: txn([], puts) })))
  await cluster.ask(leader, group, { kind: 'defragment' })
  cluster.crash(leader)
  cluster.start(leader)
  await cluster.leader()
  const getMany = t.mock.method(MemoryStore.prototype, 'getMany')
  for (const page of pages) {
    const request = range(page, { rangeEnd: bytes(`${page}z`) })
    const { kvs } = unwrap(await cluster.resolve(cluster.router(leader).range(request)))
    assert.deepEqual(
      kvs.map(({ value }) => text(value)),
      KEYS.map(() => page),
    )
  }
  assert.equal(getMany.mock.callCount(), 1)
})
