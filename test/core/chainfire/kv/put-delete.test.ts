/** Put and DeleteRange semantics. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorOf, resultOf, TestStore, text } from './store.ts'

test('every put creates a revision, and create revision and version follow etcd', () => {
  const store = new TestStore()
  store.put('a', 'x')
  store.put('a', 'x')
  assert.deepEqual(revisionsOf(store), [2, 3, 2])
  store.del('a')
  store.put('a', '')
  assert.deepEqual(revisionsOf(store), [5, 5, 1])
  assert.equal(store.get('a')?.value.length, 0)
})

test('a put with an unknown lease is rejected and changes nothing', () => {
  const store = new TestStore()
  const applied = store.put('a', 'x', { lease: 7n })
  assert.equal(errorOf(applied), 'lease-not-found')
  assert.deepEqual([applied.writes, applied.events, applied.revision], [[], [], 1])
  assert.equal(store.get('a'), undefined)
  store.machine.checkInvariants()
})

test('a put moves the key to its lease, or detaches it if it has none', () => {
  const store = new TestStore()
  store.grant(7n)
  store.grant(8n)
  store.put('a', 'x', { lease: 7n })
  assert.deepEqual(store.leaseKeys(7n).map(text), ['a'])
  store.put('a', 'x', { lease: 8n })
  assert.deepEqual(store.leaseKeys(7n).map(text), [])
  assert.deepEqual(store.leaseKeys(8n).map(text), ['a'])
  store.put('a', 'y')
  assert.deepEqual(store.leaseKeys(8n).map(text), [])
  assert.equal(store.get('a')?.lease, 0n)
})

test('prev_kv is the replaced pair, and absent for a new key', () => {
  const store = new TestStore()
  const previous = () =>
    resultOf(store.put('a', 'y', { prevKv: true }).result, 'put').response.prevKv
  assert.equal(previous(), undefined)
  store.put('a', 'z')
  assert.equal(text(previous()?.value as Uint8Array), 'z')
  store.del('a')
  assert.equal(previous(), undefined)
})

test('ignore_value keeps the value, and fails for a missing key', () => {
  const store = new TestStore()
  assert.equal(errorOf(store.put('a', '', { ignoreValue: true })), 'key-not-found')
  store.put('a', 'kept')
  store.grant(7n)
  store.put('a', '', { ignoreValue: true, lease: 7n })
  const kv = store.get('a')
  assert.deepEqual([text(kv?.value as Uint8Array), kv?.lease, kv?.version], ['kept', 7n, 2])
  store.del('a')
  assert.equal(errorOf(store.put('a', '', { ignoreValue: true })), 'key-not-found')
})

test('ignore_lease keeps the lease, and fails for a missing key', () => {
  const store = new TestStore()
  assert.equal(errorOf(store.put('a', 'x', { ignoreLease: true })), 'key-not-found')
  store.grant(7n)
  store.put('a', 'x', { lease: 7n })
  store.put('a', 'y', { ignoreLease: true })
  assert.equal(store.get('a')?.lease, 7n)
  assert.deepEqual(store.leaseKeys(7n).map(text), ['a'])
})

test('a delete uses one revision with a sub revision per key, and none if nothing matches', () => {
  const store = new TestStore()
  for (const key of ['c', 'a', 'b', 'd']) store.put(key, key)
  const applied = store.del('a', 'd', true)
  const { deleted, prevKvs } = resultOf(applied.result, 'delete-range').response
  assert.equal(deleted, 3)
  assert.deepEqual(
    prevKvs.map((kv) => text(kv.value)),
    ['a', 'b', 'c'],
  )
  assert.deepEqual(
    applied.writes.map(
      (w) => w.row === 'tombstone' && [text(w.key), w.revisionId.main, w.revisionId.sub],
    ),
    [
      ['a', 6, 0],
      ['b', 6, 1],
      ['c', 6, 2],
    ],
  )
  const noMatch = store.del('a', 'd')
  assert.deepEqual([noMatch.revision, noMatch.writes.length], [6, 0])
  assert.deepEqual(store.keys('\0', '\0'), ['d'])
})

test('deleted keys are detached from their leases', () => {
  const store = new TestStore()
  store.grant(7n)
  store.put('a', 'x', { lease: 7n })
  store.del('a')
  assert.deepEqual(store.leaseKeys(7n), [])
  assert.equal(store.revoke(7n).events.length, 0)
})

test('a put event has the new pair, and a delete event has the key and revision', () => {
  const store = new TestStore()
  const [created] = store.put('a', 'x').events
  assert.deepEqual([created?.type, created?.kv.version, created?.previousRevision], ['put', 1, 0])
  const [changed] = store.put('a', 'y').events
  assert.equal(changed?.previousRevision, 2)
  const [deleted] = store.del('a').events
  assert.deepEqual(
    [deleted?.type, deleted?.kv.modRevision, deleted?.kv.createRevision, deleted?.previousRevision],
    ['delete', 4, 0, 3],
  )
  assert.deepEqual(store.machine.eventsOf(store.history(2, 4)), [created, changed, deleted])
})

function revisionsOf(store: TestStore): unknown[] {
  const kv = store.get('a')
  return [kv?.createRevision, kv?.modRevision, kv?.version]
}
