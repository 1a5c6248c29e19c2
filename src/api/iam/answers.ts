/** Answers about decisions, as protobuf has them. */

import type { Considered, Explanation } from '../../core/iam/explain.ts'
import type { Held } from '../../core/iam/reverse.ts'
import type { Decision } from '../../core/iam/types.ts'
import * as wire from '../../rpc/proto/iam/v1/iam.ts'
import { wireCondition, wirePermission, wirePrincipal, wireScope } from './formats/shapes.ts'

export const answerOf = (
  decision: Decision,
  revision = BigInt(decision.revision),
): wire.AuthorizeResponse => ({
  allowed: decision.allowed,
  reason: decision.allowed ? '' : decision.reason,
  matchedBinding: decision.rule ?? '',
  matchedRole: decision.role ?? '',
  revision,
})

export const explanationOf = (told: Explanation): wire.ExplainResponse => ({
  decision: answerOf(told.decision),
  considered: told.considered.map(consideredOf),
  changes: [...told.changes],
})

const consideredOf = ({ principal, scope, role, missing, ...plain }: Considered) => ({
  ...plain,
  scope: wireScope(scope),
  principal: principal && wirePrincipal(principal),
  role: role ?? '',
  missing: [...missing],
})

export const heldOf = ({
  effect,
  scope,
  permission,
  condition,
  ...plain
}: Held): wire.HeldPermission => ({
  ...plain,
  effect: effect === 'deny' ? wire.Effect.DENY : wire.Effect.ALLOW,
  scope: wireScope(scope),
  permission: wirePermission(permission),
  condition: condition && wireCondition(condition),
})
