/** The outside issuers that the cluster believes, as administrators name them. */

import { bad, good, type Outcome } from '../../core/iam/outcome.ts'
import type { IssuerRecord, TokenChange } from '../../core/iam/token/records.ts'
import type { AdminNote } from '../../wire/iam-ledger.ts'
import { keyOfToken, tokenRow } from '../../wire/tokens/records.ts'
import type { TokenParts } from './parts.ts'

type Parts = Pick<TokenParts, 'ledger' | 'book'>

export class Issuers {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get all(): readonly (readonly [id: string, record: IssuerRecord])[] {
    return [...this.#parts.book.issuers]
  }

  put(id: string, now: IssuerRecord, note: AdminNote): Promise<Outcome<undefined>> {
    const twin = this.#parts.book.issuerOf(now.issuer)
    if (twin !== undefined && twin[0] !== id) {
      return Promise.resolve(bad('exists', `it is known as ${twin[0]} already`, 'issuer'))
    }
    return this.#write({ of: 'issuer', id, now }, note)
  }

  /** All whom it vouched for are nobody from then on, whatever tokens they have. */
  remove(id: string, note: AdminNote): Promise<Outcome<undefined>> {
    return this.#write({ of: 'issuer', id, now: undefined }, note)
  }

  async #write(change: TokenChange, note: AdminNote): Promise<Outcome<undefined>> {
    const key = keyOfToken(change.of, change.id)
    const changed = await this.#parts.ledger.change([key], (found) =>
      change.now === undefined && !found.has(key)
        ? bad('not-found', `there is no issuer ${change.id}`, 'id')
        : good({ rows: [tokenRow(change)], value: undefined, note }),
    )
    if (!changed.ok) return changed
    this.#parts.book.take(change)
    return good(undefined)
  }
}
