/**
 * The rows, requests and replica state of eventual namespaces, as plain data. See "Eventual
 * namespaces" in docs/internals/flaredb.md.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { peerIdSchema as peer } from '../../../base/ids.ts'
import {
  bool,
  bytes,
  count,
  type Infer,
  id,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  union,
  type WithOptional,
} from '../../../base/schema.ts'
import {
  key,
  MAX_PEERS,
  MAX_ROWS,
  mode,
  type Namespace,
  type QueryResult,
  size,
  value,
} from '../region/types.ts'

/**
 * A hybrid logical clock timestamp, ordered by all three fields. The first two form the row's
 * version.
 */
export interface HybridTimestamp extends Infer<typeof hybridTimestamp> {}
const hybridTimestamp = struct({
  /** Unix time in milliseconds; 48 bits. */
  ms: count,
  /** 16 bits. */
  counter: count,
  /** The 48-bit ID of the store that accepted the write. */
  writer: count,
})

/** The latest version of one key. */
export interface EventualRow {
  readonly key: Bytes
  readonly timestamp: HybridTimestamp
  readonly kind: 'put' | 'tombstone'
  /** The Unix time from which the row counts as deleted; 0 if it never expires. */
  readonly expiryMs: number
  /** Empty for a tombstone. */
  readonly value: Bytes
}

/** A region's replication mode. It is part of the Raft-replicated state. */
export interface RegionMode extends Infer<typeof regionMode> {}
export const regionMode = struct({
  mode,
  /** Increases with each mode change of the namespace. */
  epoch: count,
  /** A mode change is in progress, and writes are rejected. */
  sealed: bool,
})

export type EventualOp = WithOptional<Infer<typeof opFields>, 'expiryMs'>
const opFields = struct({
  key,
  action: oneOf('put', 'delete'),
  /** Empty for a delete. */
  value,
  /** A put expires this long after its timestamp; 0 if it never does. */
  ttlMs: count,
  /** A Unix time in milliseconds, as an alternative to `ttlMs`. */
  expiryMs: optional(count),
})
export const eventualOp: Schema<EventualOp> = opFields

export type EventualQuery = Infer<typeof eventualQuery>
export const eventualQuery = union('op', {
  get: struct({ keys: list(key, MAX_ROWS) }),
  scan: struct({
    from: key,
    /** If empty, the scan continues to the end of the region. */
    to: key,
    /** The maximum number of rows, at least 1. A page may be shorter. */
    limit: count,
    reverse: bool,
    keysOnly: bool,
  }),
  /** Counts and hashes this replica's live rows. */
  checksum: struct({ from: key, to: key }),
})

/** The same replies as those of a strong region. */
export type EventualResult = Extract<
  QueryResult,
  { readonly op: 'get' } | { readonly op: 'scan' } | { readonly op: 'checksum' }
>

/** Identifies a row's version and content in anti-entropy. */
export interface RowDigest extends Infer<typeof rowDigest> {}
export const rowDigest = struct({
  key,
  timestamp: hybridTimestamp,
  /** The checksum of its stored record. */
  checksum: count,
})

/** A key or its immediate successor. */
export const bound = bytes(16 * 1024 + 1)

/** The number and hash of the rows in a key range. An empty bound is open. */
export interface RangeHash extends Infer<typeof rangeHash> {}
export const rangeHash = struct({ from: bound, to: bound, rows: count, hash: id })

/** The state that replicas exchange at the start and end of an anti-entropy session. */
export interface ReplicaSummary extends Infer<typeof summary> {}
export const summary = struct({
  /** The actor's generation, and the number of rows written in it. */
  generation: count,
  writes: count,
  /** The physical time of its hybrid logical clock. */
  clockMs: count,
  /** See `EventualState`. */
  synced: bool,
  /** Its purge horizon: all replicas have received the tombstones below it. */
  horizonMs: count,
  mode: regionMode,
})

/** How far another replica may lag behind this one. */
export interface PeerLag extends Infer<typeof peerLag> {}
const peerLag = struct({
  peer,
  /** The age of the oldest row that it may lack; 0 if there is none. */
  lagMs: count,
  synced: bool,
})

export interface EventualStatus extends Infer<typeof eventualStatus> {}
export const eventualStatus = struct({
  mode: regionMode,
  synced: bool,
  /** The maximum over `peers`. */
  lagMs: count,
  peers: list(peerLag, MAX_PEERS),
})

/** The persisted state of one replica of an eventual region. */
export interface EventualState extends Infer<typeof eventualState> {}
export const eventualState = struct({
  /** An upper bound on the timestamps of all local rows. */
  boundMs: count,
  /** It has received all rows of a synced replica, and so may serve clients. */
  synced: bool,
  /**
   * Approximately when its last completed anti-entropy session began, or else its creation time.
   */
  repairedAtMs: count,
  /** The earliest deletion or expiry time of any local row; 0 if there is none. */
  oldestDeletionMs: count,
  /** The estimated size of the local rows. */
  size,
})

/** The state of an empty replica that joins an existing region. */
export const UNSYNCED_STATE: EventualState = {
  boundMs: 0,
  synced: false,
  repairedAtMs: 0,
  oldestDeletionMs: 0,
  size: { rows: 0, bytes: 0 },
}

/** The state of one of a namespace's first replicas. */
export const bootstrapState = (nowMs: number): EventualState => ({
  ...UNSYNCED_STATE,
  synced: true,
  repairedAtMs: Math.floor(nowMs),
})

/** The default mode of a region. */
export const STRONG: RegionMode = { mode: 'strong', epoch: 1, sealed: false }

/** The mode of a new region in this namespace. */
export const modeOf = ({ mode, modeEpoch }: Namespace): RegionMode => ({
  mode,
  epoch: modeEpoch,
  sealed: false,
})
