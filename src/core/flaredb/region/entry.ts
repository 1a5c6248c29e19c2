/**
 * The entries of a region's Raft log. The leader evaluates a command once and replicates the
 * resulting writes, so applying an entry only checks its epoch.
 */

import { count, type Infer, list, oneOf, struct, union } from '../../../base/schema.ts'
import type { RegionWrite } from './rows.ts'
import type { Size } from './types.ts'
import {
  descriptor,
  epoch,
  type IdempotencyKey,
  key,
  MAX_SPLIT_PARTS,
  mode,
  regionPeer,
  size,
  splitIds,
  type Timestamp,
  timestampSchema,
} from './types.ts'
import type { Watermarks } from './watermarks.ts'

export type RegionEntry = DataEntry | Infer<typeof adminEntry>

/** The writes of one command. Checks `version`. */
export interface DataEntry {
  readonly type: 'data'
  readonly version: number
  readonly writes: readonly RegionWrite[]
  /** The size of the versions that the entry drops. */
  readonly freed: Size
  /** The size of stored versions that the region's size has not counted so far. */
  readonly found?: Size | undefined
  readonly sessionResults: readonly SessionResult[]
  /** If set, raises the region's safe point. */
  readonly safePoint: Timestamp | undefined
  /** If set, replaces the region's. */
  readonly watermarks?: Watermarks | undefined
}

/** The result of a successful idempotent write. Failed writes need no record. */
export interface SessionResult {
  readonly idempotencyKey: IdempotencyKey
  readonly version: Timestamp
}

export const adminEntry = union('type', {
  /**
   * Splits a region at n keys into n + 1 regions. The last keeps the id, and `children` identifies
   * the others. Checks both epoch numbers.
   */
  split: struct({
    epoch,
    /** 0 if the region initiated the split itself. */
    driverEpoch: count,
    keys: list(key, MAX_SPLIT_PARTS),
    children: list(splitIds, MAX_SPLIT_PARTS),
    /** The estimated size of each child. */
    sizes: list(size, MAX_SPLIT_PARTS),
  }),
  /**
   * Records the store of a peer that is about to be added to the configuration. Checks `confVer`.
   */
  announce: struct({ epoch, driverEpoch: count, peer: regionPeer }),
  /** Records a placement driver's epoch, for operator steps that have no entry of their own. */
  driver: struct({ driverEpoch: count }),
  /** Makes each replica hash its rows as of this entry. Checks `version`. */
  digest: struct({ version: count, ts: timestampSchema }),
  'prepare-merge': struct({ epoch, driverEpoch: count, target: descriptor }),
  /** `source` is the source's descriptor after it was sealed. */
  'commit-merge': struct({ epoch, driverEpoch: count, source: descriptor }),
  'refuse-merge': struct({ epoch, driverEpoch: count }),
  'rollback-merge': struct({ epoch, driverEpoch: count }),
  /** A step of a mode change. Checks `version` and the mode epoch. */
  mode: struct({
    version: count,
    /** 0 for the steps that the region proposes itself during the conversion. */
    driverEpoch: count,
    step: oneOf('seal', 'unseal', 'convert', 'switch'),
    /** The target mode, or the current one for `unseal`. */
    mode,
    modeEpoch: count,
    /** For `convert`: the commit timestamp of rows that are converted to versions. */
    ts: timestampSchema,
    /** For `switch`: the size of the converted rows. */
    size,
  }),
})

type EntryOf<Type> = Extract<RegionEntry, { readonly type: Type }>
export type SplitEntry = EntryOf<'split'>
export type ModeEntry = EntryOf<'mode'>
export type CommitMergeEntry = EntryOf<'commit-merge'>
/**
 * The steps of a merge. Prepare and rollback are in the source's log, commit and refuse in the
 * target's. Each checks both epoch numbers.
 */
export type MergeEntry = EntryOf<`${string}-merge`>
