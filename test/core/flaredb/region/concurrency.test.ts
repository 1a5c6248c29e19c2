/** A region's concurrency control: key latches and the timestamps of in-flight commits. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { InFlightCommits } from '../../../../src/core/flaredb/region/evaluate/concurrency.ts'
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
