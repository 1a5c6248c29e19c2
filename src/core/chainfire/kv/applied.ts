import type { Bytes } from '../../../base/bytes.ts'
import type { RevisionId } from '../mvcc/revision.ts'
import type { CommandResult, Event, KeyValue } from './types.ts'

/** A new version of a key. */
export type VersionWrite =
  | { readonly row: 'put'; readonly at: RevisionId; readonly kv: KeyValue }
  | { readonly row: 'tombstone'; readonly at: RevisionId; readonly key: Bytes }

/** A change to the stored state. src/actors/chainfire/rows.ts encodes it. */
export type KvWrite =
  | VersionWrite
  | { readonly row: 'lease'; readonly lease: LeaseRecord }
  | { readonly row: 'lease-drop'; readonly id: bigint }
  | { readonly row: 'meta'; readonly meta: KvMeta }

/** A lease as stored on disk and in snapshots. Its keys are derived from the versions. */
export interface LeaseRecord {
  readonly id: bigint
  /** Index of the log entry that granted the lease. It distinguishes leases that reuse an ID. */
  readonly granted: number
  /** The granted TTL in seconds. */
  readonly ttl: number
  /** Remaining seconds at the last checkpoint, or 0 without a checkpoint. */
  readonly remaining: number
  /** Opaque to the state machine, which only compares it. Empty for a system lease. */
  readonly owner: string
}

/** The applied state. It is stored atomically with the rows that it describes. */
export interface KvMeta {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly revision: number
  /** Reads below this revision fail. -1 if the store was never compacted. */
  readonly compactRevision: number
  /** Revision of the last finished physical compaction, like etcd's `finishedCompactRev`. */
  readonly scrubbedRevision: number
  /** The state hash. It is equal on all members at the same `appliedIndex`. */
  readonly hash: number
}

/** A lease change, for the lease expirer. */
export type LeaseEvent =
  | { readonly type: 'granted'; readonly lease: LeaseRecord }
  | { readonly type: 'revoked'; readonly id: bigint }
  | { readonly type: 'checkpointed'; readonly id: bigint; readonly remaining: number }

/** The outcome of applying one command. */
export interface Applied {
  readonly result: CommandResult
  /** The store's revision after the command. */
  readonly revision: number
  /** Must be stored atomically with the machine's `meta()`, and in log order. */
  readonly writes: readonly KvWrite[]
  /** The events of `revision`. Empty if no key changed. */
  readonly events: readonly Event[]
  readonly leaseEvents: readonly LeaseEvent[]
}

/** The log entry that contains a command. */
export interface EntryPosition {
  readonly index: number
  /** The term in which the entry was appended, not the member's current term. */
  readonly term: number
}

/** Reads values synchronously while a command is applied. The requested version always exists. */
export interface ValueReader {
  get(at: RevisionId): KeyValue
}
