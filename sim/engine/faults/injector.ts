/**
 * Injects the faults of a schedule, like Jepsen's nemesis. Targets are resolved when a step fires.
 * If two lasting faults of the same kind overlap, the first to end ends both.
 */

import { groupActor } from '../../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import { membershipActor } from '../../../src/actors/membership/protocol.ts'
import { must } from '../../../src/base/assert.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { memberNamed } from '../../../src/core/membership/roster.ts'
import { lastShard } from '../../../src/runtime/index.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import type { Violation } from '../report.ts'
import { DEFAULT_FREE_BYTES, DEFAULT_SYNC_US, type SimDisk } from '../world/disk.ts'
import { NORMAL_CONDITIONS } from '../world/network.ts'
import type { SimNode } from '../world/node.ts'
import type { RandomStream } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { corrupt } from './corruption.ts'
import { intrude } from './intruder.ts'
import { ListChanges } from './list-changes.ts'
import { type Administrator, type ChangeEvents, MemberChanges } from './member-changes.ts'
import { MisconfiguredProcess, runsOnOtherMachine } from './misconfigured.ts'
import {
  type CallFault,
  type CallFaults,
  type FaultOf,
  type MarkTrigger,
  nodesMatching,
  type PersistPoint,
  type Schedule,
  type Step,
  type Target,
} from './schedule.ts'
import { StepResults } from './step-results.ts'
import { Targets } from './targets.ts'

type DiskFault = FaultOf<
  'slow-disk' | 'slow-reads' | 'slow-compaction' | 'stall-disk' | 'full-disk'
>

/** Starts the fault and returns a function that ends it. */
function impairDisk(disk: SimDisk, fault: DiskFault): () => void {
  switch (fault.kind) {
    case 'slow-disk':
      disk.syncUs = fault.syncUs
      return () => {
        disk.syncUs = DEFAULT_SYNC_US
      }
    case 'slow-reads':
      disk.slowReads = fault
      return () => {
        disk.slowReads = undefined
      }
    case 'slow-compaction':
      return disk.compactor.slowDown(fault.bytesPerSecond, fault.backlogBytes)
    case 'stall-disk':
      disk.stall(true)
      return () => disk.stall(false)
    case 'full-disk':
      disk.freeBytes = fault.freeBytes
      return () => {
        disk.freeBytes = DEFAULT_FREE_BYTES
      }
  }
}

const NO_LINKS = 'it selects no link between two nodes'
const REJOIN_US = 2_000_000
/** The times after a removal at which the removed nodes try to return. */
const INTRUSIONS_US = [100_000, 4_000_000]

export interface InjectorEvents {
  /** A fault was injected on these nodes, by `step` unless it is only a consequence of one. */
  onFault(kind: string, nodes: readonly string[], step: Step | undefined): void
  /** A change of the members of runtime actors was requested. */
  onMemberChange?(kind: string): void
  /** Sends an administrative request to FlareDB's placement driver. */
  submitAdminRequest?(fault: FaultOf<'region' | 'store'>): void
  /** Makes a scripted client's call. `resolveNode` may be called later, when the client is free. */
  submitCall?(step: Step, call: FaultOf<'call'>, resolveNode: () => string): void
  /** Suspends a scripted client, and returns a function that resumes it. */
  pauseClient?(client: string): () => void
  /** Makes one round of a probe's calls. */
  probe?(node: SimNode, calls: FaultOf<'probe'>['calls']): void
  /** Pauses or resumes the workload. */
  setIdle(on: boolean): void
}

export class Injector {
  /** The faults that the clients' channels and transports apply. */
  readonly callFaults: CallFaults = {}
  readonly #world: World
  readonly #schedule: Schedule
  readonly #events: InjectorEvents
  readonly #results = new StepResults()
  /** The step that is being injected. */
  #step!: Step
  #targets!: Targets
  /** The number of steps that are scheduled, or wait for a stage of a write. */
  #waiting = 0
  readonly #changes: Administrator
  /** Functions that end the active faults. */
  readonly #active = new Set<() => void>()
  /** Wiped nodes that rejoin under a new member id. */
  readonly #rejoins = new Set<string>()
  readonly #heldDown = new Set<SimNode>()
  /** Set once a disk was wiped or damaged. */
  #diskLost = false
  #healed = false
  #stopped = false

  constructor(world: World, schedule: Schedule, events: InjectorEvents) {
    this.#world = world
    this.#schedule = schedule
    this.#events = events
    const changeEvents: ChangeEvents = {
      start: (node) => this.#start(node),
      onFault: (kind, node) => this.#announce(kind, [node]),
    }
    this.#changes = world.memberLists
      ? new ListChanges(world, world.memberLists, changeEvents)
      : new MemberChanges(world, changeEvents)
  }

  /** Starts the initial members and the timeline. */
  start(): void {
    for (const name of this.#world.initialMembers) this.#world.node(name).start()
    for (const { config, role } of this.#schedule.cluster.configured ?? []) {
      const join = { kind: 'join', node: config.node, role } as const
      if (role !== 'voter') this.#changes.submit(this.#world.node(config.node), join)
    }
    for (const step of this.#schedule.timeline) {
      if (step.on === undefined) this.#scheduleStep(step, step.atUs, undefined)
    }
  }

  /** Schedules the steps that this occurrence of a coverage mark on `node` triggers. */
  onMark({ mark, occurrence }: MarkTrigger, node: string): void {
    if (mark === 'roster.removed') {
      for (const delayUs of INTRUSIONS_US) this.#after(delayUs, node, () => intrude(this.#world))
    }
    if (mark === 'disk.damage-detected') this.#after(0, node, () => this.#replaceDisk(node))
    for (const step of this.#schedule.timeline) {
      if (step.on?.mark !== mark || step.on.occurrence !== occurrence) continue
      this.#scheduleStep(step, this.#world.scheduler.nowUs + step.atUs, node)
    }
  }

  #scheduleStep(step: Step, atUs: number, triggerNode: string | undefined): void {
    this.#waiting++
    const fire = (): void => {
      this.#waiting--
      if (this.#healed) return
      this.#step = step
      this.#targets = this.#targetsOf(step, triggerNode)
      this.#world.recorder?.spans.onStep(step)
      this.#fire(step, triggerNode)
    }
    // With a fixed tie-breaker, removing a step leaves the run before it unchanged.
    this.#world.scheduler.at(atUs, { node: '', kind: `fault.${step.fault.kind}` }, fire, 0)
  }

  /** Whether no step is scheduled and no lasting fault is in effect. */
  get finished(): boolean {
    return this.#waiting === 0 && this.#active.size === 0
  }

  /** Reports the steps that had no effect, given the counts of the run's marks. */
  skippedSteps(marks: Readonly<Record<string, number>>): Violation[] {
    return this.#results.violations(this.#schedule.timeline, marks)
  }

  /** Describes the membership changes that have not been accepted or refused yet. */
  pendingChanges(): string[] {
    return this.#changes.pending()
  }

  /** Ends all faults and starts every node that is down, unless it is dead or has not joined. */
  heal(): void {
    this.#healed = true
    this.#changes.heal()
    for (const undo of [...this.#active]) undo()
    this.#active.clear()
    for (const node of this.#world.nodes) {
      node.pause(false)
      if (!node.up) this.#start(node)
    }
  }

  #fire(step: Step, trigger: string | undefined): void {
    const { fault, forUs } = step
    switch (fault.kind) {
      case 'crash':
        this.#forEachTarget(fault.node, (node) => this.#crash(node, fault))
        return
      case 'crash-shard':
        this.#forEachTarget(fault.node, (node) => this.#crashShard(node, fault))
        return
      case 'throw':
        this.#forEachTarget(fault.node, (node) => this.#throwIn(node, fault))
        return
      case 'stop':
        this.#forEachTarget(fault.node, (node) => this.#stop(node, fault.restartUs))
        return
      case 'change-shards':
        this.#forEachTarget(fault.node, (node) => this.#changeShards(node, fault))
        return
      case 'pause':
        this.#forEachTarget(fault.node, (node) => this.#pause(node, forUs))
        return
      case 'partition':
        this.#partition(fault, forUs)
        return
      case 'flap':
        this.#flap(fault, forUs)
        return
      case 'disconnect':
        this.#resetConnections(fault)
        return
      case 'slow-link':
        this.#slowLinks(fault, forUs)
        return
      case 'degrade-network':
        this.#degradeNetwork(fault, forUs)
        return
      case 'clock':
        this.#forEachTarget(fault.node, (node) => this.#skewClock(node, fault, forUs))
        return
      case 'slow-disk':
      case 'slow-reads':
      case 'slow-compaction':
      case 'stall-disk':
      case 'full-disk':
        this.#forEachTarget(fault.node, (node) => this.#injectDiskFault(node, fault, forUs))
        return
      case 'wipe':
        this.#forEachTarget(fault.node, (node) => this.#wipe(node, fault))
        return
      case 'corrupt-disk':
        this.#forEachTarget(fault.node, (node) => this.#corruptDisk(node, fault))
        return
      case 'call':
        this.#results.tookEffect(step)
        this.#events.submitCall?.(step, fault, () =>
          must(this.#targetsOf(step, trigger).nodes(fault.node)[0], 'a call names one node'),
        )
        return
      case 'pause-client':
        this.#record('pause-client', [])
        this.#undoAfter(forUs, '', this.#events.pauseClient?.(fault.client) ?? (() => {}))
        return
      case 'misconfigure':
        this.#forEachTarget(fault.node, (node) => this.#misconfigure(node, fault, forUs))
        return
      case 'lose-calls':
      case 'delay-calls':
      case 'repeat-calls':
        this.#disturbCalls(fault, forUs)
        return
      case 'probe':
        this.#forEachTarget(fault.node, (node) => this.#probe(node, fault, forUs))
        return
      case 'idle':
        this.#pauseWorkload(forUs)
        return
      case 'transfer':
        this.#forEachTarget(fault.node, (node) => this.#transferLeadership(node))
        return
      case 'join':
      case 'promote':
      case 'remove':
      case 'replace':
        this.#forEachTarget(fault.node, (node) => {
          const obstacle = this.#changes.submit(node, fault)
          if (obstacle !== undefined) this.#skip(obstacle)
          else this.#results.tookEffect(step)
          // A request to the roster can still be refused, or be made in part despite an obstacle.
          if (obstacle === undefined || !this.#world.memberLists)
            this.#world.recorder?.spans.onFault(fault.kind, [node.name], step)
          if (obstacle === undefined && this.#world.isStandalone)
            this.#events.onMemberChange?.(fault.kind)
        })
        return
      case 'install':
        this.#forEachTarget(fault.node, (node) => this.#install(node, fault))
        return
      case 'finalize':
        this.#finalize()
        return
      case 'invalid-change':
        this.#results.tookEffect(step)
        this.#changes.submitInvalid(fault.change)
        return
      case 'region':
        this.#results.tookEffect(step)
        this.#events.submitAdminRequest?.(fault)
        return
      case 'store':
        this.#results.tookEffect(step)
        this.#forEachTarget(fault.node, ({ name }) =>
          this.#events.submitAdminRequest?.({ ...fault, node: name }),
        )
    }
  }

  #crash(node: SimNode, fault: FaultOf<'crash'>): void {
    this.#atPersistPoint(node, fault.point, () => {
      this.#record('crash', [node])
      this.#kill(node)
      this.#after(fault.restartUs, node.name, () => this.#start(node))
    })
  }

  #install(node: SimNode, { release, restartUs }: FaultOf<'install'>): void {
    if (node.files.roster === undefined) {
      this.#skip(`${node.name} had not joined the cluster yet`)
      return
    }
    this.#record('install', [node])
    this.#kill(node)
    node.release = release
    this.#after(restartUs, node.name, () => this.#start(node))
  }

  #changeShards(node: SimNode, { shards, restartUs }: FaultOf<'change-shards'>): void {
    this.#record('change-shards', [node])
    this.#kill(node)
    node.setWorkers(shards)
    this.#after(restartUs, node.name, () => this.#start(node))
  }

  #finalize(): void {
    const node = this.#world.members.find(({ up, paused }) => up && !paused)
    if (node === undefined) {
      this.#skip('no member was running')
      return
    }
    this.#results.tookEffect(this.#step)
    const actor = membershipActor.ref(node.name, SYSTEM)
    node.shards[0]?.external.ask(actor, { kind: 'finalize-upgrade' }, 10_000, (result) => {
      if (result.ok) this.#world.rosters.observe(result.value, node.name)
      else if (result.reason === 'rejected' && result.error.code === 'not-upgraded')
        this.#world.mark('upgrade.refused', node.name)
    })
  }

  #kill(node: SimNode): void {
    node.crash()
    this.#world.onExit(node.name)
  }

  /**
   * Crashes a node, and keeps it down even if the faults are healed. Returns the function that
   * starts it again.
   */
  holdDown(node: SimNode): () => void {
    this.#heldDown.add(node)
    this.#kill(node)
    return () => {
      this.#heldDown.delete(node)
      this.#start(node)
    }
  }

  /** A write that began on a full disk can still end its node after the faults were healed. */
  onFullDiskExit(name: string): void {
    if (this.#healed) this.#after(REJOIN_US, name, () => this.#start(this.#world.node(name)))
  }

  /** Stops restarting nodes, so that the run can shut down. */
  end(): void {
    this.#stopped = true
  }

  #start(node: SimNode): void {
    if (node.up || this.#stopped || this.#heldDown.has(node) || !this.#changes.mayStart(node))
      return
    if (node.versions.disk > node.versions.max) {
      // The old release exits, and its message tells the operator to install the new one.
      if (node.process > 0) this.#world.mark('upgrade.rollback-refused', node.name)
      node.release = 'new'
    }
    // A node of runtime actors rejoins by itself once it finds that the cluster knows its name.
    const isKnown = ({ files: { roster } }: SimNode) =>
      roster && memberNamed(roster, node.name)?.key !== node.key
    const { isStandalone, nodes } = this.#world
    node.start(isStandalone ? node.wipes > 0 && nodes.some(isKnown) : this.#rejoins.has(node.name))
    // A node with a full or wiped disk may exit at once, so keep retrying.
    this.#after(REJOIN_US, node.name, () => this.#start(node))
  }

  #crashShard(node: SimNode, fault: FaultOf<'crash-shard'>): void {
    const shard = Math.min(fault.shard, lastShard(node.setup))
    // Shard 0 is the main thread, which cannot crash without its process.
    if (shard === 0) {
      this.#skip('it needs a worker shard; set cluster.shards')
      return
    }
    this.#atPersistPoint(node, fault.point, () => {
      if (node.shards[shard] === undefined) {
        this.#skip(`the shard of ${node.name} was down`)
        return
      }
      this.#record('crash-shard', [node])
      node.crashShard(shard)
      this.#world.onExit(node.name, shard)
    })
  }

  #throwIn(node: SimNode, fault: FaultOf<'throw'>): void {
    this.#atPersistPoint(node, fault.point, () => {
      if (node.shards.some((shard) => shard && this.#throwOn(shard, fault.actor))) {
        this.#record('throw', [node])
      } else this.#skip(`${node.name} ran no actor of kind ${fault.actor}`)
    })
  }

  /**
   * Makes an actor of this kind throw, of the group under test if possible. Returns false if there
   * is none.
   */
  #throwOn(shard: Shard, kind: string): boolean {
    const actors = shard.inspect().actors.filter((actor) => actor.kind === kind)
    const found = actors.find(({ key }) => key === this.#world.group) ?? actors[0]
    return found !== undefined && shard.throwNext(kind, found.key)
  }

  #stop(node: SimNode, restartUs: number): void {
    if (!node.up || node.paused) {
      this.#skip(`${node.name} was down or paused`)
      return
    }
    this.#record('stop', [node])
    node.stop(() => {
      this.#world.onExit(node.name)
      this.#after(restartUs, node.name, () => this.#start(node))
    })
  }

  #pause(node: SimNode, forUs: number): void {
    if (!node.up) {
      this.#skip(`${node.name} was down`)
      return
    }
    this.#record('pause', [node])
    node.pause(true)
    this.#undoAfter(forUs, node.name, () => node.pause(false))
  }

  #partition(fault: FaultOf<'partition'>, forUs: number): void {
    const links = this.#targets.blockedBy(fault)
    if (links.length === 0) {
      this.#skip(NO_LINKS)
      return
    }
    this.#recordLinks('partition', links)
    const { network } = this.#world
    const kind = 'relays' in fault && fault.relays ? 'cut' : 'blocked'
    const setBlocked = (blocked: boolean): void => {
      for (const [from, to] of links) {
        if ('lossy' in fault && fault.lossy) network.lose(nodeName(from), nodeName(to), blocked)
        else network.block(nodeName(from), nodeName(to), blocked, kind)
      }
    }
    setBlocked(true)
    this.#undoAfter(forUs, 'links', () => setBlocked(false))
  }

  #flap(fault: FaultOf<'flap'>, forUs: number): void {
    const links = this.#targets.between(fault.from, fault.to)
    if (links.length === 0) {
      this.#skip(NO_LINKS)
      return
    }
    this.#recordLinks('flap', links)
    let blocked = false
    let stopped = false
    const toggle = (): void => {
      if (stopped) return
      blocked = !blocked
      for (const [from, to] of links)
        this.#world.network.block(nodeName(from), nodeName(to), blocked)
      this.#after(blocked ? fault.downUs : fault.upUs, 'links', toggle)
    }
    toggle()
    this.#undoAfter(forUs, 'links', () => {
      stopped = true
      for (const [from, to] of links) this.#world.network.block(nodeName(from), nodeName(to), false)
    })
  }

  #resetConnections(fault: FaultOf<'disconnect'>): void {
    const links = this.#targets.between(fault.from, fault.to)
    if (links.length === 0) {
      this.#skip(NO_LINKS)
      return
    }
    this.#recordLinks('disconnect', links)
    for (const [from, to] of links)
      this.#world.network.resetConnection(nodeName(from), nodeName(to))
  }

  #slowLinks(fault: FaultOf<'slow-link'>, forUs: number): void {
    const links = this.#targets.blockedBy({ ...fault, kind: 'partition', oneWay: false })
    if (links.length === 0) {
      this.#skip(NO_LINKS)
      return
    }
    this.#recordLinks('slow-link', links)
    const setLatency = (latencyUs?: typeof fault.latencyUs): void => {
      for (const [from, to] of links)
        this.#world.network.slowDown(nodeName(from), nodeName(to), latencyUs)
    }
    setLatency(fault.latencyUs)
    this.#undoAfter(forUs, 'links', () => setLatency())
  }

  #degradeNetwork(fault: FaultOf<'degrade-network'>, forUs: number): void {
    const { conditions } = this.#world.network
    const { dropPpm, reorderPpm, latencyUs } = fault
    Object.assign(conditions, { dropPpm, reorderPpm, latencyUs })
    this.#record('degrade-network', this.#world.nodes)
    this.#undoAfter(forUs, 'links', () => Object.assign(conditions, NORMAL_CONDITIONS))
  }

  #skewClock(node: SimNode, fault: FaultOf<'clock'>, forUs: number): void {
    node.setup.clock.jump(fault.jumpMs)
    node.setup.clock.setDrift(fault.driftPpm)
    this.#record('clock', [node])
    if (forUs > 0) this.#undoAfter(forUs, node.name, () => node.setup.clock.jump(-fault.jumpMs))
  }

  #injectDiskFault(node: SimNode, fault: DiskFault, forUs: number): void {
    const undo = impairDisk(node.setup.disk, fault)
    this.#record(fault.kind, [node])
    this.#undoAfter(forUs, node.name, undo)
  }

  /**
   * At most one disk is lost per run: losing two of three can legitimately lose acknowledged
   * writes.
   */
  #whyDiskIsNeeded(node: SimNode): string | undefined {
    const { nodes, initialMembers } = this.#world
    // Only the author of a protocol knows how many disks it can lose.
    if (this.#world.isStandalone) return undefined
    if (this.#diskLost || nodes.some(({ wipes }) => wipes > 0))
      return 'a run loses at most one disk'
    if (initialMembers.length < 3) return 'it needs three initial members'
    if (!initialMembers.includes(node.name)) return 'only initial members can rejoin'
    return undefined
  }

  #corruptDisk(node: SimNode, fault: FaultOf<'corrupt-disk'>): void {
    const obstacle = this.#whyDiskIsNeeded(node)
    if (obstacle !== undefined) {
      this.#skip(obstacle)
      return
    }
    this.#kill(node)
    this.#after(fault.restartUs, node.name, () => this.#start(node))
    if (!corrupt(node, fault, this.#randomOf(this.#step, 'corrupt'))) {
      this.#skip(
        `${node.name} had too little in its ${fault.part} to corrupt; write more before this step`,
      )
      return
    }
    this.#diskLost = true
    this.#record('corrupt-disk', [node])
  }

  /** Empties a damaged disk and rejoins, as the node's exit message instructs the operator to. */
  #replaceDisk(name: string): void {
    const node = this.#world.node(name)
    if (!node.setup.disk.corrupted) return
    this.#world.wipe(node)
    this.#rejoins.add(name)
    this.#after(REJOIN_US, name, () => this.#start(node))
  }

  #wipe(node: SimNode, fault: FaultOf<'wipe'>): void {
    const obstacle = this.#whyDiskIsNeeded(node)
    if (obstacle !== undefined) {
      this.#skip(obstacle)
      return
    }
    this.#record('wipe', [node])
    this.#world.wipe(node)
    if (fault.rejoin) this.#rejoins.add(node.name)
    this.#after(fault.restartUs, node.name, () => this.#start(node))
    this.#after(fault.restartUs + REJOIN_US, node.name, () => this.#rejoin(node))
  }

  /** Restarts a wiped node with `rejoin`, as its exit message instructs the operator to. */
  #rejoin(node: SimNode): void {
    if (this.#stopped || this.#world.isStandalone) return
    this.#rejoins.add(node.name)
    if (this.#world.member(node) === undefined) this.#kill(node)
    this.#start(node)
  }

  #misconfigure(node: SimNode, { mistake }: FaultOf<'misconfigure'>, forUs: number): void {
    if (!node.up || node.files.roster === undefined) {
      this.#skip(`${node.name} was down, or had not joined the cluster yet`)
      return
    }
    this.#record('misconfigure', [node])
    if (!runsOnOtherMachine(mistake)) this.#kill(node)
    const process = new MisconfiguredProcess(this.#world, node, mistake)
    this.#undoAfter(forUs, node.name, () => {
      process.stop()
      this.#start(node)
    })
  }

  /** The leader may reject the request. */
  #transferLeadership(target: SimNode): void {
    const leader = this.#world.leader()
    const shard = leader && this.#world.groupShard(leader)
    if (leader === undefined || shard === undefined) {
      this.#skip('there was no leader')
      return
    }
    const message = { kind: 'transfer-leader', node: target.name } as const
    this.#record('transfer', [leader])
    shard.external.ask(groupActor.ref(leader.name, this.#world.group), message, 2000, (outcome) => {
      this.#world.scheduler.note(leader.name, 'transfer', Number(outcome.ok))
    })
  }

  #disturbCalls(fault: CallFault, forUs: number): void {
    this.#record(fault.kind, this.#world.members)
    Object.assign(this.callFaults, { [fault.kind]: fault })
    this.#undoAfter(forUs, '', () => delete this.callFaults[fault.kind])
  }

  #probe(node: SimNode, { calls, intervalUs }: FaultOf<'probe'>, forUs: number): void {
    this.#results.tookEffect(this.#step)
    let stopped = false
    const send = (): void => {
      if (stopped) return
      this.#events.probe?.(node, calls)
      this.#after(intervalUs, node.name, send)
    }
    send()
    this.#undoAfter(forUs, node.name, () => {
      stopped = true
    })
  }

  #pauseWorkload(forUs: number): void {
    this.#results.tookEffect(this.#step)
    this.#events.setIdle(true)
    this.#undoAfter(forUs, '', () => this.#events.setIdle(false))
  }

  /** Runs `action` when the node's disk reaches `point`, or after 1 s at the latest. */
  #atPersistPoint(node: SimNode, point: PersistPoint, action: () => void): void {
    if (!node.up) {
      this.#skip(`${node.name} was down`)
      return
    }
    const { process } = node
    const step = this.#step
    let done = false
    this.#waiting++
    const once = (): void => {
      if (done) return
      done = true
      this.#waiting--
      this.#step = step
      if (this.#healed) return
      if (node.process === process && node.up) action()
      else this.#skip(`${node.name} exited first`)
    }
    if (point === 'now') {
      once()
      return
    }
    node.setup.disk.atPoint(point, once)
    this.#after(1_000_000, node.name, once)
  }

  #forEachTarget(target: Target, action: (node: SimNode) => void): void {
    for (const name of this.#targets.nodes(target)) action(this.#world.node(name))
  }

  /**
   * Each step has its own random stream, so that removing one does not change the others' targets.
   */
  #targetsOf(step: Step, trigger: string | undefined): Targets {
    const world = this.#world
    const names = (nodes: readonly SimNode[]): string[] => nodes.map(({ name }) => name)
    const view = {
      nodes: names(world.nodes),
      members: names(world.members),
      replicas: names(world.replicas),
      leader: world.leader()?.name,
      trigger,
      labelled: (label: string) => nodesMatching(this.#schedule.cluster, label),
      leadsRegion: (name: string) => world.leadsRegion(world.node(name)),
    }
    return new Targets(view, this.#randomOf(step, 'inject'))
  }

  #randomOf({ atUs, fault }: Step, purpose: string): RandomStream {
    return this.#world.randomness.stream(purpose, `${atUs} ${fault.kind}`)
  }

  #skip(reason: string): void {
    this.#results.skipped(this.#step, reason)
  }

  /** The current step has taken effect on these nodes. */
  #record(kind: string, nodes: readonly SimNode[]): void {
    this.#results.tookEffect(this.#step)
    this.#announce(kind, nodes, this.#step)
  }

  #recordLinks(kind: string, links: readonly (readonly [from: string, to: string])[]): void {
    this.#world.recorder?.spans.onLinks(links)
    this.#record(
      kind,
      links.flat().map((name) => this.#world.node(name)),
    )
  }

  #announce(kind: string, nodes: readonly SimNode[], step?: Step): void {
    const names = [...new Set(nodes.map((node) => node.name))]
    this.#world.scheduler.note(names.join(), `hit.${kind}`, names.length)
    this.#events.onFault(kind, names, step)
  }

  #after(delayUs: number, node: string, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node, kind: 'fault.later' }, run)
  }

  #undoAfter(forUs: number, node: string, undo: () => void): void {
    const end = (): void => {
      if (!this.#active.delete(end)) return
      undo()
    }
    this.#active.add(end)
    this.#after(forUs, node, end)
  }
}
