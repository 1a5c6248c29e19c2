/** Decisions held against Cedar, an engine that others wrote and proved: what it answers to the same policy. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { preparsePolicySet, statefulIsAuthorized } from '@cedar-policy/cedar-wasm/nodejs'
import fc from 'fast-check'
import { CedarPolicy } from '../../../bench/iam/cedar-policy.ts'
import { decide } from '../../../src/core/iam/decide.ts'
import { Snapshot } from '../../../src/core/iam/snapshot.ts'
import { type Case, cases, involvedIn, type Question } from './cedar-cases.ts'

const QUESTIONS = 20_000
/** Of so many questions in the mean. */
const POLICIES = 700
const POLICY = 'tried'

describe('a decision, beside Cedar', () => {
  it('is the same, and by a rule that Cedar names too', () => {
    const seen = new Map<Seen, number>()
    const count = (what: Seen): void => void seen.set(what, (seen.get(what) ?? 0) + 1)
    fc.assert(
      fc.property(cases, (tried) => {
        const cedar = new CedarPolicy(tried.policy, tried.ceilings)
        const read = preparsePolicySet(POLICY, { staticPolicies: cedar.texts })
        assert.deepEqual(read, { type: 'success' }, 'Cedar reads the policy')
        const snapshot = new Snapshot(tried.policy)
        for (const question of tried.questions) {
          count('question')
          count(agreed(tried, snapshot, question, cedar))
          const { groupsInGroups, conditions } = involvedIn(tried.policy, question.asked)
          if (groupsInGroups && conditions) count('groups in groups, and conditions')
        }
      }),
      { numRuns: POLICIES },
    )
    const all = seen.get('question') ?? 0
    assert.ok(all >= QUESTIONS, `${all} questions`)
    for (const [what, share] of LEAST) {
      const there = seen.get(what) ?? 0
      assert.ok(there >= all * share, `${what}: ${there} of ${all}`)
    }
  })
})

type Ending = 'allowed' | 'denied by a rule' | 'allowed by none'
type Seen = 'question' | Ending | 'groups in groups, and conditions'

/** Shares of all questions, so that agreement is not about what is easy. */
const LEAST: readonly (readonly [Seen, number])[] = [
  ['allowed', 1 / 5],
  ['denied by a rule', 1 / 5],
  ['allowed by none', 1 / 5],
  ['groups in groups, and conditions', 1 / 3],
]

/** How both ended it. */
function agreed(
  { policy, ceilings }: Case,
  snapshot: Snapshot,
  { asked, token }: Question,
  cedar: CedarPolicy,
): Ending {
  const answer = statefulIsAuthorized({
    ...cedar.request(asked, token),
    preparsedPolicySetId: POLICY,
  })
  assert.ok(answer.type === 'success', JSON.stringify(answer))
  const { decision, diagnostics } = answer.response
  assert.deepEqual(diagnostics.errors, [], 'Cedar evaluates every rule')
  const ceiling = token === undefined ? undefined : ceilings[token]
  const ours = decide(snapshot, ceiling === undefined ? asked : { ...asked, ceiling })
  const rule = ours.reason === 'token-ceiling' ? `token ${token}` : ours.rule
  const same =
    ours.allowed === (decision === 'allow') &&
    (rule === undefined ? diagnostics.reason.length === 0 : diagnostics.reason.includes(rule))
  if (!same) {
    assert.fail(
      `Cedar says ${decision} by ${diagnostics.reason.join(', ') || 'no rule'}; we say ${ours.reason} by ${rule ?? 'no rule'}
question: ${JSON.stringify(asked)}
policy: ${JSON.stringify(policy, undefined, 1)}
in Cedar: ${Object.values(cedar.texts).join('\n')}`,
    )
  }
  if (ours.allowed) return 'allowed'
  return rule === undefined ? 'allowed by none' : 'denied by a rule'
}
