/**
 * All that is followed about tokens, on one thread: looked up for each call, changed as the records change. When all records
 * come anew, those of before count until the last has come: what was taken back is never good again in between.
 */

import type { PrincipalRef } from '../types.ts'
import type { CredentialRecord, IssuerRecord, KeyringRecord, TokenChange } from './records.ts'
import type { Revocations } from './revocation.ts'

class Shelf {
  keyring: KeyringRecord | undefined
  readonly credentials = new Map<string, CredentialRecord>()
  readonly issuers = new Map<string, IssuerRecord>()
  /** Until when each would have lived. */
  readonly revoked = new Map<string, number>()
  readonly cuts = new Map<string, number>()

  take(change: TokenChange): void {
    const { id } = change
    switch (change.of) {
      case 'keyring':
        this.keyring = change.now
        return
      case 'credential':
        put(this.credentials, id, change.now)
        return
      case 'issuer':
        put(this.issuers, id, change.now)
        return
      case 'revoked':
        put(this.revoked, id, change.now?.untilMs)
        return
      case 'cut':
        put(this.cuts, id, change.now?.untilMs)
    }
  }
}

export class TokenBook implements Revocations {
  #now = new Shelf()
  #coming: Shelf | undefined

  take(change: TokenChange): void {
    this.#now.take(change)
    this.#coming?.take(change)
  }

  /** All records will come again. */
  renew(): void {
    this.#coming = new Shelf()
  }

  /** They have come. */
  renewed(): void {
    this.#now = this.#coming ?? this.#now
    this.#coming = undefined
  }

  /** Undefined: no token was ever issued. */
  get keyring(): KeyringRecord | undefined {
    return this.#now.keyring
  }

  get credentials(): ReadonlyMap<string, CredentialRecord> {
    return this.#now.credentials
  }

  get issuers(): ReadonlyMap<string, IssuerRecord> {
    return this.#now.issuers
  }

  isRevoked(id: string): boolean {
    return this.#now.revoked.has(id)
  }

  voidUntil(subject: string): number {
    const { cuts } = this.#now
    // A record for `federated/corp#` covers every subject of that issuer.
    const issuer = subject.startsWith('federated/')
      ? cuts.get(subject.slice(0, subject.indexOf('#') + 1))
      : 0
    // A sum grows with either record, whichever has the later date.
    return (cuts.get(subject) ?? 0) + (issuer ?? 0)
  }

  revokedIds(): readonly string[] {
    return [...this.#now.revoked.keys()]
  }

  /** Revocations, at most so many, of what is over by itself: their records can go. */
  needlessRevocations(among: readonly string[], nowMs: number, most: number): readonly string[] {
    const needless: string[] = []
    for (const id of among) {
      if (needless.length === most) break
      const untilMs = this.#now.revoked.get(id)
      if (untilMs === undefined) continue
      if (untilMs <= nowMs) needless.push(id)
    }
    return needless
  }

  /** Federated principals have no record here: they are somebody as long as their issuer is believed. */
  vouchesFor({ kind, id }: PrincipalRef): boolean {
    return kind !== 'federated' || this.issuers.has(id.slice(0, Math.max(0, id.indexOf('#'))))
  }

  /** By what its tokens say, with the name that it has here. */
  issuerOf(issuer: string): readonly [id: string, record: IssuerRecord] | undefined {
    for (const entry of this.issuers) if (entry[1].issuer === issuer) return entry
    return undefined
  }
}

function put<T>(map: Map<string, T>, id: string, now: T | undefined): void {
  if (now === undefined) map.delete(id)
  else map.set(id, now)
}
