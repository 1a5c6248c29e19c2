/** Differential test against Cedar, a formally verified authorization engine. */

// @covers src/core/iam/*.ts src/core/iam/policy

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { preparsePolicySet, statefulIsAuthorized } from '@cedar-policy/cedar-wasm/nodejs'
import fc from 'fast-check'
import { decide } from '../../../src/core/iam/decide.ts'
import { Snapshot } from '../../../src/core/iam/snapshot.ts'
import { type Case, type CaseRequest, cases, featuresOf } from './cedar-cases.ts'
import { CedarPolicy } from './cedar-policy.ts'

const MIN_REQUESTS = 20_000
/** Enough to reach the minimum number of requests on average. */
const POLICIES = 700
const POLICY = 'tried'

describe('a decision, compared with Cedar', () => {
  it('has the same result and one of the same deciding rules', () => {
    const counts = new Map<Category, number>()
    const count = (category: Category): void =>
      void counts.set(category, (counts.get(category) ?? 0) + 1)
    fc.assert(
      fc.property(cases, (testCase) => {
        const cedar = new CedarPolicy(testCase.policy, testCase.ceilings)
        const read = preparsePolicySet(POLICY, { staticPolicies: cedar.texts })
        assert.deepEqual(read, { type: 'success' }, 'Cedar parses the policy')
        const snapshot = new Snapshot(testCase.policy)
        for (const entry of testCase.requests) {
          count('request')
          count(assertAgreement(testCase, snapshot, entry, cedar))
          const { nestedGroups, conditions } = featuresOf(testCase.policy, entry.request)
          if (nestedGroups && conditions) count('nested groups with conditions')
        }
      }),
      { numRuns: POLICIES },
    )
    const all = counts.get('request') ?? 0
    assert.ok(all >= MIN_REQUESTS, `${all} requests`)
    for (const [category, share] of MIN_FRACTIONS) {
      const actual = counts.get(category) ?? 0
      assert.ok(actual >= all * share, `${category}: ${actual} of ${all}`)
    }
  })
})

type ResultKind = 'allowed' | 'denied by a rule' | 'denied by default'
type Category = 'request' | ResultKind | 'nested groups with conditions'

/** Minimum fractions of all requests, so that the test does not pass on trivial cases. */
const MIN_FRACTIONS: readonly (readonly [Category, number])[] = [
  ['allowed', 1 / 5],
  ['denied by a rule', 1 / 5],
  ['denied by default', 1 / 5],
  ['nested groups with conditions', 1 / 3],
]

/** Asserts that both engines agree, and returns the kind of result. */
function assertAgreement(
  { policy, ceilings }: Case,
  snapshot: Snapshot,
  { request, token }: CaseRequest,
  cedar: CedarPolicy,
): ResultKind {
  const answer = statefulIsAuthorized({
    ...cedar.request(request, token),
    preparsedPolicySetId: POLICY,
  })
  assert.ok(answer.type === 'success', JSON.stringify(answer))
  const { decision, diagnostics } = answer.response
  assert.deepEqual(diagnostics.errors, [], 'Cedar evaluates every rule')
  const ceiling = token === undefined ? undefined : ceilings[token]
  const ours = decide(snapshot, ceiling === undefined ? request : { ...request, ceiling })
  const rule = ours.reason === 'token-ceiling' ? `token ${token}` : ours.rule
  const same =
    ours.allowed === (decision === 'allow') &&
    (rule === undefined ? diagnostics.reason.length === 0 : diagnostics.reason.includes(rule))
  if (!same) {
    assert.fail(
      `Cedar: ${decision} by ${diagnostics.reason.join(', ') || 'no rule'}; Plasma: ${ours.reason} by ${rule ?? 'no rule'}
request: ${JSON.stringify(request)}
policy: ${JSON.stringify(policy, undefined, 1)}
in Cedar: ${Object.values(cedar.texts).join('\n')}`,
    )
  }
  if (ours.allowed) return 'allowed'
  return rule === undefined ? 'denied by default' : 'denied by a rule'
}
