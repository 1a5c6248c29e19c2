/** Timers, and the heap behind them. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { type Deadline, Deadlines } from '../../src/runtime/deadlines.ts'
import type { Timer } from '../../src/runtime/index.ts'
import { refOf, scripted, singleNode, system } from './support/actors.ts'

test('the deadline heap behaves like a sorted list under cancellation', () => {
  const step = fc.oneof(
    fc.record({ add: fc.nat(50) }),
    fc.record({ cancel: fc.nat(400) }),
    fc.record({ due: fc.nat(60) }),
  )
  fc.assert(
    fc.property(fc.array(step, { maxLength: 1000, size: 'max' }), (steps) => {
      const heap = new Deadlines<Deadline & { order: number }>()
      let model: (Deadline & { order: number })[] = []
      let order = 0
      for (const action of steps) {
        if ('add' in action) {
          const item = { atMs: action.add, order: order++, live: true }
          heap.add(item)
          model.push(item)
        } else if ('cancel' in action) {
          const item = model[action.cancel]
          if (item === undefined) continue
          heap.cancel(item)
          model = model.filter((other) => other !== item)
        } else {
          const sorted = model.toSorted((a, b) => a.atMs - b.atMs || a.order - b.order)
          assert.equal(heap.nextAtMs(), sorted[0]?.atMs)
          const first = sorted.find((item) => item.atMs <= action.due)
          assert.equal(heap.popDue(action.due), first)
          model = model.filter((other) => other !== first)
        }
        assert.equal(heap.size, model.length)
      }
    }),
    { numRuns: 30 },
  )
})

test('timers fire once, ties in start order, and a restart replaces the deadline', async () => {
  const fired: string[] = []
  const actor = scripted('actor', (_, { context }) => {
    const startMs = context.nowMs
    const timers = ['b', 'a', 'cancelled', 'c'].map((name) =>
      context.createTimer(() => fired.push(`${name}@${context.nowMs - startMs}`)),
    )
    for (const timer of timers) timer.start(10)
    timers[2]?.cancel()
    timers[3]?.start(20)
    fired.push(timers.map((timer) => timer.pending).join())
  })
  await singleNode([actor]).world.advance(100)
  assert.deepEqual(fired, ['true,true,false,true', 'b@10', 'a@10', 'c@20'])
})

for (const [action, expected] of [
  ['cancel', []],
  ['restart', [40]],
] as const) {
  test(`${action} of a timer that is already due suppresses that firing`, async () => {
    const fired: number[] = []
    let timer: Timer
    const actor = scripted('actor', (text, { context }) => {
      if (text === 'start') timer = context.createTimer(() => fired.push(context.nowMs - startMs))
      if (text === 'cancel') timer.cancel()
      else timer.start(text === 'start' ? 10 : 30)
    })
    const { world, external } = singleNode([actor])
    const startMs: number = world.clock.monotonicMs()
    world.settle()
    external.send(refOf('actor'), system(action))
    world.clock.advanceTo(startMs + 10)
    await world.advance(100)
    assert.deepEqual(fired, expected)
  })
}
