/** The outside issuers that the cluster believes, as administrators name them. */

import type { AdminNote } from '../../../actors/iam/rows.ts'
import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import type { IssuerRecord, TokenChange } from '../../../core/iam/token/records.ts'
import { keyOfToken, tokenChange, tokenRow } from '../formats/tokens/records.ts'
import type { TokenParts } from './parts.ts'
import { nextCut } from './revoker.ts'

type Parts = Pick<TokenParts, 'ledger' | 'book'>
type IssuerChange = Extract<TokenChange, { readonly of: 'issuer' }>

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

  async #write(change: IssuerChange, note: AdminNote): Promise<Outcome<undefined>> {
    const { id, now } = change
    const key = keyOfToken('issuer', id)
    const subjects = `federated/${id}#`
    const keys = [key, keyOfToken('cut', subjects)]
    const changed = await this.#parts.ledger.change(keys, (found) => {
      const before = tokenChange(key, found.get(key)?.value)?.now as IssuerRecord | undefined
      if (now === undefined && before === undefined)
        return bad('not-found', `there is no issuer ${id}`, 'id')
      const changes: TokenChange[] = [change]
      // The same subjects may now be other people, so earlier logins must not act as them.
      if (before && (before.issuer !== now?.issuer || before.subjectClaim !== now.subjectClaim)) {
        changes.push(nextCut(subjects, note.atMs, found))
      }
      return good({ rows: changes.map(tokenRow), value: changes, note })
    })
    if (!changed.ok) return changed
    for (const each of changed.value.value) this.#parts.book.take(each)
    return good(undefined)
  }
}
