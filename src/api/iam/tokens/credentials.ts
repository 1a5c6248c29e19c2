/** Manages long-lived credentials: API keys and key pairs. Lookups use this thread's cache. */

import type { AdminAuditInfo } from '../../../actors/chainfire/system/records.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { failure, type Outcome, success } from '../../../core/access/outcome.ts'
import { subjectOf } from '../../../core/access/subject.ts'
import type { PrincipalRef } from '../../../core/access/types.ts'
import { ORG_QUOTA_BYTES } from '../../../core/iam/org-usage.ts'
import type { CredentialRecord, TokenChange } from '../../../core/iam/token/records.ts'
import type { PlanMutation, Precondition } from '../../records/record-store.ts'
import type { TokenDeps } from './deps.ts'
import { isSameHash, newApiKey, parseApiKey } from './opaque-tokens.ts'
import { encodeTokenChange, findTokenRecord, tokenRecordKey } from './records.ts'
import type { Revoker } from './revoker.ts'
import type { WriteLimits } from './write-limits.ts'

export interface NewCredential extends Omit<CredentialRecord, 'kind' | 'proof' | 'epoch'> {
  /** Registers a key pair. If undefined, an API key is generated. */
  readonly publicKey: { readonly kid: string; readonly bytes: Bytes } | undefined
}

export interface CreatedCredential {
  readonly id: string
  /** The API key. It cannot be retrieved later. */
  readonly secret: string | undefined
}

export interface CredentialDeps
  extends Pick<TokenDeps, 'store' | 'cache' | 'randomBytes' | 'policy' | 'maxCredentials'> {
  readonly revoker: Revoker
  readonly limits: WriteLimits
}

/**
 * Per principal, because their list is not paginated. A node counts in its cache, which can lack
 * the newest few.
 */
const MAX_CREDENTIALS = 1000

export class Credentials {
  readonly #deps: CredentialDeps
  #replacements = 0

  constructor(deps: CredentialDeps) {
    this.#deps = deps
  }

  async create(
    request: NewCredential,
    auditInfo: AdminAuditInfo,
    precondition?: Precondition,
  ): Promise<Outcome<CreatedCredential>> {
    const { cache, store } = this.#deps
    const { publicKey, ...rest } = request
    if (!this.#deps.limits.admitCredential(rest.principal)) return TOO_OFTEN
    const replaced = this.#oneToReplace(rest.principal)
    const replacedKeys = replaced === undefined ? [] : [tokenRecordKey('credential', replaced)]
    const apiKey = publicKey === undefined ? newApiKey(this.#deps.randomBytes) : undefined
    const id = apiKey?.id ?? (publicKey?.kid as string)
    const proof = apiKey?.hash ?? (publicKey?.bytes as Bytes)
    const kind = apiKey ? 'api-key' : 'key-pair'
    const key = tokenRecordKey('credential', id)
    // A key pair's ID is its thumbprint, so the revocation of its old tokens would also cover its
    // new ones.
    const revocation = tokenRecordKey('revoked', id)
    const plan: PlanMutation<readonly TokenChange[]> = (found) => {
      if (!cache.hasTrustedIssuer(rest.principal)) return NO_ISSUER
      if (found.has(key)) return DUPLICATE_KEY
      if (found.has(revocation)) return DELETED_KEY
      const epoch = cache.epochOf(subjectOf(rest.principal))
      const record: CredentialRecord = { ...rest, epoch, kind, proof }
      const changes: TokenChange[] = [{ kind: 'credential', id, record }]
      // Hundreds of requests can be queued, and all of them would pass a check that was made before
      // their turn.
      if (this.#isFull(rest.principal)) {
        const old =
          replaced === undefined ? undefined : findTokenRecord(found, 'credential', replaced)
        if (replaced === undefined || old === undefined || !this.#isRevoked(old))
          return tooMany(this.#limit)
        changes.push({ kind: 'credential', id: replaced, record: undefined })
      } else if (cache.credentialBytesBeside(rest.principal) >= ORG_QUOTA_BYTES) return ORG_FULL
      return success({ rows: changes.map(encodeTokenChange), value: changes, auditInfo })
    }
    const changed = await store.change([key, revocation, ...replacedKeys], plan, precondition)
    if (!changed.ok) return changed
    for (const change of changed.value.value) this.#deps.cache.apply(change)
    return success({ id, secret: apiKey?.text })
  }

  #isFull(principal: PrincipalRef): boolean {
    return this.#deps.cache.credentialsOf(principal).size >= this.#limit
  }

  get #limit(): number {
    return this.#deps.maxCredentials ?? MAX_CREDENTIALS
  }

  #isRevoked({ principal, epoch }: CredentialRecord): boolean {
    return epoch < this.#deps.cache.epochOf(subjectOf(principal))
  }

  /**
   * A thief may have filled the account before a revoke-all, and its owner then needs a new key. So
   * a new credential takes the place of a revoked one. It never takes that of an expired one,
   * because a clock with a wrong date would then destroy a valid credential.
   */
  #oneToReplace(principal: PrincipalRef): string | undefined {
    if (!this.#isFull(principal)) return undefined
    const revoked = [...this.#deps.cache.credentialsOf(principal)].filter(([, record]) =>
      this.#isRevoked(record),
    )
    // Concurrent requests should not all choose the same one.
    return revoked[this.#replacements++ % revoked.length]?.[0]
  }

  /** A credential ended by a revoke-all is listed as having expired at that time. */
  list(principal: PrincipalRef): readonly (readonly [id: string, record: CredentialRecord])[] {
    const { cache } = this.#deps
    const revokedMs = cache.epochOf(subjectOf(principal))
    return [...cache.credentialsOf(principal)].map(([id, record]) => {
      const { epoch, expiresMs } = record
      const isRevoked = epoch < revokedMs && (expiresMs === 0 || expiresMs > revokedMs)
      return [id, isRevoked ? { ...record, expiresMs: revokedMs } : record]
    })
  }

  /**
   * Also revokes the tokens issued for it. Another principal's credential is reported as not found.
   */
  async remove(
    owner: PrincipalRef,
    id: string,
    auditInfo: AdminAuditInfo,
    precondition?: Precondition,
  ): Promise<Outcome<undefined>> {
    const key = tokenRecordKey('credential', id)
    const changed = await this.#deps.revoker.revokeWith(
      id,
      [key],
      (found) =>
        isOwnedBy(findTokenRecord(found, 'credential', id), owner)
          ? success({ rows: [{ key, value: undefined }], auditInfo })
          : NOT_FOUND,
      precondition,
    )
    if (!changed.ok) return changed
    this.#deps.cache.apply({ kind: 'credential', id, record: undefined })
    return success(undefined)
  }

  /** Returns the record of a valid API key. */
  verifyApiKey(text: string, nowMs: number): CredentialRecord | undefined {
    const parsed = parseApiKey(text)
    if (parsed === undefined) return undefined
    const found = this.#deps.cache.credentials.get(parsed.id)
    const hashMatches = isSameHash(parsed.hash, found?.kind === 'api-key' ? found.proof : undefined)
    return found !== undefined && hashMatches && this.isValid(found, nowMs) ? found : undefined
  }

  keyPair(kid: string, nowMs: number): CredentialRecord | undefined {
    const found = this.#deps.cache.credentials.get(kid)
    return found?.kind === 'key-pair' && this.isValid(found, nowMs) ? found : undefined
  }

  isValid({ principal, epoch, expiresMs }: CredentialRecord, nowMs: number): boolean {
    const { cache, policy } = this.#deps
    const isExpired = expiresMs !== 0 && nowMs >= expiresMs
    return !isExpired && epoch >= cache.epochOf(subjectOf(principal)) && policy.isActive(principal)
  }
}

const isOwnedBy = (record: CredentialRecord | undefined, { kind, id }: PrincipalRef): boolean =>
  record?.principal.kind === kind && record.principal.id === id

const DUPLICATE_KEY = failure(
  'exists',
  'this public key is already registered; generate a new key pair',
)
const DELETED_KEY = failure('exists', 'this public key was deleted; generate a new key pair')
const tooMany = (limit: number) =>
  failure(
    'in-use',
    `the principal has ${limit} credentials, which is the limit; delete unused or expired ones`,
  )
const ORG_FULL = failure(
  'in-use',
  `the credentials of this org have reached their limit of ${ORG_QUOTA_BYTES / 2 ** 20} MiB; delete unused or expired ones`,
)
const TOO_OFTEN = failure(
  'too-often',
  'too many credentials are being created for this tenant; try again in a second',
)
const NO_ISSUER = failure(
  'not-found',
  'must be federated/ISSUER#SUBJECT, with an issuer that is registered',
  'principal',
)
const NOT_FOUND = failure('not-found', 'the credential does not exist')
