/** A region's concurrency control: key latches and the timestamps of in-flight commits. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  InFlightCommits,
  Latches,
} from '../../../../src/core/flaredb/region/evaluate/concurrency.ts'
import { timestamp } from '../../../../src/core/flaredb/region/types.ts'

describe('InFlightCommits', () => {
  it('tracks the lowest timestamp as entries are applied or dropped', () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant('add' as const), commit: fc.integer({ min: 1, max: 20 }) }),
      fc.constant({ type: 'applied' as const }),
      fc.record({ type: fc.constant('dropped' as const), at: fc.nat() }),
    )
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const inFlight = new InFlightCommits()
        const naive: [taskId: number, commitTs: number][] = []
        for (const [taskId, item] of steps.entries()) {
          if (item.type === 'add') {
            inFlight.add(taskId, timestamp(BigInt(item.commit)))
            naive.push([taskId, item.commit])
          } else if (naive.length > 0) {
            const at = item.type === 'applied' ? 0 : item.at % naive.length
            const [pick] = naive.splice(at, 1)
            inFlight.remove(pick?.[0] as number)
          }
          const lowest = Math.min(...naive.map(([, commit]) => commit))
          const expected = naive.length === 0 ? undefined : BigInt(lowest)
          assert.equal(inFlight.lowest(), expected)
        }
      }),
      { numRuns: 300 },
    )
  })
})

describe('Latches', () => {
  it('are exclusive, granted in arrival order, and never deadlock', () => {
    const keys = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd'), { minLength: 1, maxLength: 3 })
    const arrivals = fc.array(fc.record({ keys, pick: fc.nat() }), { maxLength: 30 })
    fc.assert(
      fc.property(arrivals, (all) => {
        const latches = new Latches<{ keyTexts: string[]; blocked: number; at: number }>()
        const holding = new Set<{ keyTexts: string[]; blocked: number; at: number }>()
        const waiting = new Set<{ keyTexts: string[]; blocked: number; at: number }>()
        const release = (holder: { keyTexts: string[]; blocked: number; at: number }) => {
          holding.delete(holder)
          waiting.delete(holder)
          for (const next of latches.release(holder)) {
            assert.ok(waiting.delete(next))
            for (const other of waiting) {
              const shared = other.keyTexts.some((text) => next.keyTexts.includes(text))
              assert.ok(!shared || other.at > next.at, 'latches are granted in arrival order')
            }
            holding.add(next)
          }
          latches.checkInvariants()
        }
        for (const [at, { keys: keyTexts, pick }] of all.entries()) {
          const holder = { keyTexts, blocked: 0, at }
          const set = latches.acquire(holder) ? holding : waiting
          set.add(holder)
          const held = [...holding].flatMap((item) => item.keyTexts)
          assert.equal(new Set(held).size, held.length, 'no key has two holders')
          // Some tasks finish, and some are cancelled while waiting.
          const some = pick % 3 === 0 ? [...waiting] : pick % 3 === 1 ? [...holding] : []
          const one = some[pick % Math.max(1, some.length)]
          if (one !== undefined) release(one)
        }
        while (holding.size > 0) release([...holding][0]!)
        assert.equal(waiting.size, 0)
        assert.equal(latches.longestQueue(['a', 'b', 'c', 'd']), 0)
      }),
      { numRuns: 300 },
    )
  })
})
