/** Logical and physical compaction, and the pins that delay it. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestStore, text } from './store.ts'

test('a compaction must be above the previous one and at most the current revision; 0 works once', () => {
  const store = new TestStore()
  assert.equal(store.compact(0), undefined)
  assert.equal(store.compact(0), 'compacted')
  store.put('a')
  assert.equal(store.compact(3), 'future-revision')
  assert.equal(store.compact(2), undefined)
  assert.equal(store.compact(2), 'compacted')
  assert.equal(store.compact(1), 'compacted')
  assert.equal(store.machine.compactRevision, 2)
})

test('reads below the compact revision fail, later reads succeed, and superseded versions are deleted', () => {
  const store = new TestStore()
  store.put('a', '1') // 2
  store.put('a', '2') // 3
  store.put('b', '1') // 4
  store.put('a', '3') // 5
  store.compact(4)
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()].sort(), ['3/0', '4/0', '5/0'])
  assert.equal(store.tryRange('a', '', { revision: 3 }), 'compacted')
  assert.equal(text(store.get('a', 4)?.value as Uint8Array), '2')
  assert.equal(text(store.get('a', 5)?.value as Uint8Array), '3')
})

test('a tombstone at the compact revision is kept until the next compaction', () => {
  const store = new TestStore()
  store.put('a') // 2
  store.del('a') // 3
  store.compact(3)
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()], ['3/0'])
  const [event] = store.machine.eventsOf(store.history(3, 3))
  assert.deepEqual([event?.type, event?.kv.modRevision], ['delete', 3])
  store.put('b') // 4
  store.compact(4)
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()], ['4/0'])
  assert.equal(store.get('a'), undefined)
  store.machine.checkInvariants()
})

test('a deleted and recreated key keeps only its new generation', () => {
  const store = new TestStore()
  store.put('a') // 2
  store.del('a') // 3
  store.put('a', 'again') // 4
  store.compact(4)
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()], ['4/0'])
  const kv = store.put('a', 'more').events[0]?.kv
  assert.deepEqual([kv?.createRevision, kv?.version], [4, 2])
})

test('physical compaction runs in bounded steps, interleaved with writes', () => {
  const store = new TestStore()
  for (let round = 0; round < 4; round++) for (const key of 'abcdefgh') store.put(key)
  store.compact(store.machine.revision)
  let steps = 0
  while (store.machine.compacting) {
    const before = store.rows.size
    store.compactionStep(5)
    assert(before - store.rows.size <= 5)
    store.put('c', `${steps++}`)
  }
  assert(steps >= 5)
  assert.equal(store.rows.size, 8 + steps)
  store.machine.checkInvariants()
})

test('physical compaction resumes after a restart, and the revision is preserved', () => {
  const store = new TestStore()
  for (let i = 0; i < 50; i++) store.put('a', `${i}`)
  store.del('a')
  store.put('b')
  store.compact(52)
  store.compact(53)
  store.compactionStep(7)
  const restarted = store.restarted()
  assert.equal(restarted.machine.revision, 53)
  assert.equal(restarted.machine.compactRevision, 53)
  assert.equal(restarted.machine.compacting, true)
  restarted.compactPhysically()
  assert.deepEqual([...restarted.rows.keys()], ['53/0'])
  assert.equal(restarted.restarted().machine.compacting, false)
})

test('the revision survives a restart after all keys were deleted and compacted (etcd issue #17780)', () => {
  const store = new TestStore()
  store.put('a') // 2
  store.del('a') // 3
  store.grant(5n)
  store.put('b') // 4
  store.del('b') // 5
  store.compact(5)
  store.compactPhysically()
  const restarted = store.restarted()
  assert.equal(restarted.machine.revision, 5)
  assert.equal(restarted.put('c').revision, 6)
})

test('a pin delays physical compaction until it is released', () => {
  const store = new TestStore()
  store.put('a', '1') // 2
  const pin = store.machine.pin(2)
  store.put('a', '2') // 3
  store.compact(3)
  store.compactPhysically()
  assert.equal(store.rows.size, 2)
  pin.release()
  pin.release()
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()], ['3/0'])
})

test('no version is deleted while a snapshot is read, because a missed tombstone would revive its key', () => {
  const store = new TestStore()
  store.put('a') // 2
  store.del('a') // 3
  store.put('b') // 4
  store.compact(4)
  const snapshot = store.machine.snapshot()
  const [first, ...rest] = store.sortedRows()
  for (let i = 0; i < 5; i++) store.compactionStep(9)
  assert.deepEqual(store.sortedRows(), [first, ...rest])
  snapshot.release()
  snapshot.release()
  store.compactPhysically()
  assert.deepEqual([...store.rows.keys()], ['4/0'])
})

test('a snapshot stays consistent during writes and compactions', () => {
  const store = new TestStore()
  store.grant(7n)
  store.put('a', '1', { lease: 7n }) // 2
  store.put('a', '2', { lease: 7n }) // 3
  store.put('b', '1') // 4
  const snapshot = store.machine.snapshot()
  store.put('a', '3') // 5
  store.del('b') // 6
  store.revoke(7n)
  store.compact(6)
  store.compactPhysically()
  const copy = new TestStore()
  for (const row of store.sortedRows()) {
    if (row.revisionId.main <= snapshot.meta.revision)
      copy.rows.set(`${row.revisionId.main}/${row.revisionId.sub}`, row)
  }
  for (const lease of snapshot.leases) copy.leases.set(lease.id, lease)
  const installed = copy.restarted(snapshot.meta)
  snapshot.release()
  assert.equal(installed.machine.revision, 4)
  assert.equal(text(installed.get('a')?.value as Uint8Array), '2')
  assert.deepEqual(installed.leaseKeys(7n).map(text), ['a'])
  assert.equal(installed.machine.stateHash(), snapshot.meta.hash)
  store.compactPhysically()
  assert.equal(store.rows.size, 2)
})

test('a snapshot yields the leases of its index, whatever changes while they are read', () => {
  const store = new TestStore()
  for (const id of [1n, 2n, 3n, 4n]) store.grant(id)
  const before = [...store.machine.leases()]
  const snapshot = store.machine.snapshot()
  const read = new Map<bigint, unknown>()
  for (const lease of snapshot.leases) {
    if (read.size === 0) {
      for (const id of [1n, 3n]) store.revoke(id)
      for (const id of [3n, 5n]) store.grant(id)
      store.revoke(5n)
    }
    read.set(lease.id, lease)
  }
  assert.deepEqual(read, new Map(before.map((lease) => [lease.id, lease])))
})
