/**
 * A session: what one login gave, from its first refresh token to its last. Each use of a refresh token makes the next
 * generation; using an old one again means that two have it, and ends the session for both. But clients that ask twice at
 * once, or that lost the answer, are honest: for a moment the last one used gives the same successor again.
 */

import type { PrincipalRef } from '../types.ts'

export interface Session {
  readonly principal: PrincipalRef
  /** Whom it was issued to, if another than the principal itself: a client by its id. */
  readonly client: string
  /** What its tokens are narrowed to, as `scope` writes it; empty: nothing. */
  readonly scope: string
  readonly createdMs: number
  /** The principal's latest revoke-all at login (`Revocations.voidUntil`). */
  readonly cut: number
  readonly expiresMs: number
  /** Of the refresh token that is good now. */
  readonly generation: number
  readonly rotatedMs: number
  /** Why it was ended; it stays until its time is over, so that its access tokens are known to be void. */
  readonly ended: SessionEnd | undefined
}

export type SessionEnd = 'revoked' | 'reused'

export const GRACE_MS = 10_000

export type Refreshed =
  /** The session as it must be written; the token of its generation is the successor. */
  | { readonly is: 'rotated' | 'reused'; readonly session: Session }
  /** The successor is there already: the token of the session's generation. */
  | { readonly is: 'again' }
  | { readonly is: 'over' }

/** What a refresh token of a generation is good for. That it is genuine is for others to find out. */
export function refresh(session: Session, generation: number, nowMs: number): Refreshed {
  if (session.ended !== undefined || nowMs >= session.expiresMs) return { is: 'over' }
  if (generation === session.generation) {
    const next = { ...session, generation: generation + 1, rotatedMs: nowMs }
    return { is: 'rotated', session: next }
  }
  // A clock behind the one that rotated it is no reason to suspect anybody.
  const isFresh = nowMs - session.rotatedMs < GRACE_MS
  if (generation === session.generation - 1 && isFresh) return { is: 'again' }
  return { is: 'reused', session: { ...session, ended: 'reused' } }
}
