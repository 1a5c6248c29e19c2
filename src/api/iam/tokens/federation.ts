/** Authenticates federated principals by the ID tokens of external issuers. */

import type { AdminAuditInfo } from '../../../actors/iam/rows.ts'
import { failure, type Outcome, success } from '../../../core/iam/outcome.ts'
import { federatedPrincipal, planKeySetFetch } from '../../../core/iam/token/federation.ts'
import type { IssuerRecord, TokenChange } from '../../../core/iam/token/records.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import type { TokenFault } from '../../../formats/iam/jwt.ts'
import type { TokenDeps } from './deps.ts'
import { FetchError } from './guarded-fetch.ts'
import {
  type KeySet,
  MAX_ID_TOKEN_LENGTH,
  parseKeySet,
  unverifiedIssuerOf,
  verifyIdToken,
} from './id-token.ts'
import { encodeTokenChange, findTokenRecord, tokenRecordKey } from './records.ts'
import { nextRevokeAll } from './revoker.ts'

type IssuerKeysDeps = Pick<TokenDeps, 'clock' | 'fetch'>

/** Caches one issuer's key set, which it finds through OpenID Connect discovery. */
class IssuerKeys {
  readonly #record: IssuerRecord
  readonly #deps: IssuerKeysDeps
  #keys: KeySet = []
  #lastAttemptMs: number | undefined
  #fetchedMs: number | undefined
  #fetching: Promise<void> | undefined
  #lastError: string | undefined

  constructor(record: IssuerRecord, deps: IssuerKeysDeps) {
    this.#record = record
    this.#deps = deps
  }

  /** Why the last fetch failed; undefined if it succeeded. */
  get lastError(): string | undefined {
    return this.#lastError
  }

  /** The keys that may be used now. `areSufficient` is false after they failed to verify a token. */
  async current(areSufficient: boolean): Promise<KeySet> {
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
    const { issuer, origins } = this.#record
    const discovery = await this.#deps.fetch(`${issuer.replace(/\/$/, '')}${DISCOVERY}`, origins)
    const { issuer: declared, jwks_uri: url } = (discovery ?? {}) as Readonly<
      Record<string, unknown>
    >
    if (declared !== issuer) throw new FetchError('its discovery document names another issuer')
    if (typeof url !== 'string') throw new FetchError('its discovery document has no jwks_uri')
    const keys = parseKeySet(await this.#deps.fetch(url, origins))
    if (keys.length === 0) throw new FetchError('its key set has no supported signature key')
    return keys
  }
}

const DISCOVERY = '/.well-known/openid-configuration'

type FederationDeps = Pick<TokenDeps, 'cache' | 'catchUp' | 'clock' | 'fetch'>

export class Federation {
  readonly #deps: FederationDeps
  /** Keyed by record, so that updating an issuer discards its cached keys. */
  readonly #keys = new WeakMap<IssuerRecord, IssuerKeys>()

  constructor(deps: FederationDeps) {
    this.#deps = deps
  }

  /** Verifies an ID token and maps its subject to a principal. */
  async authenticate(text: string): Promise<Outcome<PrincipalRef>> {
    const { cache, catchUp, clock } = this.#deps
    // A token that was read from a file often ends with a newline.
    const token = text.trim()
    const issuer = unverifiedIssuerOf(token)
    if (issuer === undefined) return failure('denied', `the token ${FAULTS.malformed}`)
    // The issuer may have just been registered on another node.
    if (cache.findIssuer(issuer) === undefined) await catchUp()
    const found = cache.findIssuer(issuer)
    if (found === undefined) return UNKNOWN_ISSUER
    const [id, record] = found
    const keys = this.#keysOf(record)
    const expected = { audience: record.audience, nowMs: clock.wallMs() }
    const cached = await keys.current(true)
    let result = await verifyIdToken(token, cached, expected)
    // A new key can also appear under the old ID, or under none.
    if (!result.ok && (result.fault === 'unknown-key' || result.fault === 'forged')) {
      const latest = await keys.current(false)
      if (latest !== cached) result = await verifyIdToken(token, latest, expected)
    }
    if (result.ok) return federatedPrincipal(id, record, result.claims)
    const { lastError } = keys
    const cause =
      result.fault === 'unknown-key' && lastError !== undefined
        ? `; fetching its keys failed: ${lastError}`
        : ''
    return failure('denied', `the token of ${record.issuer} ${FAULTS[result.fault]}${cause}`)
  }

  #keysOf(record: IssuerRecord): IssuerKeys {
    let keys = this.#keys.get(record)
    if (keys === undefined) {
      keys = new IssuerKeys(record, this.#deps)
      this.#keys.set(record, keys)
    }
    return keys
  }
}

const FAULTS: Readonly<Record<TokenFault, string>> = {
  malformed: `is not a signed JWT with an issuer, or is longer than ${MAX_ID_TOKEN_LENGTH} characters`,
  'unknown-key': 'is signed with an unknown key',
  forged: 'has an invalid signature, or one by an algorithm that its key does not allow',
  expired: 'has expired',
  'invalid-claims': 'is for another audience, is not valid yet, or is not an ID token',
}

const UNKNOWN_ISSUER = failure(
  'denied',
  "the token's issuer is not registered; its URL must equal the iss claim exactly, including any trailing slash",
)

type IssuersDeps = Pick<TokenDeps, 'store' | 'cache'>
type IssuerChange = Extract<TokenChange, { readonly kind: 'issuer' }>

/** Manages the trusted external issuers. */
export class Issuers {
  readonly #deps: IssuersDeps

  constructor(deps: IssuersDeps) {
    this.#deps = deps
  }

  get all(): readonly (readonly [id: string, record: IssuerRecord])[] {
    return [...this.#deps.cache.issuers]
  }

  put(id: string, record: IssuerRecord, auditInfo: AdminAuditInfo): Promise<Outcome<undefined>> {
    const existing = this.#deps.cache.findIssuer(record.issuer)
    if (existing !== undefined && existing[0] !== id) {
      return Promise.resolve(failure('exists', `is already registered as ${existing[0]}`, 'issuer'))
    }
    return this.#write({ kind: 'issuer', id, record }, auditInfo)
  }

  /** Also invalidates the tokens of all its federated principals. */
  remove(id: string, auditInfo: AdminAuditInfo): Promise<Outcome<undefined>> {
    return this.#write({ kind: 'issuer', id, record: undefined }, auditInfo)
  }

  async #write(change: IssuerChange, auditInfo: AdminAuditInfo): Promise<Outcome<undefined>> {
    const { id, record } = change
    const key = tokenRecordKey('issuer', id)
    const subjects = `federated/${id}#`
    const keys = [key, tokenRecordKey('cut', subjects)]
    const changed = await this.#deps.store.change(keys, (found) => {
      const before = findTokenRecord(found, 'issuer', id)
      if (record === undefined && before === undefined)
        return failure('not-found', `issuer ${id} does not exist`, 'id')
      const changes: TokenChange[] = [change]
      // The same subjects may now identify other users, so tokens from earlier logins are revoked.
      if (
        before &&
        (before.issuer !== record?.issuer || before.subjectClaim !== record.subjectClaim)
      ) {
        changes.push(nextRevokeAll(subjects, auditInfo.atMs, found))
      }
      return success({ rows: changes.map(encodeTokenChange), value: changes, auditInfo })
    })
    if (!changed.ok) return changed
    for (const each of changed.value.value) this.#deps.cache.apply(each)
    return success(undefined)
  }
}
