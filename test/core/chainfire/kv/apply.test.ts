/** Applying an accepted command never throws, and a rejected command changes nothing. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { KvMachine } from '../../../../src/core/chainfire/kv/machine.ts'
import { Budget } from '../../../../src/core/chainfire/kv/slices.ts'
import type { Event, KvWrite, RequestOp } from '../../../../src/core/chainfire/kv/types.ts'
import { acceptedCommand } from './arbitraries.ts'
import { errorOf, opDelete, opPut, opRange, opTxn, TestStore, text, txn } from './store.ts'

/** Everything that a client can observe, and the size of the index. */
function stateOf(store: TestStore) {
  const { machine } = store
  return {
    revision: machine.revision,
    compactRevision: machine.compactRevision,
    keyCount: machine.keyCount,
    pairs: store.range('\0', '\0').kvs,
    leases: [...machine.leases()].map((lease) => [lease, machine.leaseKeys(lease.id).flat()]),
  }
}

test('no accepted command throws, and a rejected one changes nothing', () => {
  const step = fc.tuple(acceptedCommand, fc.constantFrom('', '', '', 'compact', 'restart', 'elect'))
  fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
      let store = new TestStore()
      for (const [command, followUp] of steps) {
        const before = stateOf(store)
        const applied = store.apply(command)
        store.machine.checkInvariants()
        if (errorOf(applied) !== undefined) {
          assert.deepEqual([applied.writes, applied.events, applied.leaseEvents], [[], [], []])
          assert.deepEqual(stateOf(store), before)
        }
        if (followUp === 'compact') store.compactionStep(2)
        if (followUp === 'elect') store.term += 1
        if (followUp !== 'restart') continue
        const restarted = store.restarted()
        assert.deepEqual(stateOf(restarted), stateOf(store))
        store = restarted
      }
    }),
    { numRuns: 500 },
  )
})

test('ignore_value and ignore_lease fail on a key that the transaction deleted before', () => {
  for (const flag of [{ ignoreValue: true }, { ignoreLease: true }]) {
    const [remove, keep] = [opDelete('a', '\0'), opPut('k', '', flag)]
    const lists: readonly RequestOp[][] = [
      [remove, keep],
      [opTxn([], [remove]), keep],
      [remove, opTxn([], [opTxn([], [keep])])],
      [opPut('other'), opTxn([], [remove]), opTxn([], [keep])],
    ]
    for (const ops of lists) {
      const store = new TestStore()
      store.put('k', 'v')
      const before = stateOf(store)
      assert.equal(errorOf(store.apply({ op: 'txn', request: txn([], ops) })), 'key-not-found')
      assert.deepEqual(stateOf(store), before)
    }
  }
})

test('ignore_value is unaffected by a delete that is later, covers other keys or is not executed', () => {
  const store = new TestStore()
  store.put('k', 'v')
  const keep = opPut('k', '', { ignoreValue: true })
  store.txn([], [opDelete('l', '\0'), keep])
  store.txn([], [opTxn([], [], [opDelete('a', '\0')]), keep])
  assert.equal(text(store.get('k')?.value ?? new Uint8Array()), 'v')
  store.txn([], [keep, opDelete('a', '\0')])
  assert.equal(store.get('k'), undefined)
})

test('a member without a waiting client makes the same changes, in slices of any size', () => {
  fc.assert(
    fc.property(fc.array(acceptedCommand, { maxLength: 20, size: 'max' }), (commands) => {
      const store = new TestStore()
      const follower = new KvMachine()
      for (const [i, command] of commands.entries()) {
        const { writes, events } = store.apply(command)
        const position = { index: i + 1, term: 1 }
        const changes: [KvWrite, Event][] = []
        const onVersion = (write: KvWrite, event: Event) => changes.push([write, event])
        const io = { read: store.io.read, budget: new Budget(1e9), onVersion }
        const { leaseWrites } = store.run(follower.apply(position, command, io))
        follower.finishEntry(position)
        assert.deepEqual([...changes.map(([write]) => write), ...leaseWrites], writes)
        assert.deepEqual(
          changes.map(([, event]) => event),
          events,
        )
        assert.deepEqual(follower.meta(), store.machine.meta())
      }
    }),
  )
})

test('applying a command reads no values for the response', () => {
  const store = new TestStore()
  for (const key of ['a', 'b']) store.put(key, 'v')
  const ops = [opRange('a', '\0'), opPut('a', 'w', { prevKv: true }), opDelete('b', '', true)]
  const io = { ...store.io, read: { get: () => assert.fail('a value was read') }, onVersion() {} }
  store.run(store.machine.apply({ index: 3, term: 1 }, { op: 'txn', request: txn([], ops) }, io))
})
