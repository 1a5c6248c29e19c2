/** Applies the steps of a timeline to real processes. Targets are resolved when a step fires. */

import type { ScriptedClients } from '../clients/scripted.ts'
import {
  type CallFaults,
  type ClusterSpec,
  type FaultOf,
  hasUdp,
  nodeNames,
  type Schedule,
  type Step,
  type Target,
} from '../engine/faults/schedule.ts'
import { describeStep, StepResults } from '../engine/faults/step-results.ts'
import { type Direction, Targets } from '../engine/faults/targets.ts'
import { UNTIL_RELAYED_US } from '../engine/world/network.ts'
import { Randomness } from '../engine/world/random.ts'
import type { RealCluster } from './cluster.ts'
import { type UnsupportedKind, whyUnsupported } from './differences.ts'
import type { Clock } from './history.ts'
import type { RealNode } from './node.ts'
import type { MemberChanges, Operator } from './operator.ts'

/** Longer than any run. Ending the stall releases the writes. */
const STALL_MS = 86_400_000

interface InjectorDeps {
  readonly cluster: RealCluster
  readonly clock: Clock
  readonly operator: Operator
  readonly memberChanges: MemberChanges
  readonly scripted: ScriptedClients
  print(line: string): void
}

/** A fault that has begun and ended, with its times on the run's clock. */
export interface LastedFault {
  readonly text: string
  readonly fromUs: number
  readonly toUs: number
}

export class Injector {
  readonly steps: readonly Step[]
  readonly results = new StepResults()
  /** How often each kind of fault was injected. */
  readonly faults = new Map<string, number>()
  readonly lasted: LastedFault[] = []
  /** The differences from the simulator that only showed during the run. */
  readonly approximated = new Set<string>()
  /** The faults between the clients and the nodes that are in effect. A `RealHost` applies them. */
  readonly callFaults: CallFaults = {}
  readonly #deps: InjectorDeps
  readonly #spec: ClusterSpec
  readonly #randomness: Randomness
  #idleSteps = 0

  constructor({ timeline, seed, cluster }: Schedule, deps: InjectorDeps) {
    this.steps = timeline
      .filter((step) => !whyUnsupported(step, cluster))
      .sort((a, b) => a.atUs - b.atUs)
    this.#deps = deps
    this.#spec = cluster
    this.#randomness = new Randomness(seed)
  }

  /** Whether an `idle` step has paused the generated clients. */
  get isIdle(): boolean {
    return this.#idleSteps > 0
  }

  /**
   * Resolves when every step has been applied and undone. With `oneAtATime`, a slow step delays the
   * next, so that a busy machine cannot turn two faults into the loss of a quorum.
   */
  async play({ oneAtATime = false }): Promise<void> {
    const { clock } = this.#deps
    const playing: Promise<void>[] = []
    for (const step of this.steps) {
      // Also waits between steps of the same time, so that each has started before the next.
      await clock.wait(step.atUs - clock.nowUs)
      if (!clock.hasEnded) playing.push(this.#attempt(step, () => this.#fire(step)))
      if (oneAtATime) await playing.at(-1)
    }
    await Promise.all(playing)
  }

  /** Runs an action that is not a step, and counts it among the faults if it succeeds. */
  perform(kind: string, action: () => Promise<void>): Promise<void> {
    return action().then(
      () => this.#count(kind, 'done'),
      (error: Error) => this.#deps.print(`${kind} failed: ${error.message}`),
    )
  }

  async #attempt(step: Step, action: () => Promise<unknown>): Promise<void> {
    try {
      await action()
    } catch (error) {
      const reason = (error as Error).message
      this.results.skipped(step, reason)
      this.#deps.print(`${step.fault.kind} failed: ${reason}`)
    }
  }

  async #fire(step: Step): Promise<unknown> {
    const { cluster, operator, memberChanges, scripted } = this.#deps
    const { fault } = step
    const needsRegions = JSON.stringify(fault).includes('"region-leader"')
    const regionLeaders = needsRegions ? (await operator.regions()).map(({ leader }) => leader) : []
    const random = this.#randomness.stream('inject', `${step.atUs} ${fault.kind}`)
    const targets = (): Targets => new Targets(cluster.view(regionLeaders), random)
    const forEach = (target: Target, action: (node: RealNode) => Promise<void>) =>
      Promise.all(
        targets()
          .nodes(target)
          .map((name) => this.#attempt(step, () => action(cluster.node(name)))),
      )
    switch (fault.kind) {
      case 'crash':
      case 'stop':
      case 'wipe':
        return forEach(fault.node, (node) => this.#restart(step, node, fault))
      case 'pause':
        return forEach(fault.node, (node) => this.#last(step, upNode(node).name, [node.pause()]))
      case 'partition': {
        const links = targets().blockedBy(fault)
        const forUs = this.#isRelayed(fault, links)
          ? Math.min(step.forUs, UNTIL_RELAYED_US[1])
          : step.forUs
        return this.#last(step, describeLinks(links), this.#block(step, links), forUs)
      }
      case 'flap':
        return this.#flap(step, targets().between(fault.from, fault.to), fault)
      case 'slow-disk':
      case 'stall-disk':
      case 'full-disk':
        return forEach(fault.node, (node) => this.#last(step, node.name, [impairDisk(node, fault)]))
      case 'idle':
        this.#idleSteps++
        return this.#last(step, 'all clients', [() => this.#idleSteps--])
      case 'lose-calls':
      case 'delay-calls':
      case 'repeat-calls':
        Object.assign(this.callFaults, { [fault.kind]: fault })
        return this.#last(step, 'all clients', [() => delete this.callFaults[fault.kind]])
      case 'pause-client':
        return this.#last(step, fault.client, [scripted.pause(fault.client)])
      case 'call':
        this.results.tookEffect(step)
        // On a busy machine, the call could otherwise overtake the faults of earlier steps.
        await Promise.all(cluster.nodes.map((node) => node.faultsApplied()))
        return scripted.call(step, fault, () => targets().nodes(fault.node)[0] ?? '')
      case 'region':
        await operator.changeRegion(fault)
        return this.#record(step, fault.action)
      case 'store':
        await operator.setStore(fault)
        return this.#record(step, `${fault.node} ${fault.state}`)
      case 'crash-shard':
      case 'throw':
      case 'transfer':
        return forEach(fault.node, async (node) => {
          await this.#request(node, fault)
          this.#record(step, node.name)
        })
      case 'join':
      case 'promote':
      case 'remove':
      case 'replace':
        return forEach(fault.node, async (node) => {
          await memberChanges.change(node, fault)
          this.#record(step, node.name)
        })
      default:
        return fault.kind satisfies UnsupportedKind
    }
  }

  async #request(
    node: RealNode,
    fault: FaultOf<'crash-shard' | 'throw' | 'transfer'>,
  ): Promise<void> {
    const { group, leader } = this.#deps.cluster
    switch (fault.kind) {
      case 'crash-shard':
        return node.inject(['crash-shard', { shard: fault.shard }])
      case 'throw':
        return this.#throwIn(node, fault.actor)
      case 'transfer':
        if (leader === undefined) throw new Error('there is no leader')
        if (leader === node) return
        return leader.inject(['transfer-leader', { group, to: node.name }])
    }
  }

  /** A step names only the kind of the actor. Its key is a group, a shard or a region. */
  async #throwIn(node: RealNode, kind: string): Promise<void> {
    const { cluster, operator } = this.#deps
    const regions = kind === 'region' ? await operator.regions() : []
    const keys = [cluster.group, 'system', '0', '1', ...regions.map(({ id }) => String(id))]
    for (const key of cluster.program.actorKeys ?? keys) {
      const thrown = node.inject(['throw-in-actor', { kind, key }])
      if (
        await thrown.then(
          () => true,
          () => false,
        )
      )
        return
    }
    throw new Error(`found no actor of the kind ${kind} on ${node.name}`)
  }

  async #restart(
    step: Step,
    node: RealNode,
    fault: FaultOf<'crash' | 'stop' | 'wipe'>,
  ): Promise<void> {
    if (fault.kind === 'wipe') this.#checkWipe(node)
    else upNode(node)
    if (fault.kind === 'stop' && node.isPaused) throw new Error(`${node.name} is paused`)
    this.#record(step, node.name)
    if (fault.kind === 'wipe') await node.wipe(fault.rejoin)
    else await node.end(fault.kind === 'stop' ? 'SIGTERM' : 'SIGKILL')
    await this.#deps.clock.wait(fault.restartUs)
    if (node.hasFaults)
      this.#approximate(step, `${node.name} lost its other faults until it was ready`)
    await node.start()
    if (node.isListening) this.#deps.print(`${node.name} is ready again`)
  }

  /** Losing two disks of three may lose acknowledged writes, which would not be a bug. */
  #checkWipe({ name, files }: RealNode): void {
    if (files === undefined) throw new Error(`${name} is not a member`)
    if (files.ticket) throw new Error(`${name} has joined with a ticket, so it cannot rejoin`)
    if (this.faults.has('wipe')) throw new Error('a run wipes at most one disk')
    if (this.#deps.cluster.members.length < 3) throw new Error('a wipe needs three members')
  }

  /**
   * A blocked link cannot be relayed, so a partition that the configured nodes could relay ends
   * when the relay would begin.
   */
  #isRelayed(fault: FaultOf<'partition'>, links: readonly Direction[]): boolean {
    const nodes = nodeNames(this.#spec)
    const hasBystander = nodes.some((node) => !links.flat().includes(node))
    const mayRelay = 'relays' in fault && fault.relays === true
    return mayRelay && hasBystander && nodes.every((node) => hasUdp(this.#spec, node))
  }

  #block(step: Step, links: readonly Direction[]): (() => Promise<void>)[] {
    if (links.length === 0) throw new Error('it names no link')
    return links.map(([from, peer]) => {
      const node = this.#deps.cluster.node(from)
      if (node.isPaused)
        this.#approximate(step, `${from} blocked its links only once it had resumed`)
      return node.hold(
        `link ${peer}`,
        ['block-link', { peer }],
        ['block-link', { peer, blocked: false }],
      )
    })
  }

  async #flap(step: Step, links: readonly Direction[], fault: FaultOf<'flap'>): Promise<void> {
    const { clock } = this.#deps
    const endUs = clock.nowUs + step.forUs
    const wait = (us: number): Promise<void> => clock.wait(Math.min(us, endUs - clock.nowUs))
    this.#record(step, describeLinks(links))
    while (clock.nowUs < endUs && !clock.hasEnded) {
      const undos = this.#block(step, links)
      await wait(fault.downUs)
      for (const undo of undos) void undo()
      await wait(fault.upUs)
    }
  }

  /** Ends a fault that has just started after the step's duration. */
  async #last(
    step: Step,
    subject: string,
    undos: readonly (() => unknown)[],
    forUs = step.forUs,
  ): Promise<void> {
    this.#record(step, subject)
    const { clock } = this.#deps
    const fromUs = clock.nowUs
    await clock.wait(forUs)
    this.lasted.push({ text: `${step.fault.kind} of ${subject}`, fromUs, toUs: clock.nowUs })
    this.#deps.print(`${step.fault.kind} ends: ${subject}`)
    await Promise.all(undos.map((undo) => undo()))
  }

  #record(step: Step, subject: string): void {
    this.results.tookEffect(step)
    this.#count(step.fault.kind, subject)
  }

  #count(kind: string, subject: string): void {
    this.faults.set(kind, (this.faults.get(kind) ?? 0) + 1)
    this.#deps.print(`${kind}: ${subject}`)
  }

  #approximate(step: Step, how: string): void {
    this.approximated.add(`${describeStep(step)}: ${how}`)
  }
}

function upNode(node: RealNode): RealNode {
  if (!node.isUp) throw new Error(`${node.name} is down`)
  if (node.transition === 'joining') throw new Error(`${node.name} has not joined yet`)
  return node
}

function impairDisk(
  node: RealNode,
  fault: FaultOf<'slow-disk' | 'stall-disk' | 'full-disk'>,
): () => Promise<void> {
  if (fault.kind === 'full-disk')
    return node.hold('space', ['fill-disk', {}], ['fill-disk', { full: false }])
  const ms = fault.kind === 'slow-disk' ? (fault.syncUs[0] + fault.syncUs[1]) / 2000 : STALL_MS
  return node.hold('delay', ['stall-disk', { ms }], ['stall-disk', { ms: 0 }])
}

function describeLinks(links: readonly Direction[]): string {
  const has = (a: string, b: string): boolean => links.some(([from, to]) => from === a && to === b)
  const names = links.map(([a, b]) => (has(b, a) ? [a, b].sort().join('-') : `${a}->${b}`))
  return [...new Set(names)].join(', ')
}
