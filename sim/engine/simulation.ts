/**
 * The part of a run that all suites share: the world, fault injection, the event loop, the
 * operation budget and the report. A suite adds its workloads and history checkers.
 */

import type { NodeName } from '../../src/base/ids.ts'
import type { Log } from '../../src/base/ports.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import { unsettledMembership } from './checkers/settled-membership.ts'
import { Counters } from './coverage.ts'
import { Injector } from './faults/injector.ts'
import type { Schedule, Step } from './faults/schedule.ts'
import {
  isExpectation,
  mostSevereFirst,
  type RunReport,
  UNDECIDED,
  type Violation,
  verdictOf,
} from './report.ts'
import { checkLimits, measure, measureEach, type ServiceHistory } from './service.ts'
import { ServiceRecorder } from './service-recorder.ts'
import type { HistorySummary, Suite, TimedCall } from './suite.ts'
import { explainedUntilUs } from './trace/explanation.ts'
import type { RecordOptions } from './trace/types.ts'
import type { RandomStream } from './world/random.ts'
import { type NodeActors, World } from './world/world.ts'

const SHUTDOWN_TIMEOUT_US = 10_000_000
/** Testing for completion is too expensive to do after every event. */
const EVENTS_PER_POLL = 64

/** A client-facing shard of a node. */
export interface ShardTarget {
  readonly node: NodeName
  readonly number: number
  readonly shard: Shard
}

export class Simulation {
  readonly world: World
  readonly injector: Injector
  /** The violations to report. Those of the world are added before the history is checked. */
  readonly violations: Violation[] = []
  /** The virtual times at which faults were injected. */
  readonly faultTimesUs: number[] = []
  readonly schedule: Schedule
  /** Called after events, if virtual time has advanced. */
  onAdvance: (() => void) | undefined
  /** No wait times out before this virtual time. A suite raises it to extend the current one. */
  minDeadlineUs = Number.NEGATIVE_INFINITY
  readonly #suite: () => Suite
  readonly #marks = new Counters()
  readonly #faults = new Counters()
  readonly #service: ServiceRecorder
  /** The times at which operations were taken from the budget. */
  readonly #operationTimesUs: number[] = []
  #disruptiveFaults = 0
  #suiteFaults = 0
  #healedAtUs: number | undefined
  #leaderAtHeal: string | undefined
  #idle = false

  /** `suite` is first called when the nodes start. */
  constructor(
    actors: NodeActors,
    schedule: Schedule,
    log: Log,
    suite: () => Suite,
    record?: RecordOptions,
  ) {
    this.schedule = schedule
    this.#suite = suite
    const mark = (name: string, node: string): void => {
      // What happens while a cluster warms up is not part of the run.
      if (this.world.scheduler.nowUs < 0) return
      this.#marks.add(name)
      this.world.reach?.onMark(name)
      this.injector.onMark({ mark: name, occurrence: this.#marks.count(name) }, node)
    }
    const onExit = (node: string, shard: number | undefined): void => {
      this.#service.onExit(node)
      suite().onExit(node, shard)
    }
    const onFullDiskExit = (node: string): void => this.injector.onFullDiskExit(node)
    const events = { onExit, onFullDiskExit, mark, suite }
    this.world = new World(actors, schedule, events, log, undefined, record)
    this.#service = new ServiceRecorder(this.world, schedule.expect)
    this.injector = new Injector(this.world, schedule, {
      onFault: (kind, nodes, step) => this.#onFault(kind, nodes, step),
      onMemberChange: (kind) => this.countFault(kind),
      submitAdminRequest: (fault) => suite().submitAdminRequest?.(fault),
      submitCall: (step, call, resolveNode) => suite().submitCall?.(step, call, resolveNode),
      pauseClient: (client) => suite().pauseClient?.(client) ?? (() => {}),
      probe: (node, calls) => suite().probe?.(node, calls),
      setIdle: (idle) => {
        this.#idle = idle
      },
    })
  }

  /** Whether the schedule has paused the workload. */
  get isIdle(): boolean {
    return this.#idle
  }

  /** Consumes one operation from the budget. Returns false once the workload is over. */
  takeOperation(): boolean {
    const { until, operations, durationUs } = this.schedule.workload
    if (this.#healedAtUs !== undefined || (until !== undefined && this.#marks.reached(until)))
      return false
    const { nowUs } = this.world.scheduler
    const isOver =
      durationUs === undefined ? this.#operationTimesUs.length >= operations : nowUs >= durationUs
    if (isOver) return false
    this.#operationTimesUs.push(nowUs)
    return true
  }

  /** Picks a random client-facing shard of a random running node that hosts the service. */
  pickShard(random: RandomStream): ShardTarget | undefined {
    const isFlare = this.schedule.cluster.flare !== undefined
    const running = this.world.nodes.filter(
      (node) => node.up && !node.paused && (isFlare || !node.isStore),
    )
    if (running.length === 0) {
      if (this.#healedAtUs === undefined) this.#service.onRefused()
      return undefined
    }
    const node = random.pick(running)
    const { workers } = node.setup
    const number = workers === 0 ? 0 : random.between(1, workers)
    const shard = node.shards[number]
    return shard && { node: node.name, number, shard }
  }

  /** Runs events until `done` returns true, `limitUs` is reached or an invariant is violated. */
  async runUntil(limitUs: number, done: () => boolean): Promise<void> {
    const { scheduler, microtasks } = this.world
    let events = 0
    let lastUs = scheduler.nowUs
    // Without Plasma's own timers, the next event may be days away.
    const eventsPerPoll =
      this.schedule.cluster.nodes === 0 || this.world.isStandalone ? 1 : EVENTS_PER_POLL
    if (eventsPerPoll === 1 && (this.world.hasViolation || done())) return
    while (scheduler.step(Math.max(limitUs, this.minDeadlineUs))) {
      if (scheduler.nowUs > lastUs) this.onAdvance?.()
      lastUs = scheduler.nowUs
      if (microtasks.drainRequested) await microtasks.drain()
      if (this.world.hasViolation) return
      this.#service.sample()
      if (++events % eventsPerPoll === 0 && done()) return
    }
  }

  /**
   * Runs until the suite's workloads have finished, and the timeline too if all steps must fire.
   */
  async runWorkload(): Promise<void> {
    const { workload, timeline, expect } = this.schedule
    const suite = this.#suite()
    const awaitsSteps = expect.allSteps && workload.until === undefined
    const endsUs = awaitsSteps ? timeline.map(({ atUs, forUs }) => atUs + forUs) : []
    const plannedUs = endsUs.reduce((a, b) => Math.max(a, b), workload.durationUs ?? 0)
    await this.runUntil(
      plannedUs + suite.workloadDeadlineUs,
      () => suite.finished && (!awaitsSteps || this.injector.finished),
    )
  }

  /** Ends the workload and all faults. */
  heal(): void {
    this.#healedAtUs = this.world.scheduler.nowUs
    if (this.schedule.cluster.configured) this.#leaderAtHeal = this.world.leader()?.name
    this.world.recorder?.spans.onHeal()
    if (this.schedule.cluster.nodes > 0) this.injector.heal()
  }

  /** Returns the liveness conditions of membership that are unmet. */
  unmetMembership(): string[] {
    const unsettled = this.world.memberLists ? [] : unsettledMembership(this.world)
    return [...this.injector.pendingChanges(), ...unsettled]
  }

  /** Drains all nodes, which flushes their lazy writes. */
  async shutDown(): Promise<void> {
    const { scheduler, nodes } = this.world
    const limitUs = scheduler.nowUs + SHUTDOWN_TIMEOUT_US
    this.injector.end()
    for (const node of nodes) node.drain(() => {})
    await this.runUntil(limitUs, () => nodes.every((node) => !node.up))
    for (const node of nodes) if (node.up) this.reportLiveness(`${node.name} did not shut down`)
  }

  /** Records a liveness violation, unless another violation has already aborted the run. */
  reportLiveness(message: string): void {
    if (this.world.hasViolation) return
    this.violations.push({ invariant: 'liveness', message, atUs: this.world.scheduler.nowUs })
  }

  /** Records an exception from the simulator itself. */
  reportHarnessError(error: unknown): void {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.violations.push({ invariant: 'harness', message, atUs: this.world.scheduler.nowUs })
  }

  #unmetExpectations(history: ServiceHistory): Violation[] {
    const { expect } = this.schedule
    return [
      ...checkLimits(expect, history),
      ...this.#marks.missing(expect.marks).map((mark) => ({
        invariant: 'expect.mark',
        message: `the run did not reach the mark ${mark}`,
      })),
      ...(expect.allSteps ? this.injector.skippedSteps(this.#marks.counts()) : []),
    ]
  }

  report(summary: HistorySummary): RunReport {
    const { calls, otherCalls = [], served, indeterminate, totals, choices, usage } = summary
    const { scheduler, nodes } = this.world
    const history = this.#service.history(served, !this.violations.every(isExpectation))
    const service = measure(history)
    const services = measureEach(history)
    // Another violation may have cut the run short.
    if (this.violations.every(isExpectation))
      this.violations.push(...this.#unmetExpectations(history))
    // A simulation of runtime actors tolerates a few undecided runs among many (`user/vacuity.ts`).
    const isUndecided = !this.world.isStandalone && UNDECIDED in totals
    const verdict =
      isUndecided && this.violations.length === 0 ? 'unknown' : verdictOf(this.violations)
    const violations = mostSevereFirst(this.violations)
    const untilUs = (violations[0] && explainedUntilUs(violations[0])) ?? scheduler.nowUs
    const trace = this.world.recorder?.finish({
      name: this.schedule.name,
      nodes: nodes.map(({ name }) => name),
      violations,
      calls: [...calls, ...otherCalls].sort((a, b) => a.invokeUs - b.invokeUs),
    })
    return {
      name: this.schedule.name,
      seed: this.schedule.seed,
      verdict,
      hash: scheduler.hash,
      counts: {
        operations: calls.length,
        completed: calls.filter((call) => call.returnUs !== undefined).length,
        concurrentPairs: countConcurrentPairs(calls),
        indeterminate,
        faults: this.faultTimesUs.length + this.#suiteFaults,
        disruptive: this.#disruptiveFaults + this.#suiteFaults,
        leaderChanges: service.leaderChanges,
        totals,
        syncs: nodes.reduce((sum, node) => sum + node.setup.disk.syncs, 0),
        events: scheduler.events,
        virtualMs: Math.round(scheduler.nowUs / 1000),
      },
      service,
      ...(services && { services }),
      ...(this.#leaderAtHeal && { leader: this.#leaderAtHeal }),
      generated: !this.schedule.expect.allSteps,
      marks: this.#marks.counts(),
      faults: this.#faults.counts(),
      violations,
      reached: {
        operations: this.#operationTimesUs.filter((atUs) => atUs <= untilUs).length,
        atUs: Math.min(untilUs, this.#healedAtUs ?? untilUs),
      },
      ...(choices && { choices }),
      ...(usage && { usage }),
      ...(trace && { trace: summary.retell?.(trace) ?? trace }),
    }
  }

  /** Counts a fault that a suite has injected into a call, a message or the like. */
  countFault(kind: string): void {
    this.#faults.add(kind)
    this.#suiteFaults++
  }

  #onFault(kind: string, nodes: readonly string[], step: Step | undefined): void {
    if (this.world.scheduler.nowUs < 0) return
    this.#faults.add(kind)
    this.world.recorder?.spans.onFault(kind, nodes, step)
    this.faultTimesUs.push(this.world.scheduler.nowUs)
    const busy = this.#suite().nodesWithCalls()
    const affectsCalls = (name: string): boolean =>
      busy.includes(name) || this.#suite().isLeader(this.world.node(name))
    if (busy.length > 0 && nodes.some(affectsCalls)) this.#disruptiveFaults++
  }
}

/** Counts concurrent pairs of calls. A history without any is a weak test of linearizability. */
function countConcurrentPairs(calls: readonly TimedCall[]): number {
  let returnTimesUs: number[] = []
  let pairs = 0
  for (const call of calls.toSorted((a, b) => a.invokeUs - b.invokeUs)) {
    returnTimesUs = returnTimesUs.filter((returnUs) => returnUs > call.invokeUs)
    pairs += returnTimesUs.length
    returnTimesUs.push(call.returnUs ?? call.invokeUs)
  }
  return pairs
}
