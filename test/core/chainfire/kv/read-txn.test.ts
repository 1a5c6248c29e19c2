/** Read-only transactions, which bypass the log. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvError, TxnRequest, TxnResponse } from '../../../../src/core/chainfire/kv/types.ts'
import { isReadOnly, isSerializable } from '../../../../src/core/chainfire/kv/validate.ts'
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

const readTxn = (store: TestStore, request: TxnRequest): TxnResponse | KvError =>
  store.run(store.readTxn(request))

function populatedStore(): TestStore {
  const store = new TestStore()
  for (let i = 0; i < 30; i++) store.put(`k${i % 10}`, `v${i}`)
  return store
}

test('a transaction is read-only if both branches contain only ranges', () => {
  const read = opRange('a')
  assert.equal(isReadOnly(txn([])), true)
  assert.equal(isReadOnly(txn([compareOf('a', 'mod', 'equal', 0)], [read], [read])), true)
  for (const other of [opPut('a'), opDelete('a'), opTxn([], [read])]) {
    assert.equal(isReadOnly(txn([], [read, other])), false)
    assert.equal(isReadOnly(txn([], [], [other])), false)
  }
  const local = opRange('a', '', { serializable: true })
  assert.equal(isSerializable(txn([], [local], [local])), true)
  assert.equal(isSerializable(txn([], [local], [read])), false)
  assert.equal(isSerializable(txn([compareOf('a', 'mod', 'equal', 0)])), false)
})

test('a read-only transaction returns the same result as through the log, and changes nothing', () => {
  const store = populatedStore()
  const cases = [
    txn(
      [compareOf('k1', 'version', 'equal', 3)],
      [opRange('k0', 'k9'), opRange('k3')],
      [opRange('k4')],
    ),
    txn(
      [compareOf('k1', 'value', 'equal', 'other')],
      [opRange('k3')],
      [opRange('k4'), opRange('no')],
    ),
    txn([], [opRange('k0', '\0', { revision: 9 }), opRange('k0', '\0', { countOnly: true })]),
    txn([], [opRange('k0', '\0', { sortTarget: 'value', sortOrder: 'descend', limit: 3 })]),
    txn([]),
  ]
  const before = store.machine.meta()
  const responses = cases.map((request) => readTxn(store, request))
  assert.deepEqual(store.machine.meta(), before)
  for (const [i, request] of cases.entries())
    assert.deepEqual(responses[i], store.txn(...args(request)))
})

test('a read-only transaction fails with the same error as through the log', () => {
  const store = populatedStore()
  store.compact(10)
  for (const revision of [-1, 9, 99]) {
    const request = txn([], [opRange('k1'), opRange('k0', '\0', { revision })])
    const error = readTxn(store, request)
    assert.equal(typeof error, 'string')
    assert.equal(error, errorOf(store.apply({ op: 'txn', request })))
  }
})

test('a read-only transaction is isolated from concurrent writes and compactions', () => {
  const store = populatedStore()
  const request = txn([], [opRange('k0', '\0'), opRange('k9')])
  const expected = store.txn(...args(request))
  const scan = store.readTxn(request)
  assert.equal(store.step(scan), undefined)
  store.put('k5', 'later')
  store.del('k6')
  store.compact(store.machine.revision)
  store.compactPhysically()
  assert.deepEqual(store.run(scan), expected)
  store.compactPhysically()
  assert.equal(text(store.get('k5')?.value ?? new Uint8Array()), 'later')
  assert.equal(store.machine.compacting, false)
})

const args = ({ compare, success, failure }: TxnRequest): Parameters<typeof txn> => [
  compare,
  success,
  failure,
]
