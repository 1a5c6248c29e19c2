/**
 * Runs one peer of a Raft group inside an actor, like TiKV's raftstore or etcd's `raftNode`.
 *
 * It steps `core/raft` and executes its effects. It owns ticks and quiescence, the log on disk, the
 * apply loop, log compaction, ReadIndex, disk admission, snapshots and hand-overs. A service
 * supplies the interfaces of state-machine.ts. Its actor calls `recoverRaft`, loads its state,
 * creates a `RaftPeer`, adds `handlers` to its own and calls `start`.
 *
 * Stepping `raft` only collects effects. The caller must then call one of these:
 *
 * - `scheduleFlush`, for client requests. It runs after all queued requests, so that they share one
 *   log write and one append per follower.
 * - `scheduleProcess`, which runs after the queued Raft messages but before client requests.
 * - `process` or `flush`, which do the same immediately.
 */

import { must, unreachable } from '../../base/assert.ts'
import { backoffMs } from '../../base/backoff.ts'
import type { GroupId, PeerId } from '../../base/ids.ts'
import { RaftMachine } from '../../core/raft/machine.ts'
import {
  type Entry,
  RAFT_DEFAULTS,
  type RaftEffect,
  type RaftMark,
  type RaftMessage,
  type Role,
  type SnapshotMeta,
} from '../../core/raft/types.ts'
import {
  type Context,
  type Handlers,
  type MessageOf,
  ScopedContext,
  shardOfKey,
  type Task,
  type Timer,
} from '../../runtime/index.ts'
import type { StoreStats } from '../../storage/store.ts'
import { failureDetectorActor, type LivenessProtocol } from '../failure-detector/protocol.ts'
import { DiskAdmission, type DiskLimits } from './admission.ts'
import { reportApplyFailure } from './apply-failure.ts'
import { LeaderLease, withoutEarlyRound } from './leader-lease.ts'
import { type CompactionLimits, LogCompaction } from './log-compaction.ts'
import { type EffectOf, LogStore, type RecoveredRaft } from './log-store.ts'
import type { SnapshotProtocol } from './protocol.ts'
import { type PendingRead, ReadIndexQueue } from './read-index.ts'
import { installSnapshot } from './snapshot-install.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'
import type { Peers, Snapshots, StateMachine } from './state-machine.ts'
import { type LeaderPolicy, Succession, type TransferRejection } from './succession.ts'

export interface RaftLimits extends DiskLimits, CompactionLimits {
  readonly tickMs: number
  readonly electionTicks: number
  /** Idle ticks after which a leader quiesces its group; 0 for never. */
  readonly quiesceTicks: number
  /** Entries that compaction keeps for slow followers. */
  readonly keepEntries: number
  /** Bytes of applied entries that stay in memory. */
  readonly tailBytes: number
  readonly maxUncommittedBytes: number
  readonly snapshotChunkBytes: number
  /** The waiting reads that begin at one time. The others follow in later inputs. */
  readonly maxReadyReads: number
  /** See `RaftConfig`. */
  readonly maxApplyBytes: number
  readonly maxAppendBytes: number
  readonly maxInflightBytes: number
}

export interface RaftPeerOptions<Header> {
  readonly context: Context<LivenessProtocol>
  readonly group: GroupId
  readonly self: PeerId
  readonly recovered: RecoveredRaft
  /** The applied index of the state that was loaded from disk. */
  readonly appliedIndex: number
  readonly limits: RaftLimits
  /** The number of worker shards on this node. */
  readonly workers: number
  readonly diskStats: () => StoreStats
  /** The level at which changes of role and membership are logged. */
  readonly logLevel: 'info' | 'debug'
  /**
   * Picks the voter that campaigns first, from 0 to `voters - 1`. All peers of a group must agree,
   * or the vote splits. Groups should differ, so that their leaders are spread over the nodes.
   */
  readonly firstCandidate: (voters: number) => number
  /** That voter also campaigns as soon as the failure detector reports the leader as silent. */
  readonly fastFailover: boolean
  /**
   * Enables `leaseRead`. All peers of a group must agree. `lastRunMs` is a time by which every
   * earlier run of this peer had ended, or minus infinity if none has followed a leader.
   */
  readonly leases: { readonly lastRunMs: number } | undefined
  readonly policy: LeaderPolicy
  readonly machine: StateMachine
  readonly peers: Peers<Header>
  readonly snapshots: Snapshots<Header>
}

const FIRST_CAMPAIGN_RETRY_MS = 10
const LIVENESS_RECHECK_MS = 1000

const LIVENESS_INPUTS = {
  silent: 'peer-down',
  resumed: 'peer-up',
  restarted: 'peer-up',
  delayed: 'peer-delayed',
} as const

/** Coverage marks that an operator should also see in the log. */
const WARNINGS: Partial<Record<RaftMark, string>> = {
  'raft.disk-stalled': 'leader steps down because its disk has stalled',
  'raft.log-lost': 'acknowledged entries are missing from the log; fetching them from the leader',
}

export class RaftPeer<Header> {
  /** For proposals, membership changes and status. Only this class takes effects. */
  readonly raft: RaftMachine
  readonly admission: DiskAdmission
  readonly #options: RaftPeerOptions<Header>
  readonly #context: Context<LivenessProtocol>
  /** The context of the Raft peer's components. Each of their continuations ends with `process`. */
  readonly #scope: ScopedContext
  readonly #log: LogStore
  readonly #compaction: LogCompaction
  readonly #reads = new ReadIndexQueue()
  readonly #lease: LeaderLease | undefined
  readonly #succession: Succession
  readonly #sender: SnapshotSender<Header>
  readonly #receiver: SnapshotReceiver<Header>
  readonly #tickTimer: Timer
  readonly #campaignTimer: Timer
  readonly #flushTask: Task
  readonly #processTask: Task
  #role: Role = 'follower'
  #term: number
  #leader: PeerId | undefined
  #quiescent = false
  #installing = false
  #stopped = false
  /** Committed entries that wait for `resumeApply`. */
  #paused: readonly Entry[] = []
  #campaignRetries = 0
  #campaignUntilMs = 0
  #nextRecheckMs = Number.NEGATIVE_INFINITY

  /**
   * Does not call the service yet. Throws `CorruptRecord` if the log ends before `appliedIndex`.
   */
  constructor(options: RaftPeerOptions<Header>) {
    const { context, group, self, limits, recovered, appliedIndex, peers, snapshots } = options
    const { hardState, base } = recovered
    const entries = recovered.log.finish(appliedIndex)
    const config = {
      ...RAFT_DEFAULTS,
      self,
      // Peers must get different election timeouts even if their shards have the same seed.
      seed: (context.random(2 ** 31) + self * 0x9e3779b1) % 2 ** 31,
      electionTicks: limits.electionTicks,
      quiesceTicks: limits.quiesceTicks,
      catchUpEntries: limits.keepEntries,
      tailBytes: limits.tailBytes,
      maxApplyBytes: limits.maxApplyBytes,
      maxAppendBytes: limits.maxAppendBytes,
      maxInflightBytes: limits.maxInflightBytes,
      maxUncommittedBytes: limits.maxUncommittedBytes,
    }
    const raft = new RaftMachine(config, { hardState, base, entries, applied: appliedIndex })
    const scope = new ScopedContext(context, () => this.process())
    const admission = new DiskAdmission(context, limits, options.diskStats, {
      majorityHasSpace: (hasOwnSpace) => this.#succession.majorityHasSpace(hasOwnSpace),
      highestDebt: () => this.#succession.highestDebt(),
    })
    const deps = { context: scope, group, raft, snapshots }
    const chunkBytes = limits.snapshotChunkBytes

    this.raft = raft
    this.admission = admission
    this.#options = options
    this.#context = context
    this.#scope = scope
    this.#log = new LogStore(scope, raft, group, hardState)
    this.#lease = options.leases && new LeaderLease(raft.core, options.leases.lastRunMs)
    this.#succession = new Succession({
      ...{ context, raft, policy: options.policy },
      peers: {
        nodeOf: (peer) => peers.refOf(peer)?.node,
        isCorrupt: (peer) => peers.isCorrupt?.(peer) === true,
      },
      electionMs: limits.electionTicks * limits.tickMs,
    })
    this.#sender = new SnapshotSender({ ...deps, peers, chunkBytes })
    this.#receiver = new SnapshotReceiver({ ...deps, admission })
    this.#tickTimer = context.createTimer(() => this.#tick())
    this.#campaignTimer = scope.createTimer(() => this.#tryCampaign())
    this.#flushTask = context.createTask('normal', () => this.flush())
    this.#processTask = context.createTask('consensus', () => this.process())
    this.#term = raft.core.term
    this.#compaction = new LogCompaction(raft, limits, context.nowMs)
  }

  /** The service handles `raft` itself: it fences the sender and calls `receive`. */
  readonly handlers: Handlers<SnapshotProtocol<Header> & LivenessProtocol> = {
    'snapshot-offer': (offer, sender) => {
      this.#receiver.onOffer(offer, sender)
    },
    'snapshot-chunk': (chunk, sender) => {
      this.#receiver.onChunk(chunk, sender)
    },
    liveness: (message) => this.#onLiveness(message),
    'node-impairments': (message) => {
      this.#succession.onImpairments(message)
      this.admission.invalidate()
      this.#succession.advance()
      this.scheduleProcess()
    },
    'await-hand-over': (_, caller) => this.#succession.awaitHandOver(caller),
    resubscribe: () => this.monitorPeers(),
  }

  /** Like `term` and `leader`, this is the value last reported to the state machine. */
  get isLeader(): boolean {
    return this.#role === 'leader'
  }

  get term(): number {
    return this.#term
  }

  get leader(): PeerId | undefined {
    return this.#leader
  }

  get lease(): Pick<LeaderLease, 'isValid'> | undefined {
    return this.#lease
  }

  /**
   * False while a snapshot is being installed, and after `stop`. The rows must not be read then.
   */
  get intact(): boolean {
    return !this.#installing && !this.#stopped
  }

  /** The number of committed entries that are not applied yet. */
  get applyLag(): number {
    return this.raft.core.commit - this.raft.core.applied
  }

  get pendingReads(): number {
    return this.#reads.size
  }

  start(): void {
    // A crash may have left staged rows behind.
    this.#receiver.discard()
    this.monitorPeers()
    this.keepTicking()
  }

  /**
   * Stops permanently: pending reads are aborted, and nothing more is written, applied or
   * installed.
   */
  stop(): void {
    this.#stopped = true
    this.#scope.close()
    this.#tickTimer.cancel()
    this.#campaignTimer.cancel()
    this.#reads.abortAll()
    this.#sender.abortAll()
    this.monitorPeers()
  }

  get isStopped(): boolean {
    return this.#stopped
  }

  /** Steps `raft` with a message from another peer. */
  receive(received: RaftMessage): void {
    if (this.raft.core.down.has(received.from)) this.#recheckLiveness()
    const message = this.#lease ? withoutEarlyRound(received, this.#log.durableTerm) : received
    if (this.#lease?.admits(message, this.#context.nowMs) === false)
      this.#context.mark('leader-lease.vote-refused')
    else this.raft.step({ type: 'message', message })
  }

  /**
   * Transfers the leadership to a voter, or by default to the best other one. Returns the reason if
   * that is refused.
   */
  transfer(to?: PeerId): TransferRejection | undefined {
    const { configuration, self } = this.raft.core
    const others = configuration.voters.filter((peer) => peer !== self)
    const rejection = this.#succession.transferToAny(to === undefined ? others : [to])
    // The message that the peer has recovered may have been lost.
    if (rejection === 'unfit') this.#recheckLiveness()
    this.scheduleFlush()
    return rejection
  }

  // Effects

  scheduleFlush(): void {
    this.#flushTask.schedule()
  }

  scheduleProcess(): void {
    this.#processTask.schedule()
  }

  /** Lets the state machine propose what it has batched, then processes Raft's effects. */
  flush(): void {
    if (this.#stopped) return
    this.#options.machine.onFlush()
    this.process()
  }

  /** Executes the effects that Raft has collected. Must not be called from one of its callbacks. */
  process(): void {
    if (this.#stopped) return
    const token = this.#reads.startBatch()
    if (token !== undefined) {
      this.#lease?.onRoundStarted(token, this.#context.nowMs)
      this.raft.step({ type: 'read-index', token })
    }
    let effects: readonly RaftEffect[]
    do {
      effects = this.raft.take()
      for (const effect of effects) this.#execute(effect)
      // Applying may have led to new proposals. A backlog is applied in later inputs instead.
    } while (this.applyLag === 0 && effects.some(({ type }) => type === 'apply'))
    this.#compactLog()
    this.#releaseReads()
    this.keepTicking()
  }

  #execute(effect: RaftEffect): void {
    switch (effect.type) {
      case 'persist':
        this.#log.persist(effect)
        break
      case 'fetch-log':
        this.#log.fetch(effect)
        break
      case 'compact-log':
        this.#log.compact(effect)
        break
      case 'send':
        this.#send(effect)
        break
      case 'apply':
        this.#apply(effect.entries)
        break
      case 'read-state':
        this.#lease?.onRoundEnded(effect.token, true)
        this.#reads.onConfirmed(effect.token, effect.index)
        this.#releaseReads()
        break
      case 'read-rejected':
        this.#lease?.onRoundEnded(effect.token, false)
        this.#reads.onRefused(effect.token)
        break
      case 'role-change':
        this.#onRoleChange(effect)
        break
      case 'config-changed':
        this.#context.log[this.#options.logLevel]({ ...effect }, 'raft configuration changed')
        this.monitorPeers()
        break
      case 'quiesce':
      case 'wake':
        this.#quiescent = effect.type === 'quiesce'
        break
      case 'send-snapshot':
        this.#sender.send(effect.to, effect.atLeastIndex)
        break
      case 'install-snapshot':
        this.#install(effect.snapshot)
        break
      case 'snapshot-unused':
        this.#receiver.discard()
        break
      case 'mark':
        this.#mark(effect.name)
        break
      default:
        unreachable(effect)
    }
  }

  #send({ to, message, now }: EffectOf<'send'>): void {
    const { peers } = this.#options
    this.#lease?.onSend(message)
    const peer = peers.refOf(to)
    if (peer === undefined) return
    if (now) this.#context.sendNow(peer, peers.envelope(message))
    else this.#context.send(peer, peers.envelope(message))
  }

  #onRoleChange({ role, term, leader }: EffectOf<'role-change'>): void {
    const changed = leader !== this.#leader || term !== this.#term
    this.#role = role
    this.#term = term
    this.#leader = leader
    this.#context.log[this.#options.logLevel]({ role, term, leader }, 'role')
    if (!changed) return
    if (!this.isLeader) {
      this.#sender.abortAll()
      this.#succession.advance()
    }
    this.#options.machine.onLeaderChange()
  }

  #mark(name: RaftMark): void {
    this.#context.mark(name)
    const warning = WARNINGS[name]
    if (warning !== undefined) this.#context.log.warn({}, warning)
  }

  // Apply loop

  /** Passes the entries at which `StateMachine.apply` paused to it again. */
  resumeApply(): void {
    if (this.#stopped) return
    this.#apply(this.#paused)
    this.process()
  }

  #apply(entries: readonly Entry[]): void {
    const { machine, group } = this.#options
    let count: number
    try {
      count = machine.apply(entries)
    } catch (error) {
      reportApplyFailure(this.#context.log, group, entries, error)
      throw error
    }
    this.#paused = entries.slice(count)
    for (let i = 0; i < count; i++) this.#compaction.onApplied((entries[i] as Entry).data.length)
    const last = entries[count - 1]
    if (last !== undefined) this.raft.step({ type: 'applied', index: last.index })
    machine.onApplied()
    this.#releaseReads()
    if (this.applyLag > 0 || this.raft.core.installing) this.scheduleProcess()
  }

  #compactLog(): void {
    if (!this.intact) return
    this.#compaction.compactIfDue()
    // A quiescent group has no tick that would execute the effect.
    if (this.#compaction.trimIfDue(this.#context.nowMs, this.#quiescent)) this.scheduleProcess()
  }

  #install(snapshot: SnapshotMeta): void {
    const { group, snapshots, logLevel } = this.#options
    const { index, term } = snapshot
    const onReloaded = (): void => {
      if (this.#stopped) return
      this.#context.log[logLevel]({ group, index, term }, 'installed a snapshot')
      this.#installing = false
      this.#log.snapshotIndex = index
      this.raft.step({ type: 'snapshot-installed', index })
      this.#receiver.discard()
      this.scheduleProcess()
    }
    const { offer, loader } = must(
      this.#receiver.incoming,
      'the snapshot that Raft accepted is staged',
    )
    this.#installing = true
    snapshots.prepareInstall(offer.header, () => {
      if (this.#stopped) return
      const reload = () => loader.finish(onReloaded)
      installSnapshot(this.#scope, group, snapshot, snapshots.planInstall(), reload)
    })
  }

  // Reads

  /** Calls the read back once the state machine reflects all writes that completed before now. */
  readIndex(read: PendingRead): void {
    this.#reads.add(read)
    this.scheduleFlush()
  }

  /** Like `readIndex`, but needs no round while this peer holds the leader lease. */
  leaseRead(read: PendingRead): void {
    const { nowMs } = this.#context
    if (this.#lease?.isValid(nowMs)) {
      this.#context.mark('leader-lease.read')
      this.#reads.addAt(this.raft.core.commit, read)
      if (this.#lease.needsRenewal(nowMs)) this.#reads.requestRound()
    } else this.#reads.add(read)
    this.scheduleFlush()
  }

  /** Calls the read back once `index` is applied, but never from within this call. */
  awaitApplied(index: number, read: PendingRead): void {
    this.#reads.addAt(index, read)
  }

  abortReads(): void {
    this.#reads.abortAll()
  }

  #releaseReads(): void {
    if (!this.intact) return
    const { maxReadyReads } = this.#options.limits
    if (this.#reads.onApplied(this.raft.core.applied, maxReadyReads)) this.scheduleProcess()
  }

  // Ticks and failure detection

  /** Restarts the ticks of a quiescent group. Call it when `needsTicks` may have become true. */
  keepTicking(): void {
    if (this.#tickTimer.pending || this.#stopped) return
    const { machine, limits } = this.#options
    const isIdle = this.#quiescent && this.#reads.size === 0
    if (isIdle && !machine.needsTicks && !this.#succession.isDue) return
    // Aligned with the clock, so that all groups of a shard tick in one turn and share frames.
    this.#tickTimer.start(limits.tickMs - (this.#context.nowMs % limits.tickMs))
  }

  #tick(): void {
    const { machine, limits } = this.#options
    const diskWaitTicks = Math.floor(this.#context.diskWaitMs / limits.tickMs)
    if (!this.#quiescent && !this.#lease?.holdsTick(this.#context.nowMs))
      this.raft.step({ type: 'tick', diskWaitTicks, isUnfit: this.#succession.hasFitterVoter })
    this.#succession.advance()
    this.#reads.expire(this.#context.nowMs)
    this.#receiver.onTick()
    machine.onTick()
    this.flush()
  }

  /**
   * Subscribes to the liveness of the members' nodes, so that a quiescent group needs no
   * heartbeats.
   */
  monitorPeers(): void {
    const { self } = this.#context
    const { peers, workers } = this.#options
    const others = this.#stopped ? [] : peers.members().filter(({ node }) => node !== self.node)
    const nodes = [...new Set(others.map(({ node }) => node))]
    const up = others.filter(({ peer }) => !this.raft.core.down.has(peer))
    const believedSilent = nodes.filter((name) => !up.some(({ node }) => node === name))
    const detector = failureDetectorActor.ref(self.node, String(shardOfKey(self.key, workers)))
    this.#context.sendNow(detector, { kind: 'subscribe', subscriber: self, nodes, believedSilent })
  }

  /**
   * A peer that is believed to be down has sent a message, so a notification may have been lost.
   * The failure detector decides, because a peer whose disk has stalled still answers heartbeats.
   */
  #recheckLiveness(): void {
    if (this.#context.nowMs < this.#nextRecheckMs) return
    this.#nextRecheckMs = this.#context.nowMs + LIVENESS_RECHECK_MS
    this.monitorPeers()
  }

  #onLiveness({ node, state }: MessageOf<LivenessProtocol, 'liveness'>): void {
    const { peers, fastFailover } = this.#options
    const affected = peers.members().filter((member) => member.node === node)
    const type = LIVENESS_INPUTS[state]
    for (const { peer } of affected) this.raft.step({ type, peer })
    if (state === 'restarted') this.raft.step({ type: 'wake' })
    const lostLeader = state === 'silent' && affected.some(({ peer }) => peer === this.#leader)
    if (fastFailover && lostLeader && this.#isFirstCandidate()) this.#campaignOnce()
    this.scheduleProcess()
  }

  // Elections

  /**
   * Campaigns without waiting for the election timeout. Other peers may still be starting, so it
   * retries with a backoff for one election timeout, or until there is a leader.
   */
  campaign(): void {
    const { electionTicks, tickMs } = this.#options.limits
    this.#campaignUntilMs = this.#context.nowMs + electionTicks * tickMs
    this.#campaignRetries = 0
    this.#tryCampaign()
    this.scheduleProcess()
  }

  /**
   * Campaigns if this peer is the group's first candidate among the fittest voters that are not
   * silent.
   */
  campaignIfFirstCandidate(): void {
    if (this.#isFirstCandidate()) this.campaign()
  }

  #isFirstCandidate(): boolean {
    const { configuration, down, self } = this.raft.core
    const voters = this.#succession.fittest(configuration.voters.filter((peer) => !down.has(peer)))
    return voters.length > 0 && voters[this.#options.firstCandidate(voters.length)] === self
  }

  #campaignOnce(): void {
    if (!this.#lease?.hasPromised(this.#context.nowMs)) this.raft.step({ type: 'campaign' })
  }

  #tryCampaign(): void {
    const { leader, role } = this.raft.core
    if (leader !== undefined) return
    // A candidate's votes may be in flight, and a new campaign would invalidate them.
    if (role !== 'candidate') this.#campaignOnce()
    const { tickMs } = this.#options.limits
    const delayMs = backoffMs(FIRST_CAMPAIGN_RETRY_MS, tickMs, this.#campaignRetries++)
    if (this.#context.nowMs + delayMs < this.#campaignUntilMs) this.#campaignTimer.start(delayMs)
  }
}
