/**
 * What was taken back before its time: single tokens, sessions with all their tokens, and all that a principal was
 * given until some moment. Each is kept for as long as what it takes back could be used.
 */

import type { AccessClaims, Actor } from './claims.ts'

/**
 * How long a revocation is kept. It exceeds a token's life, and the largest `iam.maxStaleness` (one hour): a node that
 * was cut off must still find the revocation, because its open streams outlive their tokens.
 */
export const REVOCATION_KEPT_MS = 2 * 3_600_000

export interface Revocations {
  /** A token by its `jti`, or a session by its `sid`. */
  isRevoked(id: string): boolean
  /** Milliseconds since 1970: what the principal was given until then is void. 0: nothing is. */
  voidUntil(subject: string): number
}

/** Whether a token that is good by itself is none any more; its actors count as much as its subject. */
export function isVoid(revocations: Revocations, claims: AccessClaims): boolean {
  const { jti, sid, iat, sub, act } = claims
  if (revocations.isRevoked(jti) || (sid !== undefined && revocations.isRevoked(sid))) return true
  // `iat` has whole seconds: what was issued in the very second of the cut is void too.
  const issuedMs = iat * 1000
  return [sub, ...subjectsOf(act)].some((subject) => issuedMs <= revocations.voidUntil(subject))
}

const subjectsOf = (actor: Actor | undefined): readonly string[] =>
  actor === undefined ? [] : [actor.sub, ...subjectsOf(actor.act)]
