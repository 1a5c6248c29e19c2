/** The soak test's check of calls to durable actors. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AppliedOnce } from '../../sim/real/soak/applied-once.ts'

/** The calls have the IDs 1, 2 and so on. */
function problemsOf(...replies: (number[] | 'undetermined' | 'refused')[]): string {
  const checker = new AppliedOnce()
  const problems = replies.map((value, i) => {
    const result = Array.isArray(value)
      ? ({ ok: true, value } as const)
      : ({ ok: false, error: new Error(value), indeterminate: value === 'undetermined' } as const)
    return checker.check(i + 1, { invokeUs: 0, endUs: 0, ...result })
  })
  return problems.join('')
}

it('accepts an undetermined call that is applied late or never', () => {
  assert.equal(problemsOf('undetermined', 'undetermined', [3], [3, 1, 4], [4, 5]), '')
})

it('finds a lost call', () => {
  assert.match(problemsOf([1], [2]), /call 1 .* lost/)
  assert.match(problemsOf([1], [1]), /call 2 .* lost/)
})

it('finds a call that is applied twice, or although it was refused', () => {
  assert.match(problemsOf([1], [1, 1, 2]), /call 1 .* twice/)
  assert.match(problemsOf('undetermined', [1, 2], [2, 1, 3]), /call 1 .* twice/)
  assert.match(problemsOf('refused', [1, 2]), /call 1 .* refusal/)
})
