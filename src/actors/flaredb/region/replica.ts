/** The state and services that all components of a running region peer share. */

import { must } from '../../../base/assert.ts'
import type { NodeName, PeerId } from '../../../base/ids.ts'
import type { ChangeBuffer } from '../../../core/flaredb/region/change-buffer.ts'
import {
  checkEpoch,
  type EpochCheckKind,
  peerOf,
  pickByRegion,
} from '../../../core/flaredb/region/descriptor.ts'
import type { RegionEntry } from '../../../core/flaredb/region/entry.ts'
import type { VersionCacheBudget } from '../../../core/flaredb/region/evaluate/version-cache.ts'
import type { Pacer } from '../../../core/flaredb/region/pacer.ts'
import type { ScanCacheBudget } from '../../../core/flaredb/region/read/scan-cache-budget.ts'
import type { RegionReplica } from '../../../core/flaredb/region/replica.ts'
import { needsOf } from '../../../core/flaredb/region/reserved-namespace.ts'
import type {
  NamespaceMode,
  RegionDescriptor,
  RegionEpoch,
  RegionError,
  RegionId,
  RegionPeer,
  Size,
  Timestamp,
} from '../../../core/flaredb/region/types.ts'
import type { RaftMachine } from '../../../core/raft/machine.ts'
import type { RaftMessage } from '../../../core/raft/types.ts'
import type { ActorRef, Context } from '../../../runtime/index.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import { SYSTEM } from '../../chainfire/system/names.ts'
import { MIN_RESERVED_BYTES } from '../../raft-peer/admission.ts'
import { RaftPeer, type RaftPeerOptions } from '../../raft-peer/peer.ts'
import type { Peers } from '../../raft-peer/state-machine.ts'
import type { FlareNodeOptions, FlareOptions } from '../options.ts'
import { regionGroup, regionKeys } from '../peer-bootstrap.ts'
import { type DriverProtocol, driverActor } from '../placement-driver/protocol.ts'
import { NamespaceKeys } from '../rows/keyspace.ts'
import { type StoreProtocol, storeActor } from '../store/protocol.ts'
import { oracleActor, type TimestampUse } from '../timestamp-oracle/protocol.ts'
import { RegionLoad } from './load.ts'
import { encodeRegionEntry } from './log-entry.ts'
import { type RegionMessage, type RegionProtocol, regionActor } from './protocol.ts'
import type { ShardScanSlots } from './scan-slots.ts'

const ORACLE_TIMEOUT_MS = 3000
/** More than any one configuration change adds. */
const MAX_CACHED_PEERS = 16

/** The memory limits that the caches of all regions on a thread share. */
export interface CacheBudgets {
  readonly versions: VersionCacheBudget
  readonly scans: ScanCacheBudget
}

export interface ReplicaOptions
  extends Pick<
    RaftPeerOptions<RegionDescriptor>,
    'self' | 'recovered' | 'diskStats' | 'machine' | 'snapshots' | 'leases'
  > {
  readonly context: Context<RegionProtocol>
  readonly options: FlareNodeOptions
  readonly state: RegionReplica
  readonly cacheBudgets: CacheBudgets
  readonly scanSlots: ShardScanSlots
  /** All regions of a shard share it. */
  readonly pacer: Pacer
  /** Tells whether the formats of a cluster version may be written and sent. */
  readonly hasClusterVersion: (version: number) => boolean
}

/** Statistics of an eventual region, whose data is outside the Raft state machine. */
export interface EventualData {
  /**
   * The part of `size` that the last sweep has found to be tombstones. Undefined before the first
   * sweep of this range.
   */
  tombstones?: Size | undefined
  /** An estimate. */
  size: Size
  /** The age of the oldest row that another replica may lack. */
  lagMs(nowMs: number): number
}

export class Replica implements Peers<RegionDescriptor> {
  readonly context: Context<RegionProtocol>
  readonly id: RegionId
  readonly self: PeerId
  readonly options: FlareNodeOptions
  readonly flare: FlareOptions
  /** The keys of the peer's log and metadata. */
  readonly keys: GroupKeys
  /** The keys of the namespace's versions and locks. */
  readonly data: NamespaceKeys
  readonly raftPeer: RaftPeer<RegionDescriptor>
  readonly raft: RaftMachine
  readonly store: ActorRef<StoreProtocol>
  readonly driver: ActorRef<DriverProtocol>
  readonly load: RegionLoad
  readonly cacheBudgets: CacheBudgets
  readonly scanSlots: ShardScanSlots
  readonly hasClusterVersion: ReplicaOptions['hasClusterVersion']
  /** The applied state. A snapshot replaces it. */
  state: RegionReplica
  /** Recent changes, on a leader that has change feed subscribers. */
  changeBuffer: ChangeBuffer | undefined
  eventualData: EventualData | undefined
  /** False if the last attempt found no split key. The region may then exceed its maximum size. */
  splittable = true
  /** Regions split off in this generation, oldest first, as hints for stale clients. */
  recentChildren: readonly RegionDescriptor[] = []
  /** On the leader: the index of a split or merge entry that is not applied yet. */
  adminIndex: number | undefined
  /** The store has not acknowledged an applied split, or merge, yet. */
  splitUnregistered = false
  mergeUnregistered = false
  /** The nodes of peers from a configuration that is not applied here yet. */
  readonly #peerCache = new Map<PeerId, NodeName>()
  readonly #pacer: Pacer

  constructor({
    options,
    state,
    cacheBudgets,
    scanSlots,
    pacer,
    hasClusterVersion,
    ...raftOptions
  }: ReplicaOptions) {
    const { id, namespace } = state.descriptor
    const { node, limits, workers } = options
    this.context = raftOptions.context
    this.id = id
    this.self = raftOptions.self
    this.options = options
    this.flare = must(options.flare, 'a node with regions runs FlareDB')
    this.keys = regionKeys(id)
    this.data = new NamespaceKeys(namespace)
    this.state = state
    this.cacheBudgets = cacheBudgets
    this.hasClusterVersion = hasClusterVersion
    this.scanSlots = scanSlots
    this.#pacer = pacer
    this.store = storeActor.ref(node, node)
    this.driver = driverActor.ref(node, SYSTEM)
    const { region } = this.flare
    this.load = new RegionLoad(this.context, region)
    this.raftPeer = new RaftPeer({
      ...raftOptions,
      group: regionGroup(id),
      appliedIndex: state.appliedIndex,
      limits: {
        ...limits,
        // This is a getter because a reload of the config changes `limits`.
        get minFreeBytes() {
          return limits.minFreeBytes
        },
        // Commits, rollbacks and GC must continue on a full disk, or its space is never freed.
        reservedBytes: MIN_RESERVED_BYTES,
        maxBulkDebt: 0,
        quiesceTicks: Math.min(limits.quiesceTicks, region.quiesceTicks),
        compactEntries: region.logEntries,
        compactBytes: region.logBytes,
        keepEntries: region.keepEntries,
        trim: region.trimLog,
        tailBytes: region.tailBytes,
      },
      workers,
      logLevel: 'debug',
      firstCandidate: (voters) => pickByRegion(id, voters),
      fastFailover: true,
      // A write that is not applied when its leader steps down would be undetermined.
      policy: { ...needsOf(state.descriptor), transfersAfterApply: true },
      peers: this,
    })
    this.raft = this.raftPeer.raft
  }

  /**
   * Returns `busy` if a write must wait, because the replicas' stores cannot keep up. Otherwise the
   * write is charged to its namespace. `bytesOf` is only called while writes are paced.
   */
  pace(bytesOf: () => number, holdsLocks = false): RegionError | undefined {
    const { admission } = this.raftPeer
    const debt = admission.groupDebt
    const bytes = debt === 0 ? 0 : bytesOf()
    if (bytes === 0) return undefined
    const fullRate = admission.bytesPerDebt / Math.max(1, this.options.workers)
    const write = { namespace: this.descriptor.namespace, bytes, debt, fullRate, holdsLocks }
    const retryMs = this.#pacer.admit(write, this.context.nowMs)
    if (retryMs === 0) return undefined
    this.context.mark('region.write-paced')
    this.context.meter.count('plasma_region_writes_paced_total')
    return { reason: 'busy', retryMs }
  }

  /** Whether the peer awaits its first snapshot. Its range may hold a part of that snapshot. */
  get isEmpty(): boolean {
    return this.state.appliedIndex === 0
  }

  get isLeader(): boolean {
    return this.raftPeer.isLeader
  }

  get term(): number {
    return this.raftPeer.term
  }

  get leaderNode(): NodeName | undefined {
    const { leader } = this.raftPeer
    return leader === undefined ? undefined : this.#nodeOf(leader)
  }

  /** False while a snapshot is being installed, and once the peer has stopped. */
  get intact(): boolean {
    return this.raftPeer.intact
  }

  /** Whether rows may be written outside the log. A merge target may be reading a sealed source. */
  get writable(): boolean {
    return this.intact && this.state.mergeTarget === undefined
  }

  /** Nothing else may be proposed while this is true. */
  get adminPending(): boolean {
    return this.adminIndex !== undefined
  }

  get descriptor(): RegionDescriptor {
    return this.state.descriptor
  }

  get size(): Size {
    return this.eventualData?.size ?? this.state.size
  }

  get isEventual(): boolean {
    return this.state.mode.mode === 'eventual'
  }

  /** The caller must have the Raft peer process the proposal. */
  propose(entry: RegionEntry): ReturnType<RaftMachine['propose']> {
    return this.raft.propose(encodeRegionEntry(entry))
  }

  /** Gets consecutive timestamps from the oracle. `first` is undefined if that failed. */
  requestTimestamps(
    count: number,
    onResult: (first: Timestamp | undefined, leaseMs: number) => void,
    use: TimestampUse = 'once',
  ): void {
    this.context.ask(
      oracleActor.ref(this.options.node, SYSTEM),
      { kind: 'get-timestamps', count, use },
      // The request reveals nothing that must be durable first.
      { timeoutMs: ORACLE_TIMEOUT_MS, now: true },
      (result) =>
        result.ok ? onResult(result.value.first, result.value.leaseMs) : onResult(undefined, 0),
    )
  }

  // Request checks

  /** A request whose epoch is newer than this peer's gets a retryable error. */
  checkEpoch(epoch: RegionEpoch, use: EpochCheckKind): RegionError | undefined {
    const result = checkEpoch(this.descriptor.epoch, epoch, use)
    if (result === 'ok') return undefined
    return result === 'ahead' ? { reason: 'not-ready' } : this.staleEpochError()
  }

  /** Like TiKV's EpochNotMatch, it carries the regions that now cover the old range. */
  staleEpochError(): RegionError {
    const children = this.recentChildren.map((descriptor) => ({ descriptor, leader: undefined }))
    const self = { descriptor: this.descriptor, leader: this.leaderNode }
    return { reason: 'epoch', regions: [...children, self] }
  }

  /** A region serves one mode at a time. During a mode change it serves only reads. */
  checkMode(requested: NamespaceMode, access: 'read' | 'write'): RegionError | undefined {
    const { mode, sealed } = this.state.mode
    if (mode !== requested) {
      return { reason: requested === 'strong' ? 'eventual-namespace' : 'strong-namespace' }
    }
    return sealed && access === 'write' ? { reason: 'mode-changes' } : undefined
  }

  // Peers

  /** Finds a member, or a peer that was announced. */
  findPeer(id: PeerId): RegionPeer | undefined {
    const { descriptor, announced } = this.state
    return peerOf(descriptor, id) ?? announced.find(({ peer }) => peer === id)
  }

  peerAt(node: NodeName): ActorRef<RegionProtocol> {
    return regionActor.ref(node, String(this.id))
  }

  cachePeer(peer: PeerId, node: NodeName): void {
    if (this.#peerCache.size >= MAX_CACHED_PEERS) this.#peerCache.clear()
    this.#peerCache.set(peer, node)
  }

  clearPeerCache(): void {
    this.#peerCache.clear()
  }

  members(): readonly { readonly peer: PeerId; readonly node: NodeName }[] {
    return this.descriptor.peers.map(({ peer, store }) => ({ peer, node: store }))
  }

  refOf(peer: PeerId): ActorRef<RegionProtocol> | undefined {
    const node = this.#nodeOf(peer)
    return node === undefined ? undefined : this.peerAt(node)
  }

  envelope(message: RaftMessage): RegionMessage<'raft'> {
    const { incarnation } = this.options
    return { kind: 'raft', incarnation, confVer: this.descriptor.epoch.confVer, message }
  }

  #nodeOf(peer: PeerId): NodeName | undefined {
    return this.findPeer(peer)?.store ?? this.#peerCache.get(peer)
  }
}
