/**
 * Revokes single tokens, sessions and credentials, or everything issued to a principal. A
 * revocation applies on this thread at once, and elsewhere after the next poll.
 */

import type { AdminAuditInfo } from '../../../actors/chainfire/system/records.ts'
import { failure, type Outcome, success } from '../../../core/access/outcome.ts'
import { parseSubject, subjectOf } from '../../../core/access/subject.ts'
import type { PrincipalRef } from '../../../core/access/types.ts'
import { type AccessClaims, REVOCATION_RETENTION_MS } from '../../../core/iam/token/claims.ts'
import type { TokenChange } from '../../../core/iam/token/records.ts'
import type {
  Mutation,
  PlanMutation,
  Precondition,
  StoredRows,
} from '../../records/record-store.ts'
import type { TokenDeps } from './deps.ts'
import { encodeTokenChange, findTokenRecord, tokenRecordKey } from './records.ts'
import type { WriteLimits } from './write-limits.ts'

type RevokerDeps = Pick<TokenDeps, 'store' | 'cache' | 'clock'> & { readonly limits: WriteLimits }
type ExtraWrites = Omit<Mutation<undefined>, 'value'>

/** Each new revocation deletes up to this many expired ones, so they cannot accumulate. */
const CLEANUP_BATCH = 16

const TOO_OFTEN = failure(
  'too-often',
  'too many single tokens are being revoked, so this one was not; try again in a second, or end all tokens at once by deleting their key, or with `plasma iam revoke`',
)

/**
 * Returns the `cut` record that revokes everything issued to `id` so far. It advances the
 * revocation epoch to `atMs`, or by 1 if the clock is behind the stored epoch.
 */
export function nextRevokeAll(id: string, atMs: number, found: StoredRows): TokenChange {
  const before = findTokenRecord(found, 'cut', id)
  return { kind: 'cut', id, record: { untilMs: Math.max(atMs, (before?.untilMs ?? 0) + 1) } }
}

export class Revoker {
  readonly #deps: RevokerDeps
  #aging = { sinceMs: Number.NEGATIVE_INFINITY, ids: [] as readonly string[] }
  #aged: readonly string[] = []

  constructor(deps: RevokerDeps) {
    this.#deps = deps
  }

  async revoke({ jti, sub }: AccessClaims): Promise<Outcome<undefined>> {
    if (this.#deps.cache.isRevoked(jti)) return success(undefined)
    if (!this.#deps.limits.admitRevocation(parseSubject(sub) as PrincipalRef)) return TOO_OFTEN
    return this.revokeWith(jti, [], () => success({ rows: [] }))
  }

  /** Revokes `id` in one transaction with the rows that `extra` computes from `keys`. */
  async revokeWith(
    id: string,
    keys: readonly string[],
    extra: (found: StoredRows) => Outcome<ExtraWrites>,
    precondition?: Precondition,
  ): Promise<Outcome<undefined>> {
    const { cache, clock, store } = this.#deps
    const untilMs = clock.wallMs() + REVOCATION_RETENTION_MS
    const cleared = cache
      .expiredRevocations(this.#agedRevocations(), clock.wallMs(), CLEANUP_BATCH)
      .map((old): TokenChange => ({ kind: 'revoked', id: old, record: undefined }))
    const changes: readonly TokenChange[] = [
      ...cleared,
      { kind: 'revoked', id, record: { untilMs } },
    ]
    const rows = changes.map(encodeTokenChange)
    const plan: PlanMutation<undefined> = (found) => {
      const planned = extra(found)
      if (!planned.ok) return planned
      return success({ ...planned.value, rows: [...rows, ...planned.value.rows], value: undefined })
    }
    const changed = await store.change(keys, plan, precondition)
    if (!changed.ok) return changed
    for (const change of changes) cache.apply(change)
    return success(undefined)
  }

  /** Revokes all existing tokens, sessions, API keys and key pairs of a principal. */
  async revokeAll(
    principal: PrincipalRef,
    auditInfo: AdminAuditInfo,
    precondition?: Precondition,
  ): Promise<Outcome<undefined>> {
    const { store, cache } = this.#deps
    const id = subjectOf(principal)
    const plan: PlanMutation<TokenChange> = (found) => {
      const change = nextRevokeAll(id, auditInfo.atMs, found)
      return success({ rows: [encodeTokenChange(change)], auditInfo, value: change })
    }
    const changed = await store.change([tokenRecordKey('cut', id)], plan, precondition)
    if (!changed.ok) return changed
    cache.apply(changed.value.value)
    return success(undefined)
  }

  /**
   * Revocations that this thread has cached for `REVOCATION_RETENTION_MS` of monotonic time. Only
   * these may be deleted: otherwise a wall clock that is briefly ahead would make revoked tokens
   * valid again.
   */
  #agedRevocations(): readonly string[] {
    const { cache, clock } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#aging.sinceMs >= REVOCATION_RETENTION_MS) {
      this.#aged = this.#aging.ids
      this.#aging = { sinceMs: nowMs, ids: cache.revokedIds() }
    }
    return this.#aged
  }
}
