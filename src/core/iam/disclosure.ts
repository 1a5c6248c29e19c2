/**
 * What a principal may learn about its own access without `iam:decision:ask`. It can name any resource, so
 * the answer must not show the restrictions of other tenants.
 */

import { compileCached } from './decide.ts'
import { areNested } from './policy/escalation.ts'
import { scopeOfId } from './policy/records.ts'
import { highestAllow } from './restrictions.ts'
import type { Snapshot } from './snapshot.ts'
import { MAX_DECISION_STEPS, withinSteps } from './step-limit.ts'
import type { AuthorizationRequest, Decision, PrincipalRef } from './types.ts'

/** Whether a binding or guardrail belongs to the system, or to a tenant in which the principal has a role. */
export function isKnownTo(
  snapshot: Snapshot,
  principal: PrincipalRef,
  rule: string,
  nowMs: number,
): boolean {
  const place = scopeOfId(rule)
  if (place.org === undefined) return true
  const allows = snapshot
    .grantsAround(principal, place.org)
    .allows.filter((grant) => !grant.isExpired(nowMs))
  return allows.some(({ scope }) => scope.org === place.org && areNested(scope, place))
}

/** Whether a decision names a restriction, or may have spent its steps on one. */
export const mayShowRestriction = ({ allowed, rule, reason }: Decision): boolean =>
  !allowed && (rule !== undefined || reason === 'too-costly')

/** A request that no binding allows gets the same answer whether or not a restriction also forbids it. */
export function disclose(
  snapshot: Snapshot,
  request: AuthorizationRequest,
  decision: Decision,
): Decision {
  const { principal, ceiling, context } = request
  if (!mayShowRestriction(decision)) return decision
  if (ceiling && !compileCached(ceiling).matches(request, false)) return snapshot.tokenCeiling
  const isUnbound = () => highestAllow(snapshot, request) === undefined
  if (withinSteps(MAX_DECISION_STEPS, isUnbound, () => false)) return snapshot.noPermission
  if (decision.rule === undefined || isKnownTo(snapshot, principal, decision.rule, context.nowMs))
    return decision
  return { ...decision, rule: undefined, role: undefined }
}
