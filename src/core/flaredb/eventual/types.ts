/**
 * The vocabulary of eventual namespaces: what a replica keeps of a key, what it is asked, what replicas tell each
 * other. Plain data. docs/flare.md, *Eventual namespaces*, explains how it all fits together.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { PeerId } from '../../../base/ids.ts'
import type { NamespaceMode, QueryResult } from '../region/types.ts'

/**
 * When and by whom a row was written, in hybrid logical time: of two rows of a key the one with the higher stamp
 * stays. Ordered by all three parts. Clients know its first two, as a `Timestamp`: that is a row's version.
 */
export interface Stamp {
  /** Milliseconds since 1970, within 48 bits. */
  readonly ms: number
  /** Within 16 bits. */
  readonly counter: number
  /** Of the store that took the write: 48 bits of its data directory's incarnation. */
  readonly writer: number
}

/** What a replica keeps of one key. */
export interface EventualRow {
  readonly key: Bytes
  readonly stamp: Stamp
  readonly kind: 'put' | 'tombstone'
  /** From then on it counts as deleted, everywhere; 0: never. By the clock that stamped it. */
  readonly expiryMs: number
  /** Empty but for a put. */
  readonly value: Bytes
}

/** How a region keeps its data now: part of its replicated state, changed by entries of its log. */
export interface RegionMode {
  readonly mode: NamespaceMode
  /** Grows with each change of the namespace's mode. */
  readonly epoch: number
  /** On its way to another mode: nothing is written in this one any more. */
  readonly sealed: boolean
}

// -------------------------------------------------------------------------------------- as asked for

export interface EventualOp {
  readonly key: Bytes
  readonly action: 'put' | 'delete'
  /** Empty for a delete. */
  readonly value: Bytes
  /** Of a put: gone this long after its stamp; 0: never. */
  readonly ttlMs: number
  /** Instead of a TTL: milliseconds since 1970. */
  readonly expiryMs?: number | undefined
}

export type EventualQuery =
  | { readonly op: 'get'; readonly keys: readonly Bytes[] }
  | {
      readonly op: 'scan'
      readonly from: Bytes
      /** Empty: to the region's end. */
      readonly to: Bytes
      /** Rows; at least one. The page may be shorter: see `next`. */
      readonly limit: number
      readonly reverse: boolean
      readonly keysOnly: boolean
    }
  /** Rows, bytes and a hash of what this replica shows. */
  | { readonly op: 'checksum'; readonly from: Bytes; readonly to: Bytes }

/** As a strong region answers the same; a row's version is its stamp's. */
export type EventualAnswer = Extract<
  QueryResult,
  { readonly op: 'get' } | { readonly op: 'scan' } | { readonly op: 'checksum' }
>

// ------------------------------------------------------------------------------- between replicas

/** What a row comes to in comparisons: rows are the same if these are. */
export interface RowMark {
  readonly key: Bytes
  readonly stamp: Stamp
  /** Of its record on disk. */
  readonly checksum: number
}

/** A range of keys and what lies in it. An open end is empty. */
export interface RangeHash {
  readonly from: Bytes
  readonly to: Bytes
  readonly rows: number
  readonly hash: bigint
}

/** How one replica stands, as it says itself when a comparison begins or ends. */
export interface ReplicaWord {
  /** Of the actor that speaks, and how many rows it has written in it. */
  readonly life: number
  readonly writes: number
  /** Its hybrid clock. */
  readonly clockMs: number
  /** It has all that one other replica had at some time. */
  readonly synced: boolean
  /** Tombstones with stamps below are gone from here, or may go: all replicas have them. */
  readonly horizonMs: number
  readonly mode: RegionMode
}

/** How far one replica knows another to be behind it. */
export interface PeerLag {
  readonly peer: PeerId
  /** Age of the oldest row that it may not have; 0: it has all. */
  readonly lagMs: number
  /** It has been given all that a synced replica had. */
  readonly synced: boolean
}

/** How a replica's eventual data stands. */
export interface EventualStatus {
  readonly mode: RegionMode
  readonly synced: boolean
  /** The greatest of `peers`. */
  readonly lagMs: number
  readonly peers: readonly PeerLag[]
}
