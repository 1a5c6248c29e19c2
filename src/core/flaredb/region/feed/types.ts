/** What a listener asks a region for, and is told. Plain data; docs/flare.md says what it promises. */

import type { Bytes } from '../../../../base/bytes.ts'
import type { FoundRow, Lock, Timestamp } from '../types.ts'

/** A put or delete that was committed. */
export interface Change {
  readonly key: Bytes
  readonly action: 'put' | 'delete'
  /** Empty for a delete, and where only keys were asked for. */
  readonly value: Bytes
  readonly version: Timestamp
  /** By the clock of the oracle; 0: never. No change tells of that moment. */
  readonly expiryMs: number
  /** What a read right before it would have shown, where that was asked for. */
  readonly previous: FoundRow | undefined
}

/** What a page left over: from this key's versions above `at` on, towards the first key. */
export interface ChangesRest {
  readonly since: Timestamp
  readonly until: Timestamp
  readonly key: Bytes
  readonly at: Timestamp
}

export interface ChangesWish {
  readonly from: Bytes
  /** Empty: to the region's end. */
  readonly to: Bytes
  /** All changes at or below are known. */
  readonly since: Timestamp
  /** Of the oracle: so far at least the region shall look. Undefined: as far as it is committed. */
  readonly at: Timestamp | undefined
  /** Starts of living transactions that `check-txn` with `at` as reader has made to commit above it. */
  readonly passing: readonly Timestamp[]
  readonly keysOnly: boolean
  readonly previous: boolean
  /** Of a page before; then `since` and `at` are its. */
  readonly rest: ChangesRest | undefined
}

export interface ChangesTold {
  /** Each key's in the order of their commits. */
  readonly changes: readonly Change[]
  /** Nothing at or below comes any more, once `rest` is told too. May lie below `since`. */
  readonly resolved: Timestamp
  readonly rest: ChangesRest | undefined
  /** What keeps it from being higher: some of it. */
  readonly locks: readonly Lock[]
}
