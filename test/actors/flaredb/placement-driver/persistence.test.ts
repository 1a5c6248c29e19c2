/** The placement driver's state writer: batching, ordering and fencing. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type SystemClient,
  textOf,
  type WriteOutcome,
} from '../../../../src/actors/chainfire/system/requests.ts'
import { StateWriter } from '../../../../src/actors/flaredb/placement-driver/persistence.ts'
import type { StateChange } from '../../../../src/core/flaredb/placement/records.ts'
import { regionId } from '../../../../src/core/flaredb/region/types.ts'

const deletion = (id: number): StateChange => ({
  type: 'region',
  id: regionId(id),
  value: undefined,
})

/** A writer whose transactions the test completes. */
class Fixture {
  /** The keys of each transaction. */
  readonly transactions: string[][] = []
  readonly events: string[] = []
  #onOutcome: ((outcome: WriteOutcome) => void) | undefined
  readonly #client: SystemClient = {
    read: () => assert.fail('the writer does not read'),
    write: (compare, ops, onOutcome) => {
      assert.equal(this.#onOutcome, undefined, 'only one transaction is in flight')
      assert.deepEqual(
        compare.map(({ key }) => textOf(key)),
        ['flare/epoch'],
      )
      const keys = ops.map((op) => (op.op === 'txn' ? assert.fail() : textOf(op.request.key)))
      assert.equal(new Set(keys).size, keys.length, 'a transaction has no duplicate keys')
      this.transactions.push(keys)
      this.#onOutcome = onOutcome
    },
  }
  readonly writer = new StateWriter(this.#client, 3, () => this.events.push('failed'))

  wait(name: string): void {
    this.writer.whenDurable(
      () => this.events.push(`${name} durable`),
      () => this.events.push(`${name} aborted`),
    )
  }

  /** Completes the transaction in flight and flushes. Returns false if there is none. */
  complete(outcome: WriteOutcome = 'written'): boolean {
    const onOutcome = this.#onOutcome
    this.#onOutcome = undefined
    onOutcome?.(outcome)
    this.writer.flush()
    return onOutcome !== undefined
  }
}

test('changes appended during a transaction are combined into the next, with each key once', () => {
  const fixture = new Fixture()
  const { writer, events } = fixture
  writer.append([deletion(1), deletion(2)])
  writer.flush()
  fixture.wait('first')
  writer.append([deletion(2), deletion(3)])
  writer.append([deletion(3)])
  fixture.wait('second')
  writer.flush()
  assert.deepEqual(events.splice(0), [])
  fixture.complete()
  assert.deepEqual(events.splice(0), ['first durable'])
  fixture.complete()
  assert.deepEqual(events.splice(0), ['second durable'])
  assert.deepEqual(fixture.transactions, [
    ['flare/region/1', 'flare/region/2'],
    ['flare/region/2', 'flare/region/3'],
  ])
  fixture.wait('third')
  assert.deepEqual(events, ['third durable'])
})

test('ten thousand changes are written in order, in bounded transactions', () => {
  const fixture = new Fixture()
  const ids = Array.from({ length: 10_000 }, (_, id) => id)
  fixture.writer.append(ids.map(deletion))
  fixture.wait('all')
  fixture.writer.flush()
  while (fixture.complete());
  assert.ok(fixture.transactions.every((keys) => keys.length <= 256))
  assert.deepEqual(
    fixture.transactions.flat(),
    ids.map((id) => `flare/region/${id}`),
  )
  assert.deepEqual(fixture.events, ['all durable'])
})

test('a fenced write stops the writer, and its waiters are aborted', () => {
  const fixture = new Fixture()
  fixture.writer.append([deletion(1)])
  fixture.wait('first')
  fixture.writer.flush()
  fixture.writer.append([deletion(2)])
  fixture.complete('fenced')
  fixture.writer.abort()
  assert.deepEqual(fixture.events, ['failed', 'first aborted'])
  assert.equal(fixture.transactions.length, 1)
})
