/** Verifies the tokens of one external issuer, and caches its key set. */

import type { Result } from '../../../base/result.ts'
import { planKeySetFetch } from '../../../core/iam/token/federation.ts'
import type { TokenFault } from '../../../formats/iam/jwt.ts'
import type { TokenDeps } from './deps.ts'
import { FetchError } from './guarded-fetch.ts'
import { type KeySet, MAX_ID_TOKEN_LENGTH, parseKeySet, verifyIdToken } from './id-token.ts'

export interface KeySource {
  readonly issuer: string
  /** Those that may have private addresses. */
  readonly origins: readonly string[]
  /** The URL of the key set. Default: the one that OpenID Connect discovery finds. */
  readonly jwks?: string | undefined
}

type Verified = Result<
  Readonly<Record<string, unknown>>,
  { readonly text: string; readonly lacksKeys: boolean }
>

export const FAULTS: Readonly<Record<TokenFault, string>> = {
  malformed: `is not a signed JWT with an issuer, or is longer than ${MAX_ID_TOKEN_LENGTH} characters`,
  'unknown-key': 'is signed with an unknown key',
  forged: 'has an invalid signature, or one by an algorithm that its key does not allow',
  expired: 'has expired',
  'invalid-claims':
    'is for another audience, is not valid yet, or is not an ID token with the claims sub, iat and exp',
}

type IssuerKeysDeps = Pick<TokenDeps, 'clock' | 'fetch'>

export class IssuerKeys {
  readonly #source: KeySource
  readonly #deps: IssuerKeysDeps
  #keys: KeySet = []
  #lastAttemptMs: number | undefined
  #fetchedMs: number | undefined
  #fetching: Promise<void> | undefined
  /** Undefined if the last fetch has succeeded. */
  #lastError: string | undefined

  constructor(source: KeySource, deps: IssuerKeysDeps) {
    this.#source = source
    this.#deps = deps
  }

  /** Returns the claims. The caller must have checked that the token names this issuer. */
  async verify(token: string, audience: string): Promise<Verified> {
    const expected = { audience, nowMs: this.#deps.clock.wallMs() }
    const cached = await this.#current(true)
    let result = await verifyIdToken(token, cached, expected)
    // A new key can also appear under the old ID, or under none.
    if (!result.ok && (result.fault === 'unknown-key' || result.fault === 'forged')) {
      const latest = await this.#current(false)
      if (latest !== cached) result = await verifyIdToken(token, latest, expected)
    }
    if (result.ok) return { ok: true, value: result.claims }
    const lacksKeys = result.fault === 'unknown-key' && this.#lastError !== undefined
    const cause = lacksKeys ? `; fetching its keys failed: ${this.#lastError}` : ''
    const text = `the token of ${this.#source.issuer} ${FAULTS[result.fault]}${cause}`
    return { ok: false, problem: { text, lacksKeys } }
  }

  /** The keys that may be used now. `areSufficient` is false after they failed to verify a token. */
  async #current(areSufficient: boolean): Promise<KeySet> {
    const { clock } = this.#deps
    const plan = () =>
      planKeySetFetch(
        { triedMs: this.#lastAttemptMs, fetchedMs: this.#fetchedMs },
        areSufficient,
        clock.monotonicMs(),
      )
    if (plan().fetch) {
      this.#lastAttemptMs = clock.monotonicMs()
      this.#fetching = this.#refresh().finally(() => {
        this.#fetching = undefined
      })
    }
    // Concurrent callers share one fetch.
    await this.#fetching
    return plan().usable ? this.#keys : []
  }

  /** A failed fetch keeps the cached keys. */
  async #refresh(): Promise<void> {
    try {
      this.#keys = await this.#fetch()
      this.#fetchedMs = this.#deps.clock.monotonicMs()
      this.#lastError = undefined
    } catch (error) {
      if (!(error instanceof FetchError)) throw error
      this.#lastError = error.message
    }
  }

  async #fetch(): Promise<KeySet> {
    const { jwks = await this.#discover(), origins } = this.#source
    const keys = parseKeySet(await this.#deps.fetch(jwks, origins))
    if (keys.length === 0) throw new FetchError('its key set has no supported signature key')
    return keys
  }

  async #discover(): Promise<string> {
    const { issuer, origins } = this.#source
    const discovery = await this.#deps.fetch(`${issuer.replace(/\/$/, '')}${DISCOVERY}`, origins)
    const { issuer: declared, jwks_uri: url } = (discovery ?? {}) as Readonly<
      Record<string, unknown>
    >
    if (declared !== issuer) throw new FetchError('its discovery document names another issuer')
    if (typeof url !== 'string') throw new FetchError('its discovery document has no jwks_uri')
    return url
  }
}

const DISCOVERY = '/.well-known/openid-configuration'
