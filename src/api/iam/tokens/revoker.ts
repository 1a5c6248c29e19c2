/**
 * Takes tokens back before their time: one, those of a session or credential, or all that a principal holds. It is true on this node at once,
 * and on the others when they have followed the record.
 */

import type { AdminNote } from '../../../actors/iam/rows.ts'
import { good, type Outcome } from '../../../core/iam/outcome.ts'
import { type AccessClaims, subjectOf } from '../../../core/iam/token/claims.ts'
import type { CutRecord, TokenChange } from '../../../core/iam/token/records.ts'
import { REVOCATION_KEPT_MS } from '../../../core/iam/token/revocation.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import { keyOfToken, tokenChange, tokenRow } from '../formats/tokens/records.ts'
import type { Mutation, StoredRows } from '../state/record-store.ts'
import type { TokenParts } from './parts.ts'

type Parts = Pick<TokenParts, 'ledger' | 'book' | 'clock'>
type Others = Omit<Mutation<undefined>, 'value'>

/** Old revocations that go with a new one: more than one, so that they never pile up. */
const CLEARED = 16

/** The revoke-all of `id` at `atMs`. Its value exceeds the one in `found`, whatever the date. */
export function nextCut(id: string, atMs: number, found: StoredRows): TokenChange {
  const key = keyOfToken('cut', id)
  const before = tokenChange(key, found.get(key)?.value)?.now as CutRecord | undefined
  return { of: 'cut', id, now: { untilMs: Math.max(atMs, (before?.untilMs ?? 0) + 1) } }
}

export class Revoker {
  readonly #parts: Parts
  #aging = { sinceMs: Number.NEGATIVE_INFINITY, ids: [] as readonly string[] }
  #aged: readonly string[] = []

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async revoke({ jti }: AccessClaims): Promise<Outcome<undefined>> {
    if (this.#parts.book.isRevoked(jti)) return good(undefined)
    return this.revokeWith(jti, [], () => good({ rows: [] }))
  }

  /** Together with other rows, which stand on `keys`: all are written, or none. */
  revokeWith(
    id: string,
    keys: readonly string[],
    others: (found: StoredRows) => Outcome<Others>,
  ): Promise<Outcome<undefined>> {
    const { book, clock } = this.#parts
    const untilMs = clock.wallMs() + REVOCATION_KEPT_MS
    const cleared = book
      .needlessRevocations(this.#agedRevocations(), clock.wallMs(), CLEARED)
      .map((old): TokenChange => ({ of: 'revoked', id: old, now: undefined }))
    const changes: readonly TokenChange[] = [...cleared, { of: 'revoked', id, now: { untilMs } }]
    const rows = changes.map(tokenRow)
    return this.#write(changes, keys, (found) => {
      const decided = others(found)
      return decided.ok
        ? good({ ...decided.value, rows: [...rows, ...decided.value.rows] })
        : decided
    })
  }

  /** Everything that the principal was given until now: tokens, sessions, API keys and key pairs. */
  async cut(principal: PrincipalRef, note: AdminNote): Promise<Outcome<undefined>> {
    const { ledger, book } = this.#parts
    const id = subjectOf(principal)
    const changed = await ledger.change([keyOfToken('cut', id)], (found) => {
      const change = nextCut(id, note.atMs, found)
      return good({ rows: [tokenRow(change)], note, value: change })
    })
    if (!changed.ok) return changed
    book.take(changed.value.value)
    return good(undefined)
  }

  /**
   * Revocations that this thread has known for `REVOCATION_KEPT_MS` of monotonic time. Only these may be deleted: going
   * by the date alone, a clock that is briefly ahead would make revoked tokens valid again.
   */
  #agedRevocations(): readonly string[] {
    const { book, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#aging.sinceMs >= REVOCATION_KEPT_MS) {
      this.#aged = this.#aging.ids
      this.#aging = { sinceMs: nowMs, ids: book.revokedIds() }
    }
    return this.#aged
  }

  async #write(
    changes: readonly TokenChange[],
    keys: readonly string[],
    decide: (found: StoredRows) => Outcome<Others>,
  ): Promise<Outcome<undefined>> {
    const { ledger, book } = this.#parts
    const changed = await ledger.change(keys, (found) => {
      const decided = decide(found)
      return decided.ok ? good({ ...decided.value, value: undefined }) : decided
    })
    if (!changed.ok) return changed
    for (const change of changes) book.take(change)
    return good(undefined)
  }
}
