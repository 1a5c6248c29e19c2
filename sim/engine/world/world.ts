/**
 * A simulated cluster: nodes on one scheduler and one network, and the checkers that observe them
 * during the run.
 */

import { groupActor } from '../../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import type { ClockInspection } from '../../../src/actors/flaredb/clock/actor.ts'
import { clockActor } from '../../../src/actors/flaredb/clock/protocol.ts'
import type { FlareNodeOptions, FlareOptions } from '../../../src/actors/flaredb/options.ts'
import type { RegionInspection } from '../../../src/actors/flaredb/region/status.ts'
import type { AuditedNodeOptions } from '../../../src/actors/iam/audit/options.ts'
import { ROSTER_KEY, rosterRecord } from '../../../src/actors/membership/rows.ts'
import {
  GROUP_LIMITS,
  type GroupLimits,
  type NodeActorDeps,
  type NodeActorOptions,
} from '../../../src/actors/options.ts'
import { must } from '../../../src/base/assert.ts'
import type { Bytes } from '../../../src/base/bytes.ts'
import { type GroupId, groupId, type NodeName, nodeName } from '../../../src/base/ids.ts'
import { type Log, NOOP_LOG } from '../../../src/base/ports.ts'
import { parseLabel } from '../../../src/core/membership/failure-domains.ts'
import type { ActorDefinition } from '../../../src/runtime/index.ts'
import type { ActorEvent } from '../../../src/runtime/platform.ts'
import type { Shard, ShardProgram } from '../../../src/runtime/shard.ts'
import { STORE_LIMITS, type StoreLimits } from '../../../src/storage/shard-store.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import type { OpenArea } from '../../../src/storage/values/area.ts'
import { unfencedWrite } from '../checkers/fencing.ts'
import { KvObserver } from '../checkers/kv-observer.ts'
import { LeadershipChecker } from '../checkers/leadership.ts'
import { PinObserver, RaftChecker } from '../checkers/raft-groups.ts'
import { FlareInvariants } from '../checkers/regions/invariants.ts'
import { isRemoved, RosterChecker } from '../checkers/rosters.ts'
import { keyText } from '../checkers/timeline.ts'
import {
  configuredNodeOf,
  electionTimeoutFactor,
  hasUdp,
  labelsOf,
  layoutOf,
  nodeNames,
  pathBetween,
  type Schedule,
} from '../faults/schedule.ts'
import type { SimMark } from '../marks.ts'
import type { ReachObserver } from '../reach.ts'
import type { Violation } from '../report.ts'
import { Recorder } from '../trace/recorder.ts'
import type { RecordOptions } from '../trace/types.ts'
import { NodeClock } from './clock.ts'
import { SimDisk } from './disk.ts'
import { RELEASES } from './identity-files.ts'
import { type Member, memberOn, regionOn } from './inspection.ts'
import { MemberLists } from './member-lists.ts'
import { MicrotaskDrain } from './microtasks.ts'
import { Network } from './network.ts'
import { SimNode } from './node.ts'
import { Randomness } from './random.ts'
import { Scheduler } from './scheduler.ts'
import { auditOptions, flareOptions } from './service-options.ts'
import { KEEP_REVISIONS, KV_SLICES, RAFT_SLICES, SHARD_SLICES, workBound } from './slices.ts'
import { WorkChecker } from './work.ts'

export const GROUP = groupId('chainfire')
/** The groups that every voter and learner hosts. */
export const GROUPS = [GROUP, SYSTEM]

/** Checkers learn of applied state when it is durable, so they are sharpest with a short delay. */
const LAZY_MS = [0, 0, 10, 500]

const CORRUPT_CHECK_MS = 1000

/**
 * A cluster from config files starts this long before time 0, so that the timeline finds it formed
 * and balanced.
 */
const WARM_UP_US = 30_000_000

const SMALL_SEGMENTS: StoreLimits = {
  segmentBytes: 3000,
  segments: 3,
  moveBytes: 512,
  reclaimBytes: 16_384,
  largeBytes: 256,
  checkMs: 500,
  quietMs: 2000,
}

/** FlareDB's workloads write short values, so their files have little garbage to collect. */
const SMALL_FLARE_SEGMENTS: StoreLimits = { ...SMALL_SEGMENTS, reclaimBytes: 512 }

/** Small limits, so that short runs reach states that take real clusters days. */
const SMALL_LIMITS: Partial<GroupLimits> = {
  ...RAFT_SLICES,
  keepRevisions: KEEP_REVISIONS,
  requestTimeoutMs: 3000,
  backupIdleMs: 3000,
  snapshotChunkBytes: 512,
  sliceRecords: 2,
  valueCacheBytes: 4096,
  largeValueCacheBytes: 128,
  largeValuePageBytes: 2,
  compactionBatchLimit: 20,
  watchSliceItems: 4,
  watchSliceBytes: 105,
  watchProgressMs: 5000,
}

/** What the nodes of a run execute. The engine itself imports no actor. */
export interface NodeActors {
  /** Returns the actors of a node. It is called whenever a shard starts. */
  define(options: NodeActorOptions, deps: NodeActorDeps): ActorDefinition[]
  readonly ports: NonNullable<ShardProgram['ports']>
  /** Returns the key of the actor that runs a Raft group. */
  actorKeyOf(group: GroupId): string
  /** Returns the services' areas of large values, as one shard opens them. */
  valueAreasOf?(options: NodeActorOptions, deps: NodeActorDeps, shard: number): OpenArea[]
  /** The nodes have only a user's plain actors. `MemberLists` stands in for their roster. */
  readonly lacksBase?: boolean
}

/** How a suite changes what the nodes run. */
export interface ProgramOverrides {
  /** Replaces the list of a node's actors, which by default comes from the run's `NodeActors`. */
  defineActors?(options: NodeActorOptions, deps: NodeActorDeps): ActorDefinition[]
  /** Whether an input that does too much work is a violation. Default: true. */
  readonly boundsWork?: boolean
  /** With `workload.runtime`, this replaces Plasma's services and their checkers. */
  readonly standalone?: StandaloneProgram
}

export interface StandaloneProgram {
  programOf(node: SimNode, deps: NodeActorDeps): ShardProgram
  /** Is called after each turn of any shard of this node. */
  onTurn(node: SimNode): void
  onActorEvent(event: ActorEvent): void
  /** Encoded envelopes are sent to another node, in these frames. */
  onTransmit(envelopes: readonly unknown[], frames: readonly Bytes[]): void
  /** Tells the actors of a node without the base that its list of members has changed. */
  onMembersChange(node: SimNode): void
  /** Returns the node that the role `leader` selects. */
  leader(): SimNode | undefined
}

/** A shard of a running node, with what the node's actors were given. */
export interface RunningShard {
  readonly node: SimNode
  readonly number: number
  readonly shard: Shard
  readonly options: FlareNodeOptions & AuditedNodeOptions
  readonly deps: NodeActorDeps
}

export interface ShardListener {
  onStart(shard: RunningShard): void
  onEnd(shard: Shard): void
}

interface WorldEvents {
  /** A node's process or one of its shards has exited. */
  onExit(node: string, shard: number | undefined): void
  /** A node has exited because a write found its disk full. `onExit` was called too. */
  onFullDiskExit?(node: string): void
  /** A node reached a coverage mark. */
  mark(name: SimMark, node: string): void
  suite?(): ProgramOverrides
}

export class World {
  readonly scheduler: Scheduler
  readonly randomness: Randomness
  readonly network: Network
  /** Set only in a recorded run. */
  readonly recorder: Recorder | undefined
  /** Set only if the run records its reach. */
  reach: ReachObserver | undefined
  readonly microtasks = new MicrotaskDrain()
  /** They hear of the shards of all nodes, except in a simulation of runtime actors. */
  readonly shardListeners = new Set<ShardListener>()
  /** The Raft group under test: Chainfire's group, or the system group in FlareDB runs. */
  readonly group: GroupId
  readonly replicatedGroups: readonly GroupId[]
  /** Observes the group under test. */
  readonly observer: KvObserver
  /** Observes the system group, which stores the roster and IAM's records. */
  readonly systemObserver = new KvObserver(SYSTEM)
  readonly rosters = new RosterChecker({
    mark: (name, node) => this.mark(name, node),
    report: (invariant, message) => this.#isRestored || this.reportViolation(invariant, message),
    // The checker of Raft groups does not follow nodes of runtime actors.
    hadRole: (node, role) =>
      this.isStandalone || GROUPS.every((group) => this.groups.hadRole(node, group, role)),
  })
  /** Set only if the nodes lack the base, and so have no roster. */
  readonly memberLists: MemberLists | undefined
  readonly groups: RaftChecker
  /** Set only in FlareDB runs. */
  readonly flare: FlareInvariants | undefined
  /** Crashes and other violations that do not belong to a specific checker. */
  readonly violations: Violation[] = []
  /**
   * The first exception that the supervisor has hidden by a restart. The run goes on, to show its
   * effects.
   */
  exception: Violation | undefined
  readonly #chainfireObserver = new KvObserver(GROUP)
  readonly #pins = new Map(GROUPS.map((group) => [group as string, new PinObserver(group)]))
  readonly #nodes = new Map<string, SimNode>()
  /** By node, what its latest shard was started with. */
  readonly #programs = new Map<string, Pick<RunningShard, 'options' | 'deps'>>()
  readonly #leadership: LeadershipChecker
  readonly #work: WorkChecker
  readonly #schedule: Schedule
  readonly #events: WorldEvents
  readonly #log: Log
  readonly #actors: NodeActors
  readonly #options: FlareOptions | undefined
  #isRestored = false

  /**
   * @param options Runs FlareDB next to Chainfire's group although the schedule does not configure
   *   it.
   */
  constructor(
    actors: NodeActors,
    schedule: Schedule,
    events: WorldEvents,
    log: Log = NOOP_LOG,
    options: FlareOptions | undefined = undefined,
    record: RecordOptions | undefined = undefined,
  ) {
    this.#actors = actors
    this.#schedule = schedule
    this.#events = events
    this.#log = log
    this.#work = new WorkChecker(workBound(schedule.workload), (message) =>
      this.reportViolation('work', message),
    )
    const { flare, configured } = schedule.cluster
    const slowness = electionTimeoutFactor(schedule.cluster)
    this.#leadership = new LeadershipChecker(this, slowness)
    this.group = (flare === undefined || configured) && !this.isStandalone ? GROUP : SYSTEM
    this.replicatedGroups = this.isStandalone ? [SYSTEM] : GROUPS
    this.observer = this.#observerOf(this.group)
    const onSituation = (name: SimMark, node: string): void => {
      if (name === 'raft.elected') this.#leadership.checkLeases()
      events.mark(name, node)
    }
    this.groups = new RaftChecker(
      (node, group) => this.#observerOf(group).lastEntryOn(node),
      onSituation,
    )
    this.systemObserver.logs.onEntry = (entry) => {
      const key = unfencedWrite(entry)
      if (key !== undefined)
        this.reportViolation(
          'flare.fence',
          `entry ${entry.index} of the system group writes ${key} without comparing the epoch`,
        )
    }
    this.systemObserver.onVersion = ({ key, kv }, disk) => {
      if (kv === undefined || keyText(key) !== ROSTER_KEY) return
      this.rosters.onStored(rosterRecord.decode(kv.value), kv.modRevision, disk)
    }

    if (configured?.[0]) this.#options = configured[0].tree.flare
    else this.#options = flare === undefined ? options : flareOptions(flare, schedule.cluster)
    this.flare = flare && new FlareInvariants((name) => this.#wallMs(name), onSituation)
    this.randomness = new Randomness(schedule.seed)
    const startUs = configured ? -slowness * WARM_UP_US : 0
    this.scheduler = new Scheduler(this.randomness.stream('sched', ''), startUs)
    this.recorder = record && new Recorder(this.scheduler, record)
    const names = nodeNames(schedule.cluster).map(nodeName)
    this.network = new Network(
      this.scheduler,
      this.randomness,
      names,
      (a, b) => pathBetween(schedule, a, b),
      (name) => hasUdp(schedule.cluster, name),
    )
    if (actors.lacksBase)
      this.memberLists = new MemberLists(this, (node) => this.#standalone.onMembersChange(node))
    for (const name of names) this.#nodes.set(name, this.#createNode(name))
  }

  /** Whether the nodes run a user's runtime actors instead of Plasma's services. */
  get isStandalone(): boolean {
    return this.#schedule.workload.runtime === true
  }

  get #standalone(): StandaloneProgram {
    return must(
      this.#events.suite?.().standalone,
      'only a suite of runtime actors runs this schedule',
    )
  }

  #observerOf(group: string): KvObserver {
    return group === SYSTEM ? this.systemObserver : this.#chainfireObserver
  }

  /** The cluster time of each member, in Unix milliseconds. */
  clusterTimesMs(): number[] {
    return this.members.map(({ name }) => this.#wallMs(name))
  }

  /** The latest cluster time among the node's shards. */
  #wallMs(name: string): number {
    const { shards, setup } = this.node(name)
    const clocks = shards.map((shard, i) => shard?.inspectActor(clockActor, String(i)))
    const origins = clocks.flatMap((clock) => (clock ? [(clock as ClockInspection).originMs] : []))
    const nowMs = setup.clock.monotonicMs()
    return origins.length === 0 ? setup.clock.wallMs() : nowMs + Math.max(...origins)
  }

  /** All nodes of the run, including those that have not joined yet or were removed. */
  get nodes(): readonly SimNode[] {
    return [...this.#nodes.values()]
  }

  /** The nodes that the latest roster names. */
  get members(): readonly SimNode[] {
    if (this.memberLists) return this.memberLists.latest.map((name) => this.node(name))
    const roster = this.rosters.latest
    const names =
      roster === undefined ? this.initialMembers : roster.members.map(({ name }) => name)
    return this.nodes.filter(({ name }) => names.includes(name))
  }

  /** The members that host the groups. */
  get replicas(): readonly SimNode[] {
    return this.members.filter(({ isStore }) => !isStore)
  }

  /** The configured number of replicas of a region. Undefined without FlareDB. */
  get regionReplicas(): number | 'auto' | undefined {
    return this.#options?.placement.replicas
  }

  node(name: string): SimNode {
    return must(this.#nodes.get(name), `unknown node ${name}`)
  }

  get initialMembers(): readonly NodeName[] {
    return nodeNames(this.#schedule.cluster).slice(0, this.#schedule.cluster.nodes).map(nodeName)
  }

  /**
   * Returns the node's member of the group, if the node is running and has recovered it from disk.
   */
  member(node: SimNode, group = this.group): Member | undefined {
    for (const shard of node.shards) {
      const member = shard && memberOn(shard, group)
      if (member) return member
    }
    return undefined
  }

  /** Returns the node that considers itself leader in the highest term. */
  leader(group?: GroupId): SimNode | undefined {
    if (this.isStandalone && group === undefined) return this.#standalone.leader()
    let best: { readonly node: SimNode; readonly term: number } | undefined
    for (const node of this.nodes) {
      const core = this.member(node, group)?.raft.core
      if (core?.role !== 'leader') continue
      if (best === undefined || core.term > best.term) best = { node, term: core.term }
    }
    return best?.node
  }

  /** Whether the node is the serving leader of any region. */
  leadsRegion(node: SimNode): boolean {
    return this.regionsOn(node).some(({ serving }) => serving)
  }

  /** Returns the region peers that are running on the node. */
  regionsOn({ shards }: SimNode): readonly RegionInspection[] {
    const ids = this.flare?.disks.ids() ?? []
    return shards.flatMap((shard) =>
      shard === undefined ? [] : ids.flatMap((id) => regionOn(shard, id) ?? []),
    )
  }

  /** Returns the shard that hosts the node's member of the group. */
  groupShard(node: SimNode): Shard | undefined {
    return node.shards.find((shard) => shard?.inspectActor(groupActor, this.group) !== undefined)
  }

  /**
   * Puts a restored store on the disk of a node that has not started. The checkers of logs cannot
   * follow it from there.
   */
  restore({ name, setup: { disk } }: SimNode, ops: readonly StoreOp[]): void {
    this.#isRestored = true
    disk.preload(ops)
    this.flare?.stopFollowingRegions()
    disk.onBatchDurable = (batch) => this.flare?.onDurable(name, batch, this.scheduler.nowUs)
    disk.onLogDurable = () => {}
  }

  /** Crashes the node and erases its disk. */
  wipe(node: SimNode): void {
    const { name } = node
    this.onExit(name)
    node.wipe()
    for (const group of GROUPS) this.#observerOf(group).onWipe(name)
    this.groups.onWipe(
      name,
      (group, peer) => this.#pins.get(group)?.isPinnedElsewhere(name, peer) === true,
    )
  }

  onExit(node: string, shard?: number): void {
    this.#events.onExit(node, shard)
  }

  mark(name: SimMark, node: string): void {
    this.#events.mark(name, node)
  }

  #createNode(name: NodeName): SimNode {
    const { scheduler, randomness, network, isStandalone, memberLists } = this
    const { cluster, clocks } = this.#schedule
    const config = configuredNodeOf(cluster, name)?.tree
    const disk = new SimDisk(scheduler, randomness.stream('disk', name), name)
    const clock = clocks[name] ?? { skewMs: 0, driftPpm: 0 }
    // Start offsets add to wall clock skew. TTLs and tokens can be checked only if the skew is
    // known. A user's nodes get only the skew that the schedule gives them.
    const hasTtls = cluster.flare !== undefined && !this.#schedule.workload.actors
    const hasSmallSkew = hasTtls || cluster.iam || config || isStandalone
    const maxOffsetUs = hasSmallSkew ? 1 : 1_000_000_000
    const startUs = randomness.stream('clock', name).below(maxOffsetUs)
    const node: SimNode = new SimNode({
      name,
      config: {
        members: this.initialMembers,
        settings: [['access', cluster.iam ? 'iam' : 'open']],
      },
      isStandalone,
      admits: memberLists && ((peer) => memberLists.admits(node, peer)),
      ...layoutOf(this.#schedule),
      ...(config && { workers: config.workers, userThreads: config.userThreads }),
      scheduler,
      microtasks: this.microtasks,
      randomness,
      network,
      disk,
      segmentLimits: config ? STORE_LIMITS : cluster.flare ? SMALL_FLARE_SEGMENTS : SMALL_SEGMENTS,
      valueGroup: GROUP,
      valueAreasOf: (shard) => {
        const program = this.#programs.get(name)
        return (program && this.#actors.valueAreasOf?.(program.options, program.deps, shard)) ?? []
      },
      actorKeyOf: (group) => this.#actors.actorKeyOf(group),
      clock: new NodeClock(scheduler, clock, startUs),
      log: this.#log,
      recorder: this.recorder,
      program: (deps) =>
        isStandalone ? this.#standalone.programOf(node, deps) : this.#program(node, deps),
      events: {
        mark: (mark) => this.#events.mark(mark, name),
        actor: (event) => {
          if (isStandalone) this.#standalone.onActorEvent(event)
          else if (event.type === 'failed') {
            this.reportViolation(
              'actor',
              `${name}: actor ${event.address.kind} failed permanently: ${event.reason}`,
            )
          } else if (event.type === 'restarting' && !event.reason.startsWith('fault injected')) {
            const message = `${name}: actor ${event.address.kind} restarts: ${event.reason}`
            this.exception ??= { invariant: 'exception', message, atUs: scheduler.nowUs }
          }
        },
        onShardStart: (shard, number) => {
          const program = this.#programs.get(name)
          if (program === undefined) return
          for (const listener of this.shardListeners)
            listener.onStart({ node, number, shard, ...program })
        },
        onShardEnd: (shard) => {
          this.flare?.onCrash(name, shard, scheduler.nowUs)
          for (const listener of this.shardListeners) listener.onEnd(shard)
        },
        onTurn: (shard) =>
          isStandalone ? this.#standalone.onTurn(node) : this.#checkInvariants(node, shard),
        onTransmit: (envelopes, frames) => {
          if (isStandalone) this.#standalone.onTransmit(envelopes, frames)
        },
        onDiskRaised: () => this.mark('upgrade.disk-raised', name),
        onRosterSeen: (roster) => this.rosters.observe(roster, name),
        onRosterCached: (roster) => this.rosters.onCached(roster, node),
        onPeerInput: (key) => this.rosters.onPeerInput(node, key),
        onViolation: (invariant, message) => this.reportViolation(invariant, message),
        onExit: (_node, reason) => this.#onFatalExit(name, reason),
        onError: (_node, error) => this.#onError(name, error),
      },
    })
    disk.onLogOverwrite = (problem) => this.reportViolation('raft', `${name}: ${problem}`)
    if (isStandalone) return node
    // Only a run that installs releases starts at the previous cluster version.
    if (this.#schedule.timeline.some(({ fault }) => fault.kind === 'install')) node.release = 'old'
    disk.onBatchDurable = (ops) => {
      for (const [group, pins] of this.#pins) {
        this.#observerOf(group).onDurable(name, ops, scheduler.nowUs)
        pins.onDurable(name, ops)
      }
      this.flare?.onDurable(name, ops, scheduler.nowUs)
    }
    disk.onLogDurable = (op) => {
      const logs = this.#pins.has(op.group)
        ? this.#observerOf(op.group).logs
        : this.flare?.followsRegions
          ? this.flare.disks.logsOf(op.group)
          : undefined
      logs?.onLogDurable(name, op, scheduler.nowUs)
    }
    return node
  }

  #checkInvariants(node: SimNode, shard: Shard): void {
    if (this.#isRestored) return
    const { nowUs } = this.scheduler
    this.groups.check(node, shard, GROUPS, nowUs)
    this.flare?.check(node, shard, nowUs)
    this.#leadership.check()
    this.rosters.checkRelease(node, RELEASES[node.release].max)
  }

  #program({ name, files, isStore, setup }: SimNode, deps: NodeActorDeps): ShardProgram {
    const { cluster, workload } = this.#schedule
    const { compactEntries, keepEntries } = cluster
    const slices = KV_SLICES[this.#schedule.seed % KV_SLICES.length]
    const limits = {
      ...GROUP_LIMITS,
      ...SMALL_LIMITS,
      ...slices,
      maxUncommittedBytes: cluster.flare?.uncommittedBytes ?? GROUP_LIMITS.maxUncommittedBytes,
      compactEntries,
      keepEntries,
      ...(workload.maintenance && {
        corruptCheckMs: CORRUPT_CHECK_MS,
        quotaBytes: workload.quotaBytes ?? 0,
      }),
    }
    const config = configuredNodeOf(cluster, name)?.tree
    const options = {
      node: name,
      initialMembers: this.#isRestored ? [name] : this.initialMembers,
      groups: isStore ? [] : GROUPS,
      workers: setup.workers,
      userThreads: setup.userThreads,
      publicKey: files.key,
      incarnation: files.incarnation,
      rejoin: files.rejoined,
      limits,
      flare: this.#options && { ...this.#options, labels: labelsOf(cluster, name).map(parseLabel) },
      ...config,
      ...(cluster.iam && { audit: auditOptions(name) }),
    }
    this.#programs.set(name, { options, deps })
    const suite = this.#events.suite?.()
    return {
      actors: (suite?.defineActors?.(options, deps) ?? this.#actors.define(options, deps)).map(
        (definition) => (suite?.boundsWork === false ? definition : this.#work.wrap(definition)),
      ),
      ports: this.#actors.ports,
      local: cluster.messages,
      // A page of the real size would be several files of the simulated store (`compactor.ts`).
      limits:
        config && !workload.loaders
          ? {}
          : {
              page: {
                ...SHARD_SLICES.page,
                rows: cluster.flare?.pageRows ?? SHARD_SLICES.page.rows,
              },
              lazyMs: LAZY_MS[this.#schedule.seed % LAZY_MS.length] as number,
            },
    }
  }

  /**
   * A fatal exit is a violation unless the node was removed, or its disk is full, damaged or wiped.
   */
  #onFatalExit(name: string, reason: string): void {
    this.scheduler.note(name, 'ended', reason.length, reason)
    this.#events.onExit(name, undefined)
    if (reason.includes('ENOSPC')) {
      this.#events.onFullDiskExit?.(name)
      return
    }
    const { wipes, files, key, setup } = this.node(name)
    if (setup.disk.corrupted && reason.includes('start with --rejoin')) {
      this.mark('disk.damage-detected', name)
      return
    }
    const roster = this.rosters.latest
    if (
      roster !== undefined &&
      isRemoved(roster, { name, key }) &&
      reason.includes('was removed')
    ) {
      this.mark('member.removed-exits', name)
      return
    }
    if (wipes > 0 && (files.roster === undefined || reason.includes('another data directory')))
      return
    this.reportViolation('node', `${name} exited unexpectedly: ${reason}`)
  }

  #onError(name: string, error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.reportViolation('thrown', `${name}: ${text}`)
  }

  /** Whether any checker that runs during the simulation has found a violation. */
  get hasViolation(): boolean {
    return (
      this.violations.length > 0 ||
      this.groups.violations.length > 0 ||
      this.#chainfireObserver.violations.length > 0 ||
      this.systemObserver.violations.length > 0 ||
      this.flare?.hasViolation === true
    )
  }

  /** Returns the violations of all checkers that run during the simulation. */
  allViolations(): Violation[] {
    const sources = [this, this.groups, this.#chainfireObserver, this.systemObserver, this.flare]
    return sources.flatMap((source) => source?.violations ?? [])
  }

  reportViolation(invariant: string, message: string): void {
    this.violations.push({ invariant, message, atUs: this.scheduler.nowUs })
  }
}
