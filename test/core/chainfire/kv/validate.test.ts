/** Validation of transactions: operation limits and duplicate keys. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RequestOp } from '../../../../src/core/chainfire/kv/types.ts'
import { checkPut, checkTxn } from '../../../../src/core/chainfire/kv/validate.ts'
import { compareOf, opDelete, opPut, opRange, opTxn, put, txn } from './store.ts'

const check = (...ops: RequestOp[]) => checkTxn(txn([], ops), 128)

test('a branch may not put the same key twice', () => {
  assert.equal(check(opPut('a'), opPut('b')), undefined)
  assert.equal(check(opPut('a'), opPut('a')), 'duplicate-key')
  assert.equal(checkTxn(txn([], [opPut('a')], [opPut('a')]), 128), undefined)
  assert.equal(checkTxn(txn([], [], [opPut('a'), opPut('a')]), 128), 'duplicate-key')
})

test('a put conflicts with a delete that covers it, in either order', () => {
  assert.equal(check(opPut('b'), opDelete('a', 'c')), 'duplicate-key')
  assert.equal(check(opDelete('a', 'c'), opPut('b')), 'duplicate-key')
  assert.equal(check(opDelete('b'), opPut('b')), 'duplicate-key')
  assert.equal(check(opDelete('a', 'c'), opPut('c')), undefined)
  assert.equal(check(opDelete('b'), opPut('b\0')), undefined)
})

test('a delete without an upper bound conflicts with nothing, as in etcd', () => {
  assert.equal(check(opDelete('a', '\0'), opPut('a')), undefined)
  assert.equal(check(opPut('b'), opDelete('a', '\0')), undefined)
})

test('deletes may overlap', () => {
  assert.equal(check(opDelete('a', 'd'), opDelete('b', 'e'), opDelete('c')), undefined)
  assert.equal(check(opDelete('a', 'd'), opDelete('b', 'e'), opPut('d')), 'duplicate-key')
  assert.equal(check(opDelete('a', 'd'), opDelete('b', 'e'), opPut('e')), undefined)
})

test('puts conflict with puts and deletes at other nesting levels', () => {
  assert.equal(check(opPut('a'), opTxn([], [opPut('a')])), 'duplicate-key')
  assert.equal(check(opTxn([], [], [opPut('a')]), opPut('a')), 'duplicate-key')
  assert.equal(check(opDelete('a', 'c'), opTxn([], [opPut('b')])), 'duplicate-key')
  assert.equal(check(opPut('b'), opTxn([], [opDelete('a', 'c')])), 'duplicate-key')
  assert.equal(check(opPut('b'), opTxn([], [opTxn([], [opDelete('b')])])), 'duplicate-key')
})

test('a nested put conflicts with the deletes of earlier siblings only', () => {
  assert.equal(check(opTxn([], [opDelete('a')]), opTxn([], [opPut('a')])), 'duplicate-key')
  assert.equal(check(opTxn([], [opPut('a')]), opTxn([], [opDelete('a')])), undefined)
  assert.equal(check(opTxn([], [opPut('a')]), opTxn([], [opPut('a')])), 'duplicate-key')
})

test('both branches of a nested transaction may put the same key', () => {
  assert.equal(check(opTxn([], [opPut('a')], [opPut('a')])), undefined)
  assert.equal(check(opTxn([], [opPut('a')], [opPut('a')]), opPut('a')), 'duplicate-key')
  assert.equal(check(opTxn([], [opPut('a')], [opDelete('a')])), undefined)
})

test('the limit applies to the longest list, and nested transactions get the remainder', () => {
  const puts = (n: number) => Array.from({ length: n }, (_, i) => opPut(`k${i}`))
  assert.equal(check(...puts(128)), undefined)
  assert.equal(check(...puts(129)), 'too-many-operations')
  const guards = Array.from({ length: 129 }, () => compareOf('a', 'mod', 'equal', 0))
  assert.equal(checkTxn(txn(guards), 128), 'too-many-operations')
  assert.equal(check(...puts(100), opTxn([], [opRange('a')])), undefined)
  const ranges = (n: number) => Array.from({ length: n }, () => opRange('a'))
  assert.equal(check(...puts(100), opTxn([], ranges(27))), undefined)
  assert.equal(check(...puts(100), opTxn([], ranges(28))), 'too-many-operations')
})

test('the operation limit is checked before duplicate keys', () => {
  assert.equal(checkTxn(txn([], [opPut('a'), opPut('a')]), 1), 'too-many-operations')
})

test('each operation is validated', () => {
  assert.equal(checkPut(put('')), 'empty-key')
  assert.equal(checkPut(put('a', 'x', { ignoreValue: true })), 'value-provided')
  assert.equal(checkPut(put('a', '', { ignoreLease: true, lease: 1n })), 'lease-provided')
  assert.equal(checkPut(put('a', '', { ignoreLease: true, ignoreValue: true })), undefined)
  assert.equal(check(opTxn([], [opPut('')])), 'empty-key')
  assert.equal(check(opRange('')), 'empty-key')
  assert.equal(check(opDelete('')), 'empty-key')
  assert.equal(checkTxn(txn([compareOf('', 'mod', 'equal', 0)]), 128), 'empty-key')
})

test('validation scales to many nested puts and deletes', () => {
  const many = (n: number, op: (i: number) => RequestOp) =>
    Array.from({ length: n }, (_, i) => op(i))
  const nested = many(60, (i) =>
    opTxn(
      [],
      many(60, (j) => (j % 2 ? opPut(`p${i}-${j}`) : opDelete(`d${i}-${j}`, `d${i}-${j}~`))),
    ),
  )
  const before = process.cpuUsage()
  assert.equal(check(...nested), undefined)
  // CPU time, because wall time depends on the machine's load.
  assert(process.cpuUsage(before).user < 1_000_000)
})

test('at most 16 range compares and range deletes of a write may contain the same key', () => {
  const compares = (count: number, key: string, end: string) =>
    Array.from({ length: count }, () => compareOf(key, 'mod', 'less', 5, end))
  const write = (...compare: ReturnType<typeof compares>) => opTxn(compare, [])
  assert.equal(check(write(...compares(16, 'a', 'c'), ...compares(16, 'c', '\0'))), undefined)
  assert.equal(check(write(...compares(100, 'a', ''))), undefined)
  assert.equal(check(write(...compares(17, 'a', '\0'))), 'too-many-overlaps')
  const nested = [write(...compares(8, 'a', 'c')), write(...compares(8, 'b', 'd'))]
  assert.equal(check(...nested, opDelete('c', 'e')), undefined)
  assert.equal(check(...nested, opDelete('bb', 'e')), 'too-many-overlaps')
  assert.equal(checkTxn(txn(compares(100, 'a', 'c'), [opRange('a')]), 128), undefined)
})
