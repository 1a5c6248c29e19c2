/**
 * One thread's cache of the key ring, credentials, issuers and revocations. During a full reload
 * the old copy stays in use, so a revoked token never becomes valid in between.
 */

import { subjectOf } from '../../access/subject.ts'
import type { PrincipalRef } from '../../access/types.ts'
import { OrgUsage } from '../org-usage.ts'
import type { Revocations } from './claims.ts'
import type { CredentialRecord, IssuerRecord, KeyringRecord, TokenChange } from './records.ts'

class Tables {
  keyring: KeyringRecord | undefined
  readonly credentials = new Map<string, CredentialRecord>()
  /** The same records, by the subject of their principal and then by ID. */
  readonly credentialsByOwner = new Map<string, Map<string, CredentialRecord>>()
  readonly credentialUsage = new OrgUsage()
  readonly issuers = new Map<string, IssuerRecord>()
  /** The time until which each revocation is retained. */
  readonly revoked = new Map<string, number>()
  readonly epochs = new Map<string, number>()

  apply(change: TokenChange): void {
    const { id } = change
    switch (change.kind) {
      case 'keyring':
        this.keyring = change.record
        return
      case 'credential':
        this.#putCredential(id, change.record)
        return
      case 'issuer':
        put(this.issuers, id, change.record)
        return
      case 'revoked':
        put(this.revoked, id, change.record?.untilMs)
        return
      case 'cut':
        put(this.epochs, id, change.record?.untilMs)
    }
  }

  #putCredential(id: string, record: CredentialRecord | undefined): void {
    const old = this.credentials.get(id)
    const keepsOwner = old && record && subjectOf(old.principal) === subjectOf(record.principal)
    if (old !== undefined && !keepsOwner) this.#putOwned(old.principal, id, undefined)
    if (record !== undefined) this.#putOwned(record.principal, id, record)
    put(this.credentials, id, record)
  }

  #putOwned(owner: PrincipalRef, id: string, record: CredentialRecord | undefined): void {
    const subject = subjectOf(owner)
    const owned = this.credentialsByOwner.get(subject) ?? new Map<string, CredentialRecord>()
    this.credentialUsage.update(orgIdOf(owner), countedOf(owned.get(id)), countedOf(record))
    put(owned, id, record)
    put(this.credentialsByOwner, subject, owned.size > 0 ? owned : undefined)
  }
}

export class TokenCache implements Revocations {
  #current = new Tables()
  #loading: Tables | undefined

  apply(change: TokenChange): void {
    this.#current.apply(change)
    this.#loading?.apply(change)
  }

  startReload(): void {
    this.#loading = new Tables()
  }

  finishReload(): void {
    this.#current = this.#loading ?? this.#current
    this.#loading = undefined
  }

  /** Undefined until the first token is issued. */
  get keyring(): KeyringRecord | undefined {
    return this.#current.keyring
  }

  get credentials(): ReadonlyMap<string, CredentialRecord> {
    return this.#current.credentials
  }

  credentialsOf(owner: PrincipalRef): ReadonlyMap<string, CredentialRecord> {
    return this.#current.credentialsByOwner.get(subjectOf(owner)) ?? new Map()
  }

  /** The size of all credentials in the owner's org, or 0 if the owner belongs to no org. */
  credentialBytesBeside(owner: PrincipalRef): number {
    return this.#current.credentialUsage.bytesOf(orgIdOf(owner))
  }

  get issuers(): ReadonlyMap<string, IssuerRecord> {
    return this.#current.issuers
  }

  isRevoked(id: string): boolean {
    return this.#current.revoked.has(id)
  }

  epochOf(subject: string): number {
    const { epochs } = this.#current
    // A record for `federated/corp#` covers every subject of that issuer.
    const issuer = subject.startsWith('federated/')
      ? epochs.get(subject.slice(0, subject.indexOf('#') + 1))
      : 0
    // Unlike a maximum, the sum grows when either epoch does, even if the other one is later.
    return (epochs.get(subject) ?? 0) + (issuer ?? 0)
  }

  revokedIds(): readonly string[] {
    return [...this.#current.revoked.keys()]
  }

  /** Up to `limit` of the `candidates` whose retention has ended. */
  expiredRevocations(
    candidates: readonly string[],
    nowMs: number,
    limit: number,
  ): readonly string[] {
    const expired: string[] = []
    for (const id of candidates) {
      if (expired.length === limit) break
      const untilMs = this.#current.revoked.get(id)
      if (untilMs === undefined) continue
      if (untilMs <= nowMs) expired.push(id)
    }
    return expired
  }

  /** False for a federated principal whose issuer is no longer registered. */
  hasTrustedIssuer({ kind, id }: PrincipalRef): boolean {
    return kind !== 'federated' || this.issuers.has(id.slice(0, Math.max(0, id.indexOf('#'))))
  }

  /** Finds an issuer by its `iss` claim. */
  findIssuer(issuer: string): readonly [id: string, record: IssuerRecord] | undefined {
    for (const entry of this.issuers) if (entry[1].issuer === issuer) return entry
    return undefined
  }
}

/** The subject of a federated principal may have slashes, but they name no org. */
const orgIdOf = ({ kind, id }: PrincipalRef): string => (kind === 'federated' ? '' : id)

/** Leaves out the proof, which is small, but would count ten times its size as JSON. */
const countedOf = (record: CredentialRecord | undefined) =>
  record && { ...record, proof: undefined }

function put<T>(map: Map<string, T>, id: string, value: T | undefined): void {
  if (value === undefined) map.delete(id)
  else map.set(id, value)
}
