import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Stamping } from '../../src/actors/flaredb/region/stamping.ts'
import type { Context } from '../../src/runtime/actor.ts'
import { address } from '../../src/runtime/address.ts'
import type { OracleStamps } from '../../src/wire/messages/oracle.ts'
import { NODES } from '../support/scripted-regions.ts'

const self = address(NODES[0] as (typeof NODES)[number], 'region', '7')

/** Asks noted as `tag: how many`. */
function bed() {
  const asks: { readonly tag: string; readonly count: number }[] = []
  const context = {
    self,
    nowMs: 1000,
    stopwatchUs: () => 0,
    meter: { observe() {} },
    ask: (_: unknown, message: unknown, { tag }: { tag: string }) =>
      asks.push({ tag, count: (message as OracleStamps).count }),
  }
  const stamping = new Stamping()
  const add = (...tickets: readonly number[]): void => {
    for (const ticket of tickets) stamping.add({ ticket, submit: undefined })
    stamping.flush(context as unknown as Context)
  }
  return { stamping, context, asks, add, counts: () => asks.map(({ count }) => count) }
}

test('timestamps are asked for once at a time, for all commands that came meanwhile', () => {
  const { stamping, context, asks, add, counts } = bed()
  add(1)
  add(2)
  add(3, 4)
  assert.deepEqual(counts(), [1])
  const stamps = { kind: 'oracle.stamps-are', first: 10n, count: 1 }
  const told = { ok: true, message: stamps, from: self } as const
  const stamped = stamping.answered(asks[0]?.tag ?? '', told, context as unknown as Context)
  assert.deepEqual(
    stamped.map(({ waiting, stamp }) => [waiting.ticket, stamp]),
    [[1, 10n]],
  )
  add()
  assert.deepEqual(counts(), [1, 3])
})

test('an oracle that does not answer holds up what comes later for a moment only', () => {
  const { context, add, counts } = bed()
  add(1)
  add(2)
  context.nowMs += 100
  add()
  assert.deepEqual(counts(), [1, 1])
})
