/** Who asks the desk, by what OAuth knows: an API key or access token as the secret, or an assertion (RFC 7523). */

import { good, type Outcome } from '../../../core/iam/outcome.ts'
import { subjectOf } from '../../../core/iam/token/claims.ts'
import { scopeOf } from '../../../core/iam/token/scope.ts'
import { Status } from '../../../rpc/grpc/status.ts'
import { apiKeyParts } from '../formats/tokens/api-key.ts'
import { looksLikeJwt } from '../formats/tokens/jwt.ts'
import { provenBy } from './assertions.ts'
import type { TokenAuthenticator } from './authenticator.ts'
import type { Credentials } from './credentials.ts'
import type { Client } from './desk.ts'
import { UNKNOWN } from './mint.ts'
import { STRANGER } from './noted-desk.ts'
import type { TokenParts } from './parts.ts'

export interface ClientProofParts
  extends Pick<TokenParts, 'catchUp' | 'clock' | 'issuer' | 'meter' | 'policy'> {
  readonly authenticator: TokenAuthenticator
  readonly credentials: Credentials
}

/** Denied: it proves nothing. Unavailable: this node cannot tell. */
export class ClientProof {
  readonly #parts: ClientProofParts

  constructor(parts: ClientProofParts) {
    this.#parts = parts
  }

  /** By a key pair. `atOnce`: only one that this thread knows already is good. */
  async bySignature(assertion: string, atOnce = false): Promise<Outcome<Client>> {
    const { catchUp, clock, credentials, policy } = this.#parts
    if (!policy.isKnown) return UNKNOWN
    const proven = await provenBy(assertion, this.#parts, async (kid) => {
      // Another node may have registered it a moment ago.
      if (!atOnce && credentials.keyPair(kid, clock.wallMs()) === undefined) await catchUp()
      return credentials.keyPair(kid, clock.wallMs())
    })
    if (proven === undefined) return this.#refused()
    const { principal, scope, expiresMs } = proven.record
    const lasting = expiresMs === 0 ? Number.POSITIVE_INFINITY : expiresMs
    return good({ principal, scope, session: proven.id, expiresMs: lasting, token: undefined })
  }

  /**
   * By an API key or an access token; `id`, if given, must be its owner: `service-account/ci`, or `ci`. `atOnce`: only what
   * this thread knows already is good.
   */
  async bySecret(secret: string, id?: string, atOnce = false): Promise<Outcome<Client>> {
    const { authenticator, policy } = this.#parts
    if (!policy.isKnown) return UNKNOWN
    const caller = atOnce ? authenticator.whoseAtOnce(secret) : await authenticator.whose(secret)
    if (caller === undefined || caller instanceof Status) return this.#refused()
    const { principal, ceiling = [], expiresMs } = caller
    const isOwner = id === undefined || id === subjectOf(principal) || id === principal.id
    if (!isOwner) return this.#refused()
    return good({
      principal,
      scope: scopeOf(ceiling),
      session: apiKeyParts(secret)?.id,
      expiresMs,
      token: looksLikeJwt(secret) ? secret : undefined,
    })
  }

  #refused(): Outcome<Client> {
    this.#parts.meter.count('plasma_iam_callers_refused_total')
    return STRANGER
  }
}
