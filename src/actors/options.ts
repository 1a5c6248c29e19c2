/**
 * The configuration of a node's actors. It is plain data, and the same on all shards. A service
 * extends these interfaces with members of its own.
 */

import type { GroupId, NodeName } from '../base/ids.ts'
import { DEFAULT_MAX_RESPONSE_BYTES } from '../core/chainfire/kv/slices.ts'
import type { PeerLink } from '../core/membership/indirect-links.ts'
import type { Roster } from '../core/membership/roster.ts'
import type { NodeVersions } from '../core/membership/upgrade.ts'
import { RAFT_DEFAULTS } from '../core/raft/types.ts'
import type { StoreStats } from '../storage/store.ts'
import type { NamedGroup } from './chainfire/system/names.ts'

export interface NodeActorOptions {
  readonly node: NodeName
  /** The initial members, sorted by name: their Raft IDs follow from this order. */
  readonly initialMembers: readonly NodeName[]
  /** The key-value groups that this node runs. */
  readonly groups: readonly GroupId[]
  /** The further roster groups, which actors of the node's services run. */
  readonly serviceGroups?: readonly NamedGroup[]
  /** The number of worker shards on this node. */
  readonly workers: number
  /** The number of user threads on this node. See `userShards`. */
  readonly userThreads: number
  /** See `ShardLayout`. */
  readonly hasListenerThread?: boolean
  /** 128 random bits in hex, generated when the data directory was created. */
  readonly incarnation: string
  /** The node's public key in hex. */
  readonly publicKey: string
  /** The data directory is not that of an initial member at bootstrap, so it needs new Raft IDs. */
  readonly rejoin: boolean
  readonly limits: GroupLimits
}

export interface NodeActorDeps {
  /** Admission control uses the free disk space and the number of level-0 files. */
  disk(): StoreStats
  /**
   * This thread's copy of the cached roster. It may be stale; undefined before the node has a
   * cluster.
   */
  roster(): Roster | undefined
  /** Like `roster`, but never a provisional one. Only this may be passed on. */
  confirmedRoster(): Roster | undefined
  /**
   * Offers a roster to the cache: the word of the peer `from`, or else one that this node's own
   * `system` replica has committed. `roster` may return it only later.
   */
  saveRoster(roster: Roster, from?: NodeName): void
  /** Whether the node has been told to stop, and is only finishing its work. Default: no. */
  isStopping?(): boolean
  /** The node's links that are up. Default: unknown. */
  peerLinks?(): readonly PeerLink[]
  versions(): NodeVersions
  /** `versions` shows it once it is durable. A failure is only logged. */
  raiseDiskVersion(version: number): void
  /** Tells all threads at once the highest epoch of an `auth-marker` that this node has applied. */
  readonly authMarker?: { raise(epoch: number): void }
}

/**
 * Whether the additions of a cluster version may be written and sent. A provisional roster may be
 * forged.
 */
export const hasClusterVersion = (
  deps: Pick<NodeActorDeps, 'confirmedRoster'>,
  version: number,
): boolean => (deps.confirmedRoster()?.clusterVersion ?? 0) >= version

export interface GroupLimits {
  readonly tickMs: number
  readonly electionTicks: number
  /** Idle ticks after which a leader quiesces its group. 0 disables quiescence. */
  readonly quiesceTicks: number
  /** The log is compacted each time this many entries have been applied. */
  readonly compactEntries: number
  /** Entries that compaction retains for slow followers. */
  readonly keepEntries: number
  /**
   * Automatic compaction retains between one and about two times this many revisions. 0 disables
   * it.
   */
  readonly keepRevisions: number
  /** Automatic compaction retains the history of this long. 0 disables it. */
  readonly keepMs: number
  /** A write that would make the stored data larger raises the NOSPACE alarm. 0 disables it. */
  readonly quotaBytes: number
  /** The interval at which the members compare hashes of their data. 0 disables it. */
  readonly corruptCheckMs: number
  /** Client requests are rejected while more committed entries than this are not applied. */
  readonly maxApplyLag: number
  /** The waiting reads that begin at one time. The others follow in later inputs. */
  readonly maxReadyReads: number
  /** Bound the entries that one input applies, or sends to a follower. See `RaftConfig`. */
  readonly maxApplyBytes: number
  readonly maxAppendBytes: number
  readonly maxInflightBytes: number
  /** Client requests are rejected while more proposed bytes than this are not committed. */
  readonly maxUncommittedBytes: number
  /**
   * A node with less free disk space should not lead. Client writes are rejected once that is so on
   * a majority of a group's voters.
   */
  readonly minFreeBytes: number
  readonly requestTimeoutMs: number
  /** The maximum number of pending client requests of each kind in one group. */
  readonly maxWaiting: number
  readonly valueCacheBytes: number
  /** The size of the cache for values of a few kilobytes, and of its pages. See `PagedCache`. */
  readonly largeValueCacheBytes: number
  readonly largeValuePageBytes: number
  /** The work of one slice of a command or a read, in the units of core/chainfire/kv/slices.ts. */
  readonly sliceWork: number
  /** The size of one page of a response, and of the largest revision that is pushed to watchers. */
  readonly pagePairs: number
  readonly pageBytes: number
  /** Bounds the pairs of one response, and the memory of all responses that a group is building. */
  readonly maxResponseBytes: number
  /** A backup that requests no page for this long loses its revision. */
  readonly backupIdleMs: number
  /** The approximate size of a snapshot chunk. */
  readonly snapshotChunkBytes: number
  /** The versions or leases that one step of loading, lease expiry or listing handles. */
  readonly sliceRecords: number
  /** Obsolete versions, or rows of the log, deleted per compaction step. */
  readonly compactionBatchLimit: number
  readonly compactionPauseMs: number
  /** The events, and their bytes, in one slice of a watch server's work or of a history read. */
  readonly watchSliceItems: number
  readonly watchSliceBytes: number
  readonly watchProgressMs: number
}

export const GROUP_LIMITS: GroupLimits = {
  tickMs: 100,
  electionTicks: RAFT_DEFAULTS.electionTicks,
  quiesceTicks: 20,
  compactEntries: 10_000,
  keepEntries: RAFT_DEFAULTS.catchUpEntries,
  keepRevisions: 0,
  keepMs: 0,
  quotaBytes: 8 * 1024 ** 3,
  corruptCheckMs: 3_600_000,
  maxApplyLag: 5000,
  maxReadyReads: 256,
  maxApplyBytes: RAFT_DEFAULTS.maxApplyBytes,
  maxAppendBytes: RAFT_DEFAULTS.maxAppendBytes,
  maxInflightBytes: RAFT_DEFAULTS.maxInflightBytes,
  maxUncommittedBytes: RAFT_DEFAULTS.maxUncommittedBytes,
  minFreeBytes: 512 * 1024 * 1024,
  requestTimeoutMs: 7000,
  maxWaiting: 20_000,
  valueCacheBytes: 16 * 1024 * 1024,
  largeValueCacheBytes: 64 * 1024 * 1024,
  largeValuePageBytes: 1024,
  sliceWork: 16_384,
  pagePairs: 1000,
  pageBytes: 1024 * 1024,
  maxResponseBytes: DEFAULT_MAX_RESPONSE_BYTES,
  backupIdleMs: 120_000,
  snapshotChunkBytes: 128 * 1024,
  sliceRecords: 1000,
  compactionBatchLimit: 1000,
  compactionPauseMs: 10,
  watchSliceItems: 512,
  watchSliceBytes: 256 * 1024,
  watchProgressMs: 600_000,
}
