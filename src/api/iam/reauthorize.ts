/**
 * Authorizes a call to IAM a second time, just before it changes something.
 *
 * The gate decides by this thread's copy of the records, which may be seconds old, and the change
 * can then wait in a queue. A thief could use that time to trade a revoked key for a new one, and a
 * dismissed administrator to remove the others.
 */

import { failure, type Outcome, success } from '../../core/access/outcome.ts'
import { subjectOf } from '../../core/access/subject.ts'
import { decide } from '../../core/iam/decide.ts'
import { type Grantor, requestOf } from '../../core/iam/policy/escalation.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { type Caller, callerOf } from '../access/gate.ts'
import type { RequiredAccess } from '../access/rule.ts'
import { truncate } from './audit-records.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import type { TokenComponents } from './tokens/components.ts'
import { STALE_POLICY } from './tokens/deps.ts'

const ENDED_CREDENTIAL = failure('denied', 'the credential you use has expired or was revoked')

export interface ReauthorizeDeps {
  readonly policy: PolicyCache
  readonly tokens: TokenComponents
}

/**
 * Fails if the caller's credential has ended, or lacks one of the `required` permissions, and
 * otherwise returns the result of `check`. The policy must have just been refreshed. With
 * `access: open` there is no caller, and nothing is checked.
 */
export function reauthorize(
  call: Call,
  required: readonly RequiredAccess[],
  { policy: { snapshot }, tokens }: ReauthorizeDeps,
  check: (grantor: Grantor & Caller) => Outcome<undefined> = () => success(undefined),
): Outcome<undefined> {
  const caller = callerOf(call)
  if (caller === undefined) return success(undefined)
  if (snapshot === undefined) return STALE_POLICY
  if (tokens.authenticator.hasEnded(call, caller)) return ENDED_CREDENTIAL
  const grantor = { ...caller, snapshot, nowMs: call.clock.wallMs(), sourceIp: call.peer.address }
  const lost = required.find(
    ({ action, resource }) => !decide(snapshot, requestOf(grantor, action, resource)).allowed,
  )
  if (lost === undefined) return check(grantor)
  const target = truncate(`${lost.resource.kind}/${lost.resource.id}`)
  return failure('denied', `${subjectOf(caller.principal)} may not ${lost.action} on ${target}`)
}
