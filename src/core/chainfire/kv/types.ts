/**
 * Commands, results and stored state of Chainfire's state machine. Requests and responses mirror
 * etcd's KV and Lease messages without depending on protobuf.
 *
 * Revisions and counts are safe integers, and lease IDs are bigints. As in etcd, an empty
 * `rangeEnd` selects a single key, and a single zero byte means no upper bound.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { RevisionId } from '../mvcc/key-index.ts'

export interface KeyValue {
  readonly key: Bytes
  readonly value: Bytes
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** 0n if no lease is attached. */
  readonly lease: bigint
}

export type SortTarget = 'key' | 'version' | 'create' | 'mod' | 'value'
export type SortOrder = 'none' | 'ascend' | 'descend'

export interface RangeRequest {
  readonly key: Bytes
  readonly rangeEnd: Bytes
  /** 0 or less means no limit. */
  readonly limit: number
  /** 0 or less means the current revision. */
  readonly revision: number
  readonly sortOrder: SortOrder
  readonly sortTarget: SortTarget
  readonly keysOnly: boolean
  readonly countOnly: boolean
  readonly minModRevision: number
  readonly maxModRevision: number
  readonly minCreateRevision: number
  readonly maxCreateRevision: number
  /** Serves the read from local state, without a read index. */
  readonly serializable: boolean
}

export interface RangeResponse {
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
  readonly count: number
}

export interface PutRequest {
  readonly key: Bytes
  readonly value: Bytes
  readonly lease: bigint
  readonly prevKv: boolean
  readonly ignoreValue: boolean
  readonly ignoreLease: boolean
}

export interface PutResponse {
  readonly prevKv: KeyValue | undefined
}

export interface DeleteRangeRequest {
  readonly key: Bytes
  readonly rangeEnd: Bytes
  readonly prevKv: boolean
}

export interface DeleteRangeResponse {
  readonly deleted: number
  readonly prevKvs: readonly KeyValue[]
}

export type CompareResult = 'equal' | 'greater' | 'less' | 'not-equal'

export interface Compare {
  readonly key: Bytes
  readonly rangeEnd: Bytes
  readonly result: CompareResult
  readonly operand:
    | { readonly target: 'version' | 'create' | 'mod'; readonly value: number }
    | { readonly target: 'lease'; readonly value: bigint }
    | { readonly target: 'value'; readonly value: Bytes }
}

export type RequestOp =
  | { readonly op: 'range'; readonly request: RangeRequest }
  | { readonly op: 'put'; readonly request: PutRequest }
  | { readonly op: 'delete-range'; readonly request: DeleteRangeRequest }
  | { readonly op: 'txn'; readonly request: TxnRequest }

export interface TxnRequest {
  readonly compare: readonly Compare[]
  readonly success: readonly RequestOp[]
  readonly failure: readonly RequestOp[]
}

export type ResponseOp =
  | { readonly op: 'range'; readonly revision: number; readonly response: RangeResponse }
  | { readonly op: 'put'; readonly revision: number; readonly response: PutResponse }
  | {
      readonly op: 'delete-range'
      readonly revision: number
      readonly response: DeleteRangeResponse
    }
  | { readonly op: 'txn'; readonly revision: number; readonly response: TxnResponse }

export interface TxnResponse {
  readonly succeeded: boolean
  readonly responses: readonly ResponseOp[]
}

/**
 * The owner that a request was authorized for. If the lease has another owner when the command is
 * applied, the command fails with `lease-changed`. A lease that does not exist passes.
 */
export interface LeaseGuard {
  readonly id: bigint
  readonly owner: string
}

/**
 * Like `LeaseGuard`, but also fails if a key outside `deletable` (sorted, disjoint) is attached.
 */
export interface RevokeGuard {
  readonly owner: string
  readonly deletable: readonly { readonly key: Bytes; readonly rangeEnd: Bytes }[]
}

export type AlarmType = 'NOSPACE' | 'CORRUPT'

export interface Alarm {
  readonly type: AlarmType
  /** etcd's member ID, unsigned. 0n names no member. */
  readonly member: bigint
}

/** One step of an import: see import.ts. A run is one process of the importer. */
export type ImportStep =
  | { readonly type: 'status' }
  /** Starts an import, or takes it over from `previousRun`. */
  | {
      readonly type: 'start'
      readonly source: bigint
      readonly run: bigint
      readonly previousRun: bigint
    }
  | {
      readonly type: 'copy'
      readonly run: bigint
      readonly sequence: number
      readonly leases: readonly { readonly id: bigint; readonly ttl: number }[]
      /** In order of mod revision, up to `revision` + 1. Version 0 deletes a key. */
      readonly changes: readonly KeyValue[]
      readonly endedLeases: readonly bigint[]
      /** The store's new revision. */
      readonly revision: number
      readonly verifiedRevision: number
    }
  | {
      readonly type: 'end'
      readonly run: bigint
      readonly sequence: number
      readonly revision: number
      readonly phase: 'finished' | 'aborted'
    }

/** The store's last import. */
export interface ImportState {
  readonly phase: 'running' | 'finished' | 'aborted'
  /** The source's cluster ID. */
  readonly source: bigint
  readonly run: bigint
  /** The last step of that run. */
  readonly sequence: number
  /** The number of stored versions of the revision after the store's. */
  readonly pendingChanges: number
  /** Stored for the importer, which has compared the values up to this mod revision with the source. */
  readonly verifiedRevision: number
  readonly rejectedWrites: number
}

/** A command in the Raft log. */
export type Command =
  | { readonly op: 'put'; readonly request: PutRequest }
  | { readonly op: 'delete-range'; readonly request: DeleteRangeRequest }
  | {
      readonly op: 'txn'
      readonly request: TxnRequest
      readonly guards?: readonly LeaseGuard[] | undefined
    }
  | { readonly op: 'import'; readonly step: ImportStep }
  | { readonly op: 'compact'; readonly revision: number }
  | { readonly op: 'alarm'; readonly action: 'activate' | 'deactivate'; readonly alarm: Alarm }
  /** Changes nothing. It marks the position in the log at which all members hash their data. */
  | { readonly op: 'hash-check' }
  /** The API server has already chosen `id` and raised `ttl` (seconds) to the minimum. */
  | {
      readonly op: 'lease-grant'
      readonly id: bigint
      readonly ttl: number
      readonly owner?: string | undefined
    }
  /**
   * A client's revoke has `term` and `grantIndex` 0. The expirer sets them to its term and the index
   * of the expired grant, and the command fails with `stale-revoke` if either differs at apply
   * time.
   */
  | {
      readonly op: 'lease-revoke'
      readonly id: bigint
      readonly term: number
      readonly grantIndex: number
      readonly guard?: RevokeGuard | undefined
    }
  /** Records the remaining TTLs of long leases, so that a new leader does not restart them. */
  | {
      readonly op: 'lease-checkpoint'
      readonly term: number
      readonly remaining: readonly LeaseRemaining[]
    }

/** A lease's remaining TTL in a checkpoint. `grantIndex` is the log index of its grant. */
export interface LeaseRemaining {
  readonly id: bigint
  readonly grantIndex: number
  readonly seconds: number
}

export type CommandResult =
  | { readonly op: 'put'; readonly response: PutResponse }
  | { readonly op: 'delete-range'; readonly response: DeleteRangeResponse }
  | { readonly op: 'txn'; readonly response: TxnResponse }
  | {
      readonly op: 'import'
      readonly state: ImportState | undefined
      readonly keys: number
      readonly leases: number
    }
  | { readonly op: 'compact' }
  | { readonly op: 'alarm'; readonly affected: readonly Alarm[] }
  | { readonly op: 'hash-check' }
  | { readonly op: 'lease-grant'; readonly id: bigint; readonly ttl: number }
  | { readonly op: 'lease-revoke' }
  | { readonly op: 'lease-checkpoint' }
  | { readonly op: 'error'; readonly error: KvError }

/** Deterministic command errors. src/api/chainfire/errors.ts maps them to etcd's statuses. */
export type KvError =
  | 'compacted'
  | 'import-running'
  | 'import-not-empty'
  | 'import-other-source'
  | 'import-superseded'
  | 'import-invalid'
  | 'future-revision'
  | 'lease-not-found'
  | 'lease-exists'
  | 'key-not-found'
  | 'duplicate-key'
  | 'stale-revoke'
  | 'lease-changed'
  | 'no-space'
  | 'too-many-alarms'

export interface Event {
  readonly type: 'put' | 'delete'
  /** For a delete, only `key` and `modRevision` are set. */
  readonly kv: KeyValue
  /** The mod revision of the replaced key-value pair, or 0 if there was none. */
  readonly previousRevision: number
}

/** A new version of a key. */
export type VersionWrite =
  | { readonly row: 'put'; readonly revisionId: RevisionId; readonly kv: KeyValue }
  | { readonly row: 'tombstone'; readonly revisionId: RevisionId; readonly key: Bytes }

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
  readonly grantIndex: number
  /** The granted TTL in seconds. */
  readonly ttl: number
  /** Remaining seconds at the last checkpoint, or 0 without a checkpoint. */
  readonly remaining: number
  /** Opaque to the state machine, which only compares it. Empty for a system lease. */
  readonly owner: string
}

/** The state after a whole entry. It is stored with or after the rows that it describes. */
export interface KvMeta {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly import?: ImportState | undefined
  readonly revision: number
  /** Reads below this revision fail. -1 if the store was never compacted. */
  readonly compactRevision: number
  /** Revision of the last finished physical compaction, like etcd's `finishedCompactRev`. */
  readonly finishedCompactRevision: number
  /** The state hash. It is equal on all members at the same `appliedIndex`. */
  readonly hash: number
  /** In order of activation. */
  readonly alarms: readonly Alarm[]
}

/** A lease change, for the lease expirer. */
export type LeaseEvent =
  | { readonly type: 'granted'; readonly lease: LeaseRecord }
  | { readonly type: 'revoked'; readonly id: bigint }
  | { readonly type: 'checkpointed'; readonly id: bigint; readonly remaining: number }
  /** No lease expires during an import. */
  | { readonly type: 'import'; readonly isRunning: boolean }

/** The log entry that contains a command. */
export interface EntryPosition {
  readonly index: number
  /** The term in which the entry was appended, not the member's current term. */
  readonly term: number
}

/** Reads values synchronously. The requested version always exists. */
export interface ValueReader {
  get(revisionId: RevisionId): KeyValue
}

/**
 * A consistent state that can be sent page by page while writes continue. It consists of `meta`,
 * `leases`, and all stored versions up to `meta.revision`, which stay pinned until `release`.
 */

export interface KvSnapshot {
  readonly meta: KvMeta
  /** Can be iterated once, during later changes. It may repeat a lease. */
  readonly leases: Iterable<LeaseRecord>
  release(): void
}

/** The state at one revision, which stays readable until `release` even if it is compacted. */
export interface KvBackup {
  readonly revision: number
  /** As in `KvSnapshot`. */
  readonly leases: Iterable<LeaseRecord>
  /** Whether this version is the value of its key at `revision`. */
  contains(version: StoredVersion): boolean
  release(): void
}

/** A stored version of a key. `kv` is undefined for a tombstone. */
export interface StoredVersion {
  readonly revisionId: RevisionId
  readonly key: Bytes
  readonly kv: KeyValue | undefined
}
