/**
 * What a principal may learn about its own access without `iam:decision:ask`. It can name any resource, so
 * the answer must not show the restrictions of other tenants.
 */

import { compileCeiling } from './decide.ts'
import { areNested } from './policy/escalation.ts'
import { scopeOfId } from './policy/records.ts'
import { allowingLevel } from './restrictions.ts'
import type { Snapshot } from './snapshot.ts'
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
  const allows = snapshot.grantsOf(principal).allows.filter((grant) => !grant.isExpired(nowMs))
  return allows.some(({ scope }) => scope.org === place.org && areNested(scope, place))
}

/** A request that no binding allows gets the same answer whether or not a restriction also forbids it. */
export function disclose(
  snapshot: Snapshot,
  request: AuthorizationRequest,
  decision: Decision,
): Decision {
  const { principal, ceiling, context } = request
  if (decision.allowed || decision.rule === undefined) return decision
  if (ceiling && !compileCeiling(ceiling).matches(request, false)) return snapshot.tokenCeiling
  if (allowingLevel(snapshot, request) === Number.POSITIVE_INFINITY) return snapshot.noPermission
  if (isKnownTo(snapshot, principal, decision.rule, context.nowMs)) return decision
  return { ...decision, rule: undefined, role: undefined }
}
