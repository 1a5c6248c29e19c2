/** Reads access tokens: signed here, for whom it is asked, and not taken back since. */

import { type AccessClaims, principalIn, streamEndMs } from '../../../core/iam/token/claims.ts'
import { isVoid } from '../../../core/iam/token/revocation.ts'
import { type AccessExpected, readAccess } from '../formats/tokens/access-token.ts'
import { SKEW_SECONDS } from '../formats/tokens/jwt.ts'
import type { Keyring } from './keyring.ts'
import type { TokenParts } from './parts.ts'

type Parts = Pick<TokenParts, 'book' | 'clock' | 'issuer' | 'policy'>

export class AccessReader {
  readonly #parts: Parts
  readonly #keyring: Keyring

  constructor(parts: Parts, keyring: Keyring) {
    this.#parts = parts
    this.#keyring = keyring
  }

  /** Undefined: it is none, or none any more. Without an audience it may be for anybody. */
  async read(token: string, audience?: string): Promise<AccessClaims | undefined> {
    const claims = await this.#verified(token, { audience })
    return claims !== undefined && this.isStillGood(claims) ? claims : undefined
  }

  /** A token signed here that may still be in use, if only by an open stream. It may be revoked already. */
  async revocable(token: string): Promise<AccessClaims | undefined> {
    const claims = await this.#verified(token, { audience: undefined, allowExpired: true })
    const earliestMs = this.#parts.clock.wallMs() - 1000 * SKEW_SECONDS
    return claims !== undefined && streamEndMs(claims) > earliestMs ? claims : undefined
  }

  /** What may have changed since a token was read. */
  isStillGood(claims: AccessClaims): boolean {
    // A token that was verified while the date was ahead must not last until that date.
    const early = (claims.iat - SKEW_SECONDS) * 1000 > this.#parts.clock.wallMs()
    return !early && this.#isValid(claims, claims.exp * 1000)
  }

  /** Whether a stream that was opened with this token may continue. */
  keepsStream(claims: AccessClaims): boolean {
    return this.#isValid(claims, streamEndMs(claims))
  }

  #isValid(claims: AccessClaims, endMs: number): boolean {
    const { book, policy, clock } = this.#parts
    const principal = principalIn(claims.sub)
    // What was taken back would not be known either.
    if (!policy.isKnown) return false
    if (clock.wallMs() >= endMs || principal === undefined) return false
    return policy.isActive(principal) && !isVoid(book, claims)
  }

  async #verified(
    token: string,
    expected: Pick<AccessExpected, 'audience' | 'allowExpired'>,
  ): Promise<AccessClaims | undefined> {
    const { issuer, clock } = this.#parts
    const keyOf = (kid: string) => this.#keyring.verifier(kid)
    const read = await readAccess(token, keyOf, { ...expected, issuer, nowMs: clock.wallMs() })
    return read.ok ? read.claims : undefined
  }
}
