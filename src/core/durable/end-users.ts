/** End users, whom a kind's `authorize` function admits instead of IAM. */

import type { ActorRecord } from './record.ts'
import type { Missed, Rejected } from './run.ts'
import type { ActorId, ClientIdentity, DurableCaller, EndUser, VerifiedUser } from './types.ts'

/** An `Operation` whose input is still text. `name` and `input` are empty if it has none. */
export interface AccessRequest {
  readonly actor: ActorId
  readonly user: VerifiedUser
  readonly type: 'call' | 'subscribe' | 'connect' | 'broadcast' | 'stream'
  readonly name: string
  readonly input: string
}

/** What a decision has read. It holds until one of those changes. */
export interface Dependencies {
  readonly state: boolean
  readonly rows: boolean
}

export interface Decision extends Dependencies {
  readonly type: 'decided'
  /** Undefined if the request is allowed. */
  readonly denial: Rejected | undefined
}

export interface Authorizer {
  /** Changes nothing. */
  authorize(request: AccessRequest, record: ActorRecord): Decision | Missed
}

/** Returns why a client's request cannot run now. IAM has already decided for those of principals. */
export function checkUser(
  request: Omit<AccessRequest, 'user'>,
  { user }: ClientIdentity,
  record: ActorRecord,
  authorizer: Authorizer,
): Rejected | Missed | undefined {
  if (user === undefined) return undefined
  const decision = authorizer.authorize({ ...request, user }, record)
  return decision.type === 'missed' ? decision : decision.denial
}

export const denied = (text: string): Rejected => ({ type: 'rejected', code: 'denied', text })

export const endUserOf = ({ id, claims }: VerifiedUser): EndUser => ({
  id,
  claims: JSON.parse(claims),
})

export const durableCallerOf = ({ principal, user }: ClientIdentity): DurableCaller => ({
  principal,
  user: user && endUserOf(user),
})

/** Tells all callers apart, because no principal's name has a zero byte. Empty without credentials. */
export const clientNameOf = ({ principal = '', user }: ClientIdentity): string =>
  user === undefined ? principal : `\0${user.id}`
