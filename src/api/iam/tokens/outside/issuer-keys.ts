/** The key set of one outside issuer: found by its own page, kept, and fetched anew no more often than is good. */

import { keySetDue } from '../../../../core/iam/token/key-set-cache.ts'
import type { IssuerRecord } from '../../../../core/iam/token/records.ts'
import { type KeySet, keySetIn } from '../../formats/tokens/key-set.ts'
import type { TokenParts } from '../parts.ts'
import { FetchRefused } from './guarded-fetch.ts'

type Parts = Pick<TokenParts, 'clock' | 'fetch'>

export class IssuerKeys {
  readonly #record: IssuerRecord
  readonly #parts: Parts
  #keys: KeySet = []
  #triedMs: number | undefined
  #fetchedMs: number | undefined
  #fetching: Promise<void> | undefined
  #failure: string | undefined

  constructor(record: IssuerRecord, parts: Parts) {
    this.#record = record
    this.#parts = parts
  }

  /** Why the last fetch failed; undefined if it succeeded. */
  get failure(): string | undefined {
    return this.#failure
  }

  /** The keys that may be used now. `suffice` is false after they failed to verify a token. */
  async current(suffice: boolean): Promise<KeySet> {
    const { clock } = this.#parts
    const due = () =>
      keySetDue(
        { triedMs: this.#triedMs, fetchedMs: this.#fetchedMs },
        suffice,
        clock.monotonicMs(),
      )
    if (due().fetch) {
      this.#triedMs = clock.monotonicMs()
      this.#fetching = this.#renew().finally(() => {
        this.#fetching = undefined
      })
    }
    // Whoever comes while it is fetched waits for the same answer.
    await this.#fetching
    return due().usable ? this.#keys : []
  }

  /** What is held stays when nothing better comes. */
  async #renew(): Promise<void> {
    try {
      this.#keys = await this.#fetch()
      this.#fetchedMs = this.#parts.clock.monotonicMs()
      this.#failure = undefined
    } catch (error) {
      if (!(error instanceof FetchRefused)) throw error
      this.#failure = error.message
    }
  }

  async #fetch(): Promise<KeySet> {
    const { issuer, origins } = this.#record
    const page = await this.#parts.fetch(`${issuer.replace(/\/$/, '')}${DISCOVERY}`, origins)
    const { issuer: named, jwks_uri: url } = (page ?? {}) as Readonly<Record<string, unknown>>
    if (named !== issuer) throw new FetchRefused('its discovery document names another issuer')
    if (typeof url !== 'string') throw new FetchRefused('its discovery document has no jwks_uri')
    const keys = keySetIn(await this.#parts.fetch(url, origins))
    if (keys.length === 0) throw new FetchRefused('its key set has no supported signature key')
    return keys
  }
}

const DISCOVERY = '/.well-known/openid-configuration'
