/** The lease grant, revoke and checkpoint commands. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Budget } from '../../../../src/core/chainfire/kv/slices.ts'
import type { LeaseRecord } from '../../../../src/core/chainfire/kv/types.ts'
import { errorOf, TestStore, text } from './store.ts'

test('granting an existing lease ID fails', () => {
  const store = new TestStore()
  const applied = store.apply({ op: 'lease-grant', id: 7n, ttl: 60 })
  assert.deepEqual(applied.result, { op: 'lease-grant', id: 7n, ttl: 60 })
  assert.deepEqual(applied.leaseEvents, [
    { type: 'granted', lease: { id: 7n, grantIndex: 1, ttl: 60, remaining: 0, owner: '' } },
  ])
  assert.equal(store.grant(7n), 'lease-exists')
  assert.equal(store.machine.revision, 1)
})

test('a revoke deletes the keys in order in one revision, and creates no revision without keys', () => {
  const store = new TestStore()
  store.grant(7n)
  for (const key of ['b', 'c', 'a']) store.put(key, '', { lease: 7n })
  const applied = store.revoke(7n)
  assert.equal(applied.revision, 5)
  assert.deepEqual(
    applied.events.map((e) => [e.type, text(e.kv.key), e.kv.modRevision]),
    [
      ['delete', 'a', 5],
      ['delete', 'b', 5],
      ['delete', 'c', 5],
    ],
  )
  assert.equal(errorOf(store.revoke(7n)), 'lease-not-found')
  store.grant(8n)
  assert.deepEqual([store.revoke(8n).revision, store.machine.leaseCount], [5, 0])
  store.machine.checkInvariants()
})

test('a revoke of many keys runs in slices, and readers see every key with its lease until it ends', () => {
  const store = new TestStore()
  const keys = Array.from({ length: 600 }, (_, n) => `${1000 + n}`)
  store.grant(7n)
  for (const key of keys) store.put(key, '', { lease: 7n })
  // A slice deletes several keys, and usually ends in the middle of a chunk of the lease's map.
  store.io.budget = new Budget(1000)
  let pauses = 0
  const { events } = store.apply({ op: 'lease-revoke', id: 7n, term: 0, grantIndex: 0 }, () => {
    pauses++
    store.machine.checkInvariants()
    const { kvs } = store.range('0', '9', { keysOnly: true })
    assert.deepEqual(
      kvs.map(({ key, lease }) => [text(key), lease]),
      keys.map((key) => [key, 7n]),
    )
  })
  assert.ok(pauses >= 5, `the revoke paused only ${pauses} times`)
  assert.deepEqual(
    events.map(({ kv }) => text(kv.key)),
    keys,
  )
  assert.deepEqual(store.keys('0', '9'), [])
})

test('a revoke or checkpoint proposed in another term is rejected', () => {
  const store = new TestStore()
  store.grant(7n, 600)
  const half = { id: 7n, grantIndex: 1, seconds: 300 }
  store.term = 3
  assert.equal(errorOf(store.revoke(7n, 2)), 'stale-revoke')
  const late = store.apply({ op: 'lease-checkpoint', term: 2, remaining: [half] })
  assert.equal(errorOf(late), 'stale-revoke')
  assert.equal(store.machine.lease(7n)?.remaining, 0)
  assert.equal(errorOf(store.revoke(7n, 3)), undefined)
})

test('a checkpoint stores the remaining TTL of existing leases, capped at the granted TTL', () => {
  const store = new TestStore()
  store.grant(7n, 600)
  const remaining = [
    { id: 7n, grantIndex: 1, seconds: 300 },
    { id: 8n, grantIndex: 1, seconds: 100 },
  ]
  const applied = store.apply({ op: 'lease-checkpoint', term: 1, remaining })
  assert.deepEqual(applied.leaseEvents, [{ type: 'checkpointed', id: 7n, remaining: 300 }])
  assert.equal(store.restarted().machine.lease(7n)?.remaining, 300)
  store.apply({
    op: 'lease-checkpoint',
    term: 1,
    remaining: [{ id: 7n, grantIndex: 1, seconds: 9999 }],
  })
  assert.equal(store.machine.lease(7n)?.remaining, 600)
})

test('a revoke or checkpoint does not affect a later lease with the same ID', () => {
  const store = new TestStore()
  store.grant(7n, 600)
  const { grantIndex } = store.machine.lease(7n) as LeaseRecord
  store.revoke(7n)
  store.grant(7n, 600)
  store.put('a', '', { lease: 7n })
  assert.equal(errorOf(store.revoke(7n, 1, grantIndex)), 'stale-revoke')
  const remaining = [{ id: 7n, grantIndex, seconds: 1 }]
  assert.deepEqual(store.apply({ op: 'lease-checkpoint', term: 1, remaining }).leaseEvents, [])
  const lease = store.restarted().machine.lease(7n) as LeaseRecord
  assert.deepEqual([lease.remaining, lease.grantIndex], [0, grantIndex + 2])
  assert.equal(errorOf(store.revoke(7n, 1, lease.grantIndex)), undefined)
})
