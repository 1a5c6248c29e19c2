/**
 * What an access token of ours says, in the shape of RFC 9068, and what a token may become by an exchange (RFC 8693).
 * Its signature is for others to check.
 */

import type { PrincipalKind, PrincipalRef } from '../types.ts'
import { isWithin, permissionsIn, scopeOf } from './scope.ts'

/** Seconds since 1970, as JWT has them. */
export interface AccessClaims {
  readonly iss: string
  /** `user/ada`. */
  readonly sub: string
  readonly aud: string
  readonly exp: number
  readonly iat: number
  readonly jti: string
  readonly client_id: string
  /** The session that it belongs to, if it has one. */
  readonly sid?: string
  /**
   * When streams opened with the token end: the expiry of the API key, key pair or session behind it. 0: never.
   * Absent: at `exp`.
   */
  readonly stream_exp?: number
  /** Absent: nothing but the principal's own rights bounds it. */
  readonly scope?: string
  /** Who acts for `sub`, the last one outermost. */
  readonly act?: Actor
  /** The latest revoke-all of `sub` and of each actor when the token was issued. Absent: there was none. */
  readonly cuts?: readonly number[]
}

export interface Actor {
  readonly sub: string
  readonly act?: Actor
}

export const ACCESS_SECONDS = 900

/** When a stream that was opened with this token must end, in milliseconds since 1970. */
export const streamEndMs = ({ exp, stream_exp: end = exp }: AccessClaims): number =>
  end === 0 ? Number.POSITIVE_INFINITY : end * 1000

/** A token passed on more often than this is refused. */
export const ACTORS_MAX = 4

export const subjectOf = ({ kind, id }: PrincipalRef): string => `${kind}/${id}`

const KINDS: readonly PrincipalKind[] = ['user', 'service-account', 'group', 'federated']

/** Undefined: it names nobody who could hold a token. */
export function principalIn(subject: string): PrincipalRef | undefined {
  const slash = subject.indexOf('/')
  const kind = KINDS.find((each) => each === subject.slice(0, Math.max(0, slash)))
  const id = subject.slice(slash + 1)
  return kind === undefined || kind === 'group' || id === '' ? undefined : { kind, id }
}

export interface Narrowing {
  /** Empty: as wide as before. */
  readonly scope: string
  /** Who will use the token, if not its subject. */
  readonly actor: string | undefined
}

export type Narrowed =
  | {
      readonly ok: true
      readonly scope: string | undefined
      readonly act: Actor | undefined
      /** It ends no later. */
      readonly exp: number
    }
  | { readonly ok: false; readonly why: 'wider' | 'too-many-actors' }

/** What may be made of a token: never more than it was. Throws `MalformedPolicy` for a scope that is none. */
export function narrow(token: AccessClaims, { scope, actor }: Narrowing): Narrowed {
  const wished = scope === '' ? undefined : permissionsIn(scope)
  const held = token.scope === undefined ? undefined : permissionsIn(token.scope)
  if (wished !== undefined && held !== undefined && !isWithin(wished, held)) {
    return { ok: false, why: 'wider' }
  }
  const act = actor === undefined ? token.act : { sub: actor, ...(token.act && { act: token.act }) }
  if (actorsIn(act) > ACTORS_MAX) return { ok: false, why: 'too-many-actors' }
  const narrowed = wished ?? held
  return { ok: true, scope: narrowed && scopeOf(narrowed), act, exp: token.exp }
}

function actorsIn(act: Actor | undefined): number {
  return act === undefined ? 0 : 1 + actorsIn(act.act)
}
