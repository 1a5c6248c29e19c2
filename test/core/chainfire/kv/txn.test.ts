/** Transaction semantics: compares, nesting, revisions and errors. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Compare, TxnRequest } from '../../../../src/core/chainfire/kv/types.ts'
import {
  compareOf,
  errorOf,
  opDelete,
  opPut,
  opRange,
  opTxn,
  TestStore,
  text,
  txn,
} from './store.ts'

function holds(store: TestStore, ...compare: Compare[]): boolean {
  return store.txn(compare).succeeded
}

function txnError(store: TestStore, request: TxnRequest) {
  const before = store.machine.meta()
  const applied = store.apply({ op: 'txn', request })
  if (errorOf(applied) !== undefined) {
    assert.deepEqual([applied.writes, applied.events, applied.leaseEvents], [[], [], []])
    assert.equal(store.machine.revision, before.revision)
    store.machine.checkInvariants()
  }
  return errorOf(applied)
}

test('a transaction succeeds if all compares hold, for every target and operator', () => {
  const store = new TestStore()
  store.grant(7n)
  store.put('a', 'm', { lease: 7n }) // 2
  store.put('a', 'm', { lease: 7n }) // 3
  assert.equal(holds(store), true)
  assert.equal(
    holds(store, compareOf('a', 'version', 'equal', 2), compareOf('a', 'create', 'equal', 2)),
    true,
  )
  assert.equal(
    holds(store, compareOf('a', 'version', 'equal', 2), compareOf('a', 'mod', 'equal', 2)),
    false,
  )
  assert.equal(
    holds(store, compareOf('a', 'mod', 'greater', 2), compareOf('a', 'mod', 'less', 4)),
    true,
  )
  assert.equal(holds(store, compareOf('a', 'mod', 'greater', 3)), false)
  assert.equal(holds(store, compareOf('a', 'mod', 'not-equal', 3)), false)
  assert.equal(holds(store, compareOf('a', 'lease', 'equal', 7n)), true)
  assert.equal(holds(store, compareOf('a', 'lease', 'less', 7n)), false)
  assert.equal(holds(store, compareOf('a', 'value', 'equal', 'm')), true)
  assert.equal(holds(store, compareOf('a', 'value', 'greater', 'lz')), true)
  assert.equal(holds(store, compareOf('a', 'value', 'less', 'ma')), true)
  assert.equal(holds(store, compareOf('a', 'value', 'not-equal', 'm')), false)
})

test('a missing key compares as zero, but value compares fail', () => {
  const store = new TestStore()
  store.put('gone')
  store.del('gone')
  for (const key of ['never', 'gone']) {
    for (const target of ['version', 'create', 'mod'] as const) {
      assert.equal(holds(store, compareOf(key, target, 'equal', 0)), true)
      assert.equal(holds(store, compareOf(key, target, 'greater', 0)), false)
      assert.equal(holds(store, compareOf(key, target, 'less', 1)), true)
    }
    assert.equal(holds(store, compareOf(key, 'lease', 'equal', 0n)), true)
    for (const result of ['equal', 'not-equal', 'less', 'greater'] as const) {
      assert.equal(holds(store, compareOf(key, 'value', result, 'x')), false)
      assert.equal(holds(store, compareOf(key, 'value', result, '')), false)
    }
  }
})

test('a range compare must hold for every key, and an empty range counts as a missing key', () => {
  const store = new TestStore()
  for (const key of ['a', 'b', 'c']) store.put(key, 'x')
  store.put('b', 'y')
  assert.equal(holds(store, compareOf('a', 'version', 'greater', 0, 'd')), true)
  assert.equal(holds(store, compareOf('a', 'version', 'equal', 1, 'd')), false)
  assert.equal(holds(store, compareOf('c', 'version', 'equal', 1, '\0')), true)
  assert.equal(holds(store, compareOf('a', 'value', 'equal', 'x', '\0')), false)
  assert.equal(holds(store, compareOf('x', 'mod', 'equal', 0, 'z')), true)
  assert.equal(holds(store, compareOf('x', 'value', 'not-equal', 'q', 'z')), false)
})

test('nested compares do not see the writes of the outer transaction', () => {
  const store = new TestStore()
  const response = store.txn(
    [],
    [
      opPut('a', 'new'),
      opTxn([compareOf('a', 'version', 'equal', 0)], [opPut('yes')], [opPut('no')]),
    ],
  )
  const nested = response.responses[1]
  assert(nested?.op === 'txn')
  assert.equal(nested.response.succeeded, true)
  assert.equal(nested.revision, 0)
  assert.deepEqual(store.keys('\0', '\0'), ['a', 'yes'])
})

test('operations run in order, and reads see earlier writes or a past revision', () => {
  const store = new TestStore()
  store.put('a', 'old') // 2
  const { responses } = store.txn(
    [],
    [
      opRange('a'),
      opPut('a', 'new', { prevKv: true }),
      opRange('a'),
      opRange('a', '', { revision: 2 }),
      opDelete('b', 'z'),
      opPut('b', 'x'),
      opRange('a', '\0', { countOnly: true }),
    ],
  )
  const values = responses.map((r) =>
    r.op === 'range' ? r.response.kvs.map((kv) => text(kv.value)).join() : r.op,
  )
  assert.deepEqual(values, ['old', 'put', 'new', 'old', 'delete-range', 'put', ''])
  assert.deepEqual(
    responses.map((r) => r.revision),
    [2, 3, 3, 3, 3, 3, 3],
  )
  const last = responses.at(-1)
  assert(last?.op === 'range')
  assert.equal(last.response.count, 2)
})

test('a transaction creates one revision, or none if it changes nothing', () => {
  const store = new TestStore()
  const applied = store.apply({
    op: 'txn',
    request: txn([], [opPut('b'), opPut('a'), opTxn([], [opPut('c')])]),
  })
  assert.equal(applied.revision, 2)
  assert.deepEqual(
    applied.events.map((e) => [text(e.kv.key), e.kv.modRevision]),
    [
      ['b', 2],
      ['a', 2],
      ['c', 2],
    ],
  )
  for (const request of [txn([]), txn([], [opRange('a')]), txn([], [opDelete('x', 'z')])]) {
    const unchanged = store.apply({ op: 'txn', request })
    assert.deepEqual(
      [unchanged.revision, unchanged.writes.length, unchanged.events.length],
      [2, 0, 0],
    )
  }
})

test('nothing is applied if an operation has a missing lease, key or revision', () => {
  const store = new TestStore()
  for (const value of ['1', '2', '3']) store.put('a', value)
  store.compact(3)
  const first = opPut('x')
  assert.equal(txnError(store, txn([], [first, opPut('y', '', { lease: 9n })])), 'lease-not-found')
  assert.equal(
    txnError(store, txn([], [first, opPut('y', '', { ignoreValue: true })])),
    'key-not-found',
  )
  assert.equal(
    txnError(store, txn([], [first, opPut('y', '', { ignoreLease: true })])),
    'key-not-found',
  )
  assert.equal(
    txnError(store, txn([], [first, opRange('a', '', { revision: 5 })])),
    'future-revision',
  )
  assert.equal(txnError(store, txn([], [first, opRange('a', '', { revision: 2 })])), 'compacted')
  assert.equal(
    txnError(store, txn([], [first, opTxn([], [opRange('a', '', { revision: 2 })])])),
    'compacted',
  )
  assert.equal(store.get('x'), undefined)
  // The other branch is not checked.
  assert.equal(txnError(store, txn([], [first], [opRange('a', '', { revision: 2 })])), undefined)
})

test('a negative revision inside a transaction counts as compacted (etcd issue #18667)', () => {
  const store = new TestStore()
  store.put('a')
  store.compact(1)
  assert.equal(txnError(store, txn([], [opRange('a', '', { revision: -1 })])), 'compacted')
})

test('a read at the revision that the transaction creates is rejected', () => {
  const store = new TestStore()
  store.put('a')
  assert.equal(
    txnError(store, txn([], [opPut('a', 'x'), opRange('a', '', { revision: 3 })])),
    'future-revision',
  )
})

test('responses correspond to the operations of the executed branch', () => {
  const store = new TestStore()
  const response = store.txn(
    [compareOf('a', 'version', 'greater', 0)],
    [],
    [opPut('a'), opRange('a')],
  )
  assert.equal(response.succeeded, false)
  assert.deepEqual(
    response.responses.map((r) => r.op),
    ['put', 'range'],
  )
})

test('an unbounded delete and a put of the same key apply in order', () => {
  const store = new TestStore()
  store.put('a', 'old')
  const applied = store.apply({ op: 'txn', request: txn([], [opDelete('a', '\0'), opPut('a')]) })
  assert.deepEqual(
    applied.events.map((e) => e.type),
    ['delete', 'put'],
  )
  assert.deepEqual([store.get('a')?.version, store.get('a')?.createRevision], [1, 3])
  store.machine.checkInvariants()
  store.restarted().machine.checkInvariants()
  const deleted = store.apply({
    op: 'txn',
    request: txn([], [opPut('a', 'x'), opDelete('a', '\0', true)]),
  })
  assert.deepEqual(
    deleted.events.map((e) => e.type),
    ['put', 'delete'],
  )
  assert.equal(store.get('a'), undefined)
  store.compact(store.machine.revision)
  store.compactPhysically()
  assert.equal(store.rows.size, 2, 'a watch from the compact revision needs both events')
  store.machine.checkInvariants()
})
