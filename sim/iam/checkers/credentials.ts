/** Checks who may create an API key for whom. */

import type { ChangeAuthor } from '../../../src/api/iam/state/policy-cache.ts'
import type { PresentedCredential } from '../../../src/core/iam/policy/credentials.ts'
import type { PrincipalRef } from '../../../src/core/iam/types.ts'
import { AuthorModel, includes } from './escalation.ts'
import { nameOf, type PolicyModel } from './policy-model.ts'

export interface KeyRequest {
  readonly author: ChangeAuthor
  readonly presented: PresentedCredential
  /** An empty scope is unrestricted, and 0 never expires. */
  readonly key: {
    readonly principal: PrincipalRef
    readonly scope: string
    readonly expiresMs: number
  }
  readonly nowMs: number
  readonly isAccepted: boolean
}

export function keyProblem(request: KeyRequest, policy: PolicyModel): string | undefined {
  const expected = mayCreate(request, policy) ?? request.isAccepted
  return expected === request.isAccepted
    ? undefined
    : `the key was wrongly ${expected ? 'refused' : 'accepted'}`
}

/** Undefined if the model cannot tell. */
function mayCreate(
  { author, presented, key, nowMs }: KeyRequest,
  policy: PolicyModel,
): boolean | undefined {
  if (!policy.isActive(key.principal)) return false
  const outlives = (key.expiresMs || Number.POSITIVE_INFINITY) > presented.untilMs
  if (nameOf(key.principal) !== nameOf(author.principal)) {
    const model = new AuthorModel(policy, author, nowMs)
    const allows = policy
      .bindingsOf(key.principal, nowMs)
      .filter(({ effect }) => effect === 'allow')
    if (!allows.every((binding) => model.holdsBinding(binding))) return false
    if (outlives && !presented.isRenewable) return model.mayBind(key.principal.id) && undefined
    return model.isUnrestricted || undefined
  }
  const bounds = author.ceiling?.filter(({ condition }) => !condition)
  const entries = (key.scope || '* iam:role:bind iam:role:escalate')
    .split(' ')
    .map((entry) => entry.split('@'))
  return (
    !outlives &&
    entries.every(([action = '', resource = '*']) => !bounds || includes(bounds, action, resource))
  )
}
