import type { Bytes } from '../../../../base/bytes.ts'
import type { FoundRow, Lock, Timestamp } from '../types.ts'

/** A committed put or delete, as delivered by a change feed. */
export interface Change {
  readonly key: Bytes
  readonly action: 'put' | 'delete'
  /** Empty for a delete, or with `keysOnly`. */
  readonly value: Bytes
  readonly version: Timestamp
  /** Unix milliseconds on the oracle's clock, or 0 for never. Expiry itself produces no change. */
  readonly expiryMs: number
  /** The value just before the change, if requested. */
  readonly previous: FoundRow | undefined
}

/**
 * Where a partial page of changes continues: with this key's versions above `at`, then towards
 * lower keys.
 */
export interface ChangesCursor {
  readonly since: Timestamp
  readonly until: Timestamp
  readonly key: Bytes
  readonly at: Timestamp
}

export interface ChangesRequest {
  readonly from: Bytes
  /** Empty means the end of the region. */
  readonly to: Bytes
  /** The subscriber has all changes at or below this. */
  readonly since: Timestamp
  /**
   * An oracle timestamp that the region should try to resolve. By default it resolves up to its
   * latest commit.
   */
  readonly at: Timestamp | undefined
  /** Start timestamps of live transactions that `check-txn` has pushed above `at`. */
  readonly bypassTxns: readonly Timestamp[]
  readonly keysOnly: boolean
  readonly previous: boolean
  /** Continues a partial page, whose timestamps then apply. */
  readonly cursor: ChangesCursor | undefined
}

export interface ChangesPage {
  /** Each key's changes are in commit order. */
  readonly changes: readonly Change[]
  /**
   * The resolved ts: once the cursor is exhausted, no more changes arrive at or below it. May be
   * below `since`.
   */
  readonly resolved: Timestamp
  readonly cursor: ChangesCursor | undefined
  /** Some of the locks that hold back the resolved ts. */
  readonly locks: readonly Lock[]
}
