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
  /**
   * Identifies the principal's latest revoke-all; 0 if there was none. It is the date of that call, and grows with
   * every call. Tokens, sessions and credentials store the value at their creation and are void once it has grown, so
   * no dates of different clocks are compared. For a federated principal, the value of its issuer is added.
   */
  voidUntil(subject: string): number
}

/** Whether a token that is good by itself is none any more; its actors count as much as its subject. */
export function isVoid(revocations: Revocations, claims: AccessClaims): boolean {
  const { jti, sid, sub, act, cuts } = claims
  if (revocations.isRevoked(jti) || (sid !== undefined && revocations.isRevoked(sid))) return true
  return cutsOf(revocations, sub, act).some((latest, i) => latest > (cuts?.[i] ?? 0))
}

/** The claim `cuts` of a token that is issued now. */
export const cutsOf = (
  revocations: Revocations,
  subject: string,
  actor: Actor | undefined,
): readonly number[] => [subject, ...subjectsOf(actor)].map((each) => revocations.voidUntil(each))

const subjectsOf = (actor: Actor | undefined): readonly string[] =>
  actor === undefined ? [] : [actor.sub, ...subjectsOf(actor.act)]
