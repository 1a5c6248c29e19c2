/**
 * Sessions with refresh token rotation (RFC 9700, 4.14). Each refresh advances the generation.
 * Reuse of an old token suggests theft and ends the session, except that the previous token returns
 * the same successor for a grace period, for clients that retry.
 */

import { count, type Infer, oneOf, optional, struct } from '../../../base/schema.ts'
import { longText, name, principal } from './records.ts'

export interface Session extends Infer<typeof sessionSchema> {}
export const sessionSchema = struct({
  principal,
  /** The OAuth client that it was issued to. */
  client: name,
  /** An OAuth scope; empty if unrestricted. */
  scope: longText,
  createdMs: count,
  /** The principal's revocation epoch at login (`Revocations.epochOf`). */
  epoch: count,
  expiresMs: count,
  /** The generation of the current refresh token. */
  generation: count,
  rotatedMs: count,
  /** Why the session ended early. The record is kept until it expires. */
  ended: optional(oneOf('revoked', 'reused')),
})

export type SessionEnd = NonNullable<Session['ended']>

export const GRACE_MS = 10_000

export type RefreshResult =
  /** `session` must be stored. */
  | { readonly type: 'rotated' | 'reused'; readonly session: Session }
  /** A retry within the grace period: return the current generation's token. */
  | { readonly type: 'retried' }
  | { readonly type: 'expired' }

/** Decides the result of presenting a refresh token whose MAC has been verified. */
export function rotateSession(session: Session, generation: number, nowMs: number): RefreshResult {
  if (session.ended !== undefined || nowMs >= session.expiresMs) return { type: 'expired' }
  if (generation === session.generation) {
    const next = { ...session, generation: generation + 1, rotatedMs: nowMs }
    return { type: 'rotated', session: next }
  }
  // A negative age is clock skew and counts as within the grace period.
  const isFresh = nowMs - session.rotatedMs < GRACE_MS
  if (generation === session.generation - 1 && isFresh) return { type: 'retried' }
  return { type: 'reused', session: { ...session, ended: 'reused' } }
}
