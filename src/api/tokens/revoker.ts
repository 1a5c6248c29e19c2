/**
 * Takes tokens back before their time: one, those of a session or credential, or all that a principal holds. It is true on this node at once,
 * and on the others when they have followed the record.
 */

import type { Decided, LedgerRows } from '../../actors/iam/ledger.ts'
import { good, type Outcome } from '../../core/iam/outcome.ts'
import { type AccessClaims, subjectOf } from '../../core/iam/token/claims.ts'
import type { TokenChange } from '../../core/iam/token/records.ts'
import { REVOCATION_KEPT_MS } from '../../core/iam/token/revocation.ts'
import type { PrincipalRef } from '../../core/iam/types.ts'
import type { AdminNote } from '../../wire/iam-ledger.ts'
import { tokenRow } from '../../wire/tokens/records.ts'
import type { TokenParts } from './parts.ts'

type Parts = Pick<TokenParts, 'ledger' | 'book' | 'clock'>
type Others = Omit<Decided<undefined>, 'value'>

/** Old revocations that go with a new one: more than one, so that they never pile up. */
const CLEARED = 16

export class Revoker {
  readonly #parts: Parts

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
    others: (found: LedgerRows) => Outcome<Others>,
  ): Promise<Outcome<undefined>> {
    const { book, clock } = this.#parts
    const untilMs = clock.wallMs() + REVOCATION_KEPT_MS
    const cleared = book
      .needlessRevocations(clock.wallMs(), CLEARED)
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
  cut(principal: PrincipalRef, note: AdminNote): Promise<Outcome<undefined>> {
    const change = { of: 'cut', id: subjectOf(principal), now: { untilMs: note.atMs } } as const
    return this.#write([change], [], () => good({ rows: [tokenRow(change)], note }))
  }

  async #write(
    changes: readonly TokenChange[],
    keys: readonly string[],
    decide: (found: LedgerRows) => Outcome<Others>,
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
