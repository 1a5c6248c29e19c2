/**
 * What principals prove themselves with for long: API keys, of which a hash is kept, and key pairs, of which the public
 * half is. Each is looked up on this node, where the records are followed.
 */

import type { AdminNote } from '../../../actors/iam/rows.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import { subjectOf } from '../../../core/iam/token/claims.ts'
import type { CredentialRecord } from '../../../core/iam/token/records.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import { apiKeyParts, isSameHash, newApiKey } from '../formats/tokens/api-key.ts'
import { keyOfToken, tokenChange, tokenRow } from '../formats/tokens/records.ts'
import type { StoredRows } from '../state/record-store.ts'
import type { TokenParts } from './parts.ts'
import type { Revoker } from './revoker.ts'

export interface NewCredential extends Omit<CredentialRecord, 'kind' | 'proof' | 'cut'> {
  /** Of a key pair, whose private half its owner keeps; an API key is made without. */
  readonly publicKey: { readonly kid: string; readonly bytes: Bytes } | undefined
}

export interface Created {
  readonly id: string
  /** The API key, which nobody will see again. */
  readonly secret: string | undefined
}

export interface CredentialParts extends Pick<TokenParts, 'ledger' | 'book' | 'draw' | 'policy'> {
  readonly revoker: Revoker
}

export class Credentials {
  readonly #parts: CredentialParts

  constructor(parts: CredentialParts) {
    this.#parts = parts
  }

  async create(wanted: NewCredential, note: AdminNote): Promise<Outcome<Created>> {
    const { publicKey, ...rest } = wanted
    const made = publicKey === undefined ? newApiKey(this.#parts.draw) : undefined
    const id = made?.id ?? (publicKey?.kid as string)
    const proof = made?.hash ?? (publicKey?.bytes as Bytes)
    const cut = this.#parts.book.voidUntil(subjectOf(rest.principal))
    const now: CredentialRecord = { ...rest, cut, kind: made ? 'api-key' : 'key-pair', proof }
    const key = keyOfToken('credential', id)
    const changed = await this.#parts.ledger.change([key], (found) =>
      found.has(key)
        ? TWICE
        : good({ rows: [tokenRow({ of: 'credential', id, now })], value: undefined, note }),
    )
    if (!changed.ok) return changed
    this.#parts.book.take({ of: 'credential', id, now })
    return good({ id, secret: made?.text })
  }

  /** One that ended with all that its principal had is told as over since then. */
  of(principal: PrincipalRef): readonly (readonly [id: string, record: CredentialRecord])[] {
    const { book } = this.#parts
    const voidMs = book.voidUntil(subjectOf(principal))
    return [...book.credentials]
      .filter(([, record]) => isOf(record, principal))
      .map(([id, record]) => {
        const { cut, expiresMs } = record
        const isCut = cut < voidMs && (expiresMs === 0 || expiresMs > voidMs)
        return [id, isCut ? { ...record, expiresMs: voidMs } : record]
      })
  }

  /** Tokens that were issued for it end with it. Another's is as good as none. */
  async remove(owner: PrincipalRef, id: string, note: AdminNote): Promise<Outcome<undefined>> {
    const key = keyOfToken('credential', id)
    const changed = await this.#parts.revoker.revokeWith(id, [key], (found) =>
      isOf(recordIn(found, key), owner) ? good({ rows: [{ key, value: undefined }], note }) : NONE,
    )
    if (!changed.ok) return changed
    this.#parts.book.take({ of: 'credential', id, now: undefined })
    return good(undefined)
  }

  /** Whose API key it is. */
  ownerOf(text: string, nowMs: number): CredentialRecord | undefined {
    const given = apiKeyParts(text)
    if (given === undefined) return undefined
    const found = this.#parts.book.credentials.get(given.id)
    const isRight = isSameHash(given.hash, found?.kind === 'api-key' ? found.proof : undefined)
    return found !== undefined && isRight && this.isGood(found, nowMs) ? found : undefined
  }

  /** The key pair of this name. */
  keyPair(kid: string, nowMs: number): CredentialRecord | undefined {
    const found = this.#parts.book.credentials.get(kid)
    return found?.kind === 'key-pair' && this.isGood(found, nowMs) ? found : undefined
  }

  isGood({ principal, cut, expiresMs }: CredentialRecord, nowMs: number): boolean {
    const { book, policy } = this.#parts
    const isOver = expiresMs !== 0 && nowMs >= expiresMs
    return !isOver && cut >= book.voidUntil(subjectOf(principal)) && policy.isActive(principal)
  }
}

function recordIn(found: StoredRows, key: string): CredentialRecord | undefined {
  const row = found.get(key)
  return row && (tokenChange(key, row.value)?.now as CredentialRecord)
}

const isOf = (record: CredentialRecord | undefined, { kind, id }: PrincipalRef): boolean =>
  record?.principal.kind === kind && record.principal.id === id

const TWICE = bad('exists', 'this key is registered already: make a new pair')
const NONE = bad('not-found', 'there is no such credential')
