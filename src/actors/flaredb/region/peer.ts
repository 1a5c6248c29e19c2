/**
 * A running region peer: the Raft peer's state machine. It owns the region's components, and passes
 * messages, applied entries, ticks and leader changes on to them.
 */

import type { AdminResult, AppliedEntry } from '../../../core/flaredb/region/replica-state.ts'
import { RESERVED_NAMESPACE } from '../../../core/flaredb/region/reserved-namespace.ts'
import type { RegionWrite } from '../../../core/flaredb/region/rows.ts'
import type { RegionDescriptor, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Entry } from '../../../core/raft/types.ts'
import {
  type Caller,
  dispatch,
  type Handlers,
  handleAll,
  shardOfKey,
} from '../../../runtime/index.ts'
import type { StoreOp } from '../../../storage/store.ts'
import type { StateMachine } from '../../raft-peer/state-machine.ts'
import { regionSupervisorActor } from '../region-supervisor/protocol.ts'
import { Admission } from './admission.ts'
import { Applier, type ApplyObserver } from './applier.ts'
import { ChangeFeed } from './change-feed.ts'
import { Commands } from './commands.ts'
import { ConsistencyCheck } from './consistency-check.ts'
import { type AttachedCoprocessor, absentHandlers, type Coprocessor } from './coprocessor.ts'
import { eventualProtocol } from './eventual/protocol.ts'
import { EventualReplica, rejectEventual } from './eventual/replica.ts'
import { convertedStateOps } from './eventual/row-store.ts'
import { canForce, type Force, replicaStatus } from './force.ts'
import { GarbageCollector } from './garbage-collector.ts'
import { Heartbeat } from './heartbeat.ts'
import { Leadership } from './leadership.ts'
import { LockResolver } from './lock-resolver.ts'
import { Membership } from './membership.ts'
import { SourceCleanup, sourceTombstoneOp } from './merge-source.ts'
import { Merges } from './merges.ts'
import { ModeChange } from './mode-change.ts'
import { executeStep } from './operators.ts'
import type { RegionProtocol } from './protocol.ts'
import { Reads } from './reads.ts'
import { Replica, type ReplicaOptions } from './replica.ts'
import { scanReplica } from './replica-scan.ts'
import { RegionSnapshots, type SnapshotOwner } from './snapshots.ts'
import { SplitChildren } from './split-children.ts'
import { Splits } from './splits.ts'
import { regionStatus } from './status.ts'

interface PeerOptions extends Omit<ReplicaOptions, 'machine' | 'snapshots'> {
  /** Whether the data directory has the version of Plasma 0.6. */
  readonly isUpgraded: () => boolean
}

/** Why a peer must be destroyed. `dropped`: its namespace was deleted. */
export type DestroyReason = 'merged' | 'removed' | 'dropped'

/** The placement driver removes the peers of a deleted namespace with an empty descriptor. */
export const isDropped = ({ peers }: RegionDescriptor): boolean => peers.length === 0

const STRONG_MODE = rejectEventual({ reason: 'strong-namespace' })

export class Peer implements StateMachine, ApplyObserver, SnapshotOwner {
  readonly replica: Replica
  readonly leadership: Leadership
  readonly membership: Membership
  readonly splits: Splits
  readonly merges: Merges
  readonly modeChange: ModeChange
  readonly handlers: Handlers<RegionProtocol>
  /** Defined in eventual mode. */
  eventual: EventualReplica | undefined
  /** An accepted order, for which the actor must stop this peer. */
  forced: { readonly order: Force; readonly caller: Caller<void> } | undefined
  readonly #admission: Admission
  readonly #commands: Commands
  readonly #reads: Reads
  readonly #feed: ChangeFeed
  readonly #gc: GarbageCollector
  readonly #resolver: LockResolver
  readonly #children: SplitChildren
  readonly #sourceCleanup: SourceCleanup
  readonly #consistency: ConsistencyCheck
  readonly #heartbeat: Heartbeat
  readonly #applier: Applier
  readonly #coprocessor: AttachedCoprocessor | undefined
  #merged = false
  #removal: 'removed' | 'dropped' | undefined
  #leaderReported = false

  constructor(options: PeerOptions, coprocessor: Coprocessor) {
    const snapshots = new RegionSnapshots(this, options.isUpgraded)
    const replica = new Replica({ ...options, machine: this, snapshots })
    const own = replica.descriptor.namespace === RESERVED_NAMESPACE.id ? coprocessor : undefined
    const leadership = new Leadership(replica)
    this.replica = replica
    this.leadership = leadership
    this.#admission = new Admission(replica.raftPeer.admission, () =>
      this.eventual?.onQuotaReached(),
    )
    const commands = new Commands(replica, leadership, this.#admission)
    this.#commands = commands
    this.#reads = new Reads(replica, leadership, commands)
    this.#feed = new ChangeFeed(replica, leadership, this.#reads)
    this.#gc = new GarbageCollector(replica, leadership, commands)
    this.#resolver = new LockResolver(replica, leadership, commands)
    this.#consistency = new ConsistencyCheck(replica, leadership, commands)
    this.membership = new Membership(replica)
    this.splits = new Splits(replica, leadership, own?.keyGroups)
    this.#children = new SplitChildren(replica)
    this.merges = new Merges(replica, leadership, commands)
    this.#sourceCleanup = new SourceCleanup(replica)
    this.modeChange = new ModeChange(replica, leadership, () => this.eventual)
    this.#heartbeat = new Heartbeat(replica)
    this.#applier = new Applier(replica, this)
    this.#coprocessor = own?.attach({
      context: replica.context,
      descriptor: () => replica.descriptor,
      serving: () => leadership.evaluator,
      check: (epoch) => this.#reads.check(epoch),
      read: (request, linearizable, caller) => this.#reads.onRead(request, caller, linearizable),
      write: commands.onLeasedWrite.bind(commands),
      watermarks: () => replica.state.watermarks,
      evictedSession: () => replica.state.sessions.evicted,
      clock: () =>
        leadership.evaluator && { maxTs: leadership.maxTs, issuedTs: commands.lease.issuedTs },
      follow: (clock) => commands.lease.follow(clock),
      addRequest: (key) => replica.load.sampleKey(key),
      addWork: (busyMs, keys) => replica.load.addWork(busyMs, keys),
    })
    const added = this.#coprocessor?.handlers ?? absentHandlers(coprocessor, { reason: 'not-here' })
    this.handlers = { ...added, ...this.#createHandlers() }
  }

  get checkedRows(): number {
    return this.#consistency.rowsRead
  }

  /** Undefined as long as the children of a split still depend on this peer to start them. */
  get destroyReason(): DestroyReason | undefined {
    if (this.replica.splitUnregistered) return undefined
    if (this.#merged) return 'merged'
    return this.#removal ?? (this.membership.removed ? 'removed' : undefined)
  }

  start(): void {
    this.#onStateLoaded()
    this.#children.advance()
    this.replica.raftPeer.start()
  }

  /** Call it at the end of every input, until `stop`. */
  afterInput(): void {
    this.#heartbeat.advance()
    this.#coprocessor?.advance()
    this.replica.raftPeer.keepTicking()
  }

  /** Stops Raft and fails all pending requests. */
  stop(): void {
    this.replica.raftPeer.stop()
    this.#stopServing()
    this.#coprocessor?.advance()
    this.modeChange.stop()
    this.modeChange.cleaner.stop()
    this.eventual?.stop()
  }

  #createHandlers(): Handlers<RegionProtocol> {
    const { raftPeer } = this.replica
    return {
      ...raftPeer.handlers,
      ...handleAll(eventualProtocol, (message, sender) =>
        dispatch(this.eventual?.handlers ?? STRONG_MODE, message, sender),
      ),
      raft: (envelope, sender) => {
        if (!this.membership.accepts(envelope, sender)) return
        raftPeer.receive(envelope.message)
        raftPeer.process()
      },
      liveness: (message, sender) => {
        raftPeer.handlers.liveness(message, sender)
        if (message.state === 'delayed') return
        this.eventual?.onLiveness(message.node, message.state === 'silent')
      },
      read: (request, caller) => this.#reads.onRead(request, caller),
      changes: (request, caller) => this.#feed.onPoll(request, caller),
      write: (request, caller) => this.#commands.onWrite(request, caller),
      order: (step, caller) => {
        const error = executeStep(this, step)
        if (error === undefined) caller.reply()
        else caller.reject(error)
        raftPeer.scheduleProcess()
      },
      status: (_, caller) => caller.replyNow(regionStatus(this)),
      'compute-digest': (request, caller) => this.#consistency.propose(request, caller),
      'get-digest': ({ index }, caller) => this.#consistency.awaitResult(index, caller),
      'get-mode': (_, caller) =>
        caller.reply({ mode: this.replica.state.mode, clean: this.modeChange.cleaner.clean }),
      'confirm-prepare-merge': (request, caller) => this.merges.onConfirmRequest(request, caller),
      'scan-replica': (request, caller) => scanReplica(this.replica, request, caller),
      survey: (_, caller) => {
        const status = replicaStatus(this)
        if (status === undefined) caller.rejectNow({ reason: 'not-ready' })
        else caller.reply(status)
      },
      force: (order, caller) => {
        if (canForce(this, order)) this.forced = { order, caller }
        else caller.rejectNow({ reason: 'not-ready' })
      },
      removed: ({ descriptor }) => {
        if (!this.membership.isRemovedBy(descriptor)) return
        this.#removal = isDropped(descriptor) ? 'dropped' : (this.#removal ?? 'removed')
      },
      merged: () => {
        this.#merged = true
      },
      'safe-point': ({ safePoint }) => this.#gc.onSafePoint(safePoint),
      quota: ({ quota }) => this.#admission.setQuota(quota),
      report: () => {
        this.#heartbeat.markDue()
        this.#coprocessor?.onReport()
      },
      campaign: () => raftPeer.campaign(),
      'campaign-in-turn': () => raftPeer.campaignIfFirstCandidate(),
    }
  }

  // Raft peer callbacks

  get needsTicks(): boolean {
    return (
      this.#commands.waiting ||
      this.leadership.waiting ||
      this.replica.splitUnregistered ||
      this.#gc.waiting ||
      this.#resolver.waiting ||
      this.merges.waiting ||
      this.#sourceCleanup.waiting ||
      this.splits.waiting ||
      this.modeChange.waiting ||
      this.#heartbeat.waiting
    )
  }

  onTick(): void {
    this.#commands.tick()
    this.leadership.advance()
    this.splits.tick()
    this.#gc.tick()
    this.#resolver.tick()
    this.membership.tick()
    this.#children.advance()
    this.merges.tick()
    this.#sourceCleanup.advance()
    this.modeChange.advance()
  }

  onFlush(): void {
    this.#commands.flush()
    this.#reads.flush()
  }

  onLeaderChange(): void {
    this.#reportLeaderKnown()
    this.#stopServing()
    this.replica.adminIndex = undefined
    this.merges.onLeaderChange()
    this.modeChange.stop()
    this.#heartbeat.markDue()
  }

  apply(entries: readonly Entry[]): number {
    return this.#applier.apply(entries)
  }

  onApplied(): void {
    if (this.replica.isEventual !== (this.eventual !== undefined)) this.#adoptMode()
    this.membership.onApplied()
    this.#children.advance()
    this.merges.advance()
    this.#sourceCleanup.advance()
    this.leadership.advance()
    this.#feed.onApplied()
    this.#commands.evaluate()
    this.#consistency.onApplied()
    this.modeChange.advance()
  }

  // Applier callbacks

  onWrites(writes: readonly RegionWrite[]): void {
    this.#feed.onWrites(writes)
    this.#reads.scanCache.onApplied(writes)
  }

  onEntryApplied(entry: Entry, outcome: AppliedEntry['outcome']): void {
    this.leadership.onApplied(entry.index)
    this.modeChange.converter.onApplied(entry.index)
    this.#commands.onApplied(entry, outcome)
  }

  onDigestEntry(index: number, digestTs: Timestamp): void {
    this.#consistency.onDigestEntry(index, digestTs, this.eventual)
  }

  onStructureChange(change: AdminResult): readonly StoreOp[] {
    const { context, raftPeer, options } = this.replica
    this.#heartbeat.markDue()
    switch (change.type) {
      case 'split': {
        const ops = this.#children.onSplit(change.children)
        context.mark('region.split')
        this.replica.load.forgetWork()
        this.#feed.onSplit()
        this.#reads.scanCache.clear()
        this.modeChange.cleaner.onSplit()
        return [...ops, ...(this.eventual?.onSplit(change.children) ?? [])]
      }
      case 'peers':
        this.membership.onPeersChanged()
        raftPeer.monitorPeers()
        this.eventual?.onPeersChanged()
        return []
      case 'merged':
        this.#stopServing()
        this.replica.splittable = true
        this.#sourceCleanup.start()
        this.eventual?.onMerge(change.source.id)
        this.modeChange.cleaner.start()
        context.mark('region.merged')
        return [sourceTombstoneOp(change.source, options)]
      case 'sealed':
      case 'unsealed':
        this.#stopServing()
        context.mark(`region.${change.type}`)
        return []
      case 'merge-refused':
        return []
      case 'mode':
        return this.#onModeStep(change)
    }
  }

  #onModeStep({ step, before }: Extract<AdminResult, { type: 'mode' }>): readonly StoreOp[] {
    this.replica.context.mark(`region.mode-${step}`)
    if (step === 'seal') this.splits.stop()
    if (step === 'convert') this.modeChange.cleaner.stop()
    if (step !== 'switch') return []
    this.#stopServing()
    // The cleaner is about to delete the old mode's rows, and a scan would take those keys for
    // absent.
    this.#reads.abortScans()
    this.modeChange.converter.stop()
    return this.replica.isEventual ? convertedStateOps(this.replica, before.conversionTs) : []
  }

  // Snapshot callbacks

  beforeInstall(): void {
    this.eventual?.interruptRepair()
    this.#reads.abort()
    this.#consistency.invalidate()
  }

  afterInstall(): void {
    this.replica.recentChildren = []
    this.membership.onPeersChanged()
    this.replica.raftPeer.monitorPeers()
    this.#onStateLoaded()
    this.#heartbeat.markDue()
  }

  /** Resumes the cleanup that a mode change or a merge may have left unfinished. */
  #onStateLoaded(): void {
    this.#adoptMode()
    this.#sourceCleanup.start()
    this.#sourceCleanup.advance()
  }

  #adoptMode(): void {
    const { replica } = this
    if (replica.isEventual) {
      this.eventual ??= new EventualReplica(replica, this.#admission)
      this.eventual.onPeersChanged()
    } else {
      this.eventual?.stop()
      this.eventual = undefined
      replica.eventualData = undefined
    }
    this.modeChange.cleaner.start()
  }

  /** Discards everything that was evaluated against the old leadership or range. */
  #stopServing(): void {
    this.#commands.stop(this.leadership.stop())
    this.#feed.stop()
    this.#reads.abort()
    this.splits.stop()
    this.#gc.stop()
    this.#resolver.stop()
  }

  /** The supervisor paces the start of regions by this message. */
  #reportLeaderKnown(): void {
    const { context, raftPeer, id, options } = this.replica
    if (this.#leaderReported || raftPeer.leader === undefined) return
    this.#leaderReported = true
    const shard = shardOfKey(String(id), options.workers)
    const supervisor = regionSupervisorActor.ref(options.node, String(shard))
    context.sendNow(supervisor, { kind: 'leader-known', region: id })
  }
}
