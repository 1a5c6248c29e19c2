/**
 * What an audit tells of one thing that happened: who, what, on what, from where, how it ended and why. Plain data.
 *
 * Never a secret: no token, key or password, nor a value that somebody stored. Who notes a record sees to that.
 */

import type { PrincipalRef, ResourceRef, Scalar } from '../types.ts'

export type AuditKind =
  /** Somebody showed who they are, or failed to. */
  | 'authn'
  /** A decision of policy. */
  | 'authz'
  /** A token was issued, refreshed, exchanged or revoked. */
  | 'token'
  /** A record of IAM was changed. */
  | 'admin'
  /** The audit speaks of itself: a start, records that found no room, what was removed. */
  | 'audit'

export type AuditOutcome = 'allowed' | 'denied' | 'failed'

export interface AuditRecord {
  /** Milliseconds since 1970, by the clock of the node that noted it. */
  readonly atMs: number
  readonly kind: AuditKind
  /** Undefined: nobody known. */
  readonly principal: PrincipalRef | undefined
  /** `service:resource:verb`. */
  readonly action: string
  readonly resource: ResourceRef | undefined
  readonly outcome: AuditOutcome
  /** Why it ended so, in a word or a sentence. */
  readonly reason: string
  /** What decided, and the role it gave. */
  readonly rule: string | undefined
  readonly role: string | undefined
  /** Of the policy that decided; 0: none did. */
  readonly revision: number
  /** The address it came from, as far as it is known. */
  readonly source: string
  /** So many equal ones, the last of them at `untilMs`. */
  readonly count: number
  readonly untilMs: number
  readonly details: Readonly<Record<string, Scalar>>
}

/** What most records leave out. */
export const PLAIN_RECORD = {
  principal: undefined,
  resource: undefined,
  reason: '',
  rule: undefined,
  role: undefined,
  revision: 0,
  source: '',
  count: 1,
  details: {},
} as const
