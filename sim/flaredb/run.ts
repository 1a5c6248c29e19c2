/**
 * One run of FlareDB, from start to verdict: stores under a schedule with clients upon them, then everything
 * healed and the rest demanded, then what clients were told judged by what the disks know.
 */

import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../../src/api/flaredb/router/async-router.ts'
import { FlareRouter } from '../../src/api/flaredb/router/router.ts'
import { nodeName } from '../../src/base/ids.ts'
import { type Log, NOOP_LOG } from '../../src/base/ports/log.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import type { FlareCheck } from './checkers/invariants.ts'
import { checkListAppend } from './checkers/list-append.ts'
import { checkOnce } from './checkers/atomicity.ts'
import { checkRegisters } from './checkers/registers.ts'
import { checkSnapshots, checkSums } from './checkers/snapshots.ts'
import { checkStale } from './checkers/stale.ts'
import { checkStamps } from './checkers/timestamps.ts'
import { Injector } from '../engine/faults/injector.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { Marks } from '../engine/coverage.ts'
import { type Counts, type RunReport, STRUCK_MERGES, verdictOf } from '../engine/report.ts'
import { FlareClient } from './workload/client.ts'
import type { Entrance, FlareWorkplace } from './workload/client-context.ts'
import { type FlareCall, isOpen } from './workload/history.ts'
import { type KeySpace, keySpace } from './workload/keys.ts'
import { drawFlareMix } from './workload/mix.ts'
import { countOverlaps } from '../chainfire/workload/history.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { Stream } from '../engine/world/random.ts'
import { World } from '../engine/world/world.ts'
import { EventualPart } from './workload/eventual.ts'
import { FeedPart } from './workload/feed.ts'
import { checkReplicas } from './checkers/replicas.ts'
import { Operator } from './workload/operator.ts'
import { FlareRecovery } from './recovery.ts'
import { Setup } from './workload/setup.ts'
import { StaleTargets } from './workload/stale-targets.ts'
import { TimeRuns } from './time-runs.ts'
import { TurningPart } from './workload/mode-change.ts'

/** A run that has not had its calls by then is healed and judged all the same. */
const LONGEST_US = 150_000_000
const SETUP_US = 60_000_000
const STOPPING_US = 10_000_000
const TIMEOUT_MS = 5000

export class FlareRun {
  readonly #schedule: Schedule
  readonly #world: World
  readonly #keys: KeySpace
  readonly #calls: FlareCall[] = []
  readonly #clients: FlareClient[] = []
  readonly #findings: Finding[] = []
  readonly #marks = new Marks()
  readonly #faults = new Marks()
  readonly #injector: Injector
  readonly #operator: Operator
  readonly #random: Stream
  readonly #leadersSeen = new Set<string>()
  /** When faults hit. */
  readonly #hitsUs: number[] = []
  #begun = 0
  #struck = 0
  readonly #eventual: EventualPart | undefined
  readonly #turning: TurningPart | undefined
  readonly #feed: FeedPart
  #stopped = false
  #silent = false

  constructor(schedule: Schedule, log: Log = NOOP_LOG) {
    this.#schedule = schedule
    this.#keys = keySpace(schedule.workload.keys)
    this.#world = new World(
      schedule,
      {
        lost: (node, shard) => this.#lost(node, shard),
        mark: (name, node) => {
          this.#marks.add(name)
          this.#injector.marked({ mark: name, time: this.#marks.times(name) }, node)
        },
      },
      log,
    )
    this.#random = this.#world.randomness.stream('run', '')
    this.#operator = new Operator(this.#world, this.#keys, () => this.#anyCalls())
    this.#injector = new Injector(this.#world, schedule, {
      hit: (kind, nodes) => this.#hit(kind, nodes),
      operate: (fault) => this.#operator.order(fault),
      lull: (on) => {
        this.#silent = on
      },
    })
    this.#hire()
    const loose = schedule.cluster.flare?.tombstonesMs ?? 0
    const turns = schedule.cluster.flare?.turns === true
    if (loose > 0 && !turns) this.#eventual = new EventualPart(this.#world, () => this.#anyCalls())
    if (turns) this.#turning = new TurningPart(this.#world, () => this.#anyCalls())
    const listeners = schedule.cluster.flare?.listeners ?? 0
    const truth = () => this.#check.truth
    this.#feed = new FeedPart(this.#world, () => this.#anyCalls(), truth, listeners)
  }

  async toEnd(): Promise<RunReport> {
    try {
      await this.#live()
      this.#judge()
    } catch (error) {
      const sentence = error instanceof Error ? (error.stack ?? error.message) : String(error)
      this.#findings.push({ promise: 'harness', sentence, atUs: this.#world.kernel.nowUs })
    }
    return this.#report()
  }

  async #live(): Promise<void> {
    const { kernel, nodes } = this.#world
    const later = new Set(
      this.#schedule.timeline.map(({ fault }) => (fault.kind === 'join' ? fault.node : '')),
    )
    for (const node of nodes) if (!later.has(node.name)) node.start()
    this.#injector.start()
    const setup = new Setup(kernel, this.#keys, () => this.#anyCalls())
    setup.run()
    await this.#until(SETUP_US, () => setup.done)
    if (!setup.done) this.#say('liveness', 'no namespace could be made and filled')
    this.#eventual?.make()
    this.#turning?.make()
    this.#feed.start()
    for (const client of this.#clients) client.start()
    await this.#until(LONGEST_US, () => this.#finished)
    this.#stopped = true
    this.#eventual?.stop()
    this.#turning?.stop()
    this.#operator.end()
    this.#injector.heal()
    const time = this.#schedule.cluster.flare?.clusterTime ? new TimeRuns(this.#world) : undefined
    const recovery = new FlareRecovery(
      this.#world,
      this.#clients,
      this.#keys,
      () => this.#anyFace(),
      () => [
        ...(this.#eventual?.lacking() ?? []),
        ...(this.#turning?.lacking() ?? []),
        ...this.#feed.lacking(),
        ...(time?.done === false ? ["the oracle's time stands still"] : []),
      ],
    )
    await this.#until(recovery.deadlineUs, () => recovery.done)
    if (!this.#broken()) this.#findings.push(...recovery.missing())
    this.#feed.stop()
    await this.#stopAll()
  }

  get #finished(): boolean {
    const parts = [this.#eventual, this.#turning].every((part) => part?.finished ?? true)
    return parts && this.#clients.every((client) => client.finished)
  }

  /** Runs events until `done`, or this time, or until something is broken. */
  async #until(limitUs: number, done: () => boolean): Promise<void> {
    const { kernel, stirring } = this.#world
    let looks = 0
    while (kernel.step(limitUs)) {
      if (stirring.isStirred) await stirring.settle()
      if (this.#broken()) return
      // Neither is cheap to ask.
      if (++looks % 64 !== 0) continue
      this.#watchLeader()
      if (done()) return
    }
  }

  get #enough(): boolean {
    const { until } = this.#schedule.workload
    return this.#stopped || (until !== undefined && this.#marks.reached(until))
  }

  #broken(): boolean {
    const { findings, groups, witness, flare } = this.#world
    return (
      findings.length + groups.findings.length + witness.findings.length > 0 ||
      flare?.broken === true
    )
  }

  async #stopAll(): Promise<void> {
    const { kernel, nodes } = this.#world
    const limitUs = kernel.nowUs + STOPPING_US
    this.#injector.end()
    for (const node of nodes) node.stop(() => {})
    const running = (): SimNode[] => nodes.filter((node) => node.up)
    await this.#until(limitUs, () => running().length === 0)
    for (const node of running()) this.#say('liveness', `${node.name} does not come to an end`)
  }

  #judge(): void {
    const { findings, groups, witness } = this.#world
    const { truth } = this.#check
    this.#findings.unshift(
      ...findings,
      ...groups.findings,
      ...witness.findings,
      ...this.#check.findings,
    )
    // Broken off: the disks do not know all that was done.
    if (this.#findings.some(({ promise }) => !promise.startsWith('liveness'))) return
    const calls = this.#calls
    const txns = calls.filter((call) => call.type === 'txn')
    this.#findings.push(
      ...checkStamps(
        calls.filter((call) => call.type === 'stamps').filter(({ first }) => first > 0n),
      ),
      ...checkOnce(calls, truth),
      ...checkRegisters(calls, truth),
      ...checkSnapshots(calls, this.#keys, truth),
      ...checkSums(this.#keys, truth),
      ...checkListAppend(txns.filter(({ work }) => work === 'append')),
      ...checkStale(calls),
      ...this.#feed.judge(),
    )
    if (this.#findings.length === 0) this.#findings.push(...checkReplicas(this.#world))
    if (this.#findings.length === 0) this.#findings.push(...(this.#eventual?.judge() ?? []))
    this.#findings.push(...(this.#turning?.judge() ?? []))
  }

  get #check(): FlareCheck {
    return this.#world.flare as FlareCheck
  }

  #say(promise: string, sentence: string): void {
    if (this.#broken()) return
    this.#findings.push({ promise, sentence, atUs: this.#world.kernel.nowUs })
  }

  #hire(): void {
    const { workload } = this.#schedule
    const { randomness, kernel } = this.#world
    const place: FlareWorkplace = {
      kernel,
      calls: this.#calls,
      keys: this.#keys,
      mix: drawFlareMix(randomness.stream('mix', '')),
      paceUs: workload.paceUs,
      unheardUs: workload.unheardUs,
      enter: (random) => this.#enter(random),
      mayCall: () => !this.#enough && this.#begun++ < workload.operations,
      silent: () => this.#silent,
      stale: new StaleTargets(this.#world),
    }
    for (let i = 1; i <= workload.clients; i++) {
      this.#clients.push(new FlareClient(place, randomness.stream('client', `c${i}`), i))
    }
  }

  /** Some running node, on one of the threads that would listen there. */
  #enter(random: Stream): Entrance | undefined {
    const up = this.#world.nodes.filter((node) => node.up && !node.paused)
    if (up.length === 0) return undefined
    const node = random.pick(up)
    const { workers } = node.setup
    const number = workers === 0 ? 0 : random.between(1, workers)
    const shard = node.shards[number]
    return shard && { node: node.name, number, shard }
  }

  #anyCalls(): FlareRouter | undefined {
    const at = this.#enter(this.#random)
    return (
      at &&
      FlareRouter.create(at.shard.external, { node: nodeName(at.node), timeoutMs: TIMEOUT_MS })
    )
  }

  #anyFace(): AsyncFlareRouter | undefined {
    const at = this.#enter(this.#random)
    const external = at && this.#world.stirring.around(at.shard.external)
    return (
      external &&
      createAsyncFlareRouter(external, { node: nodeName(at.node), timeoutMs: TIMEOUT_MS })
    )
  }

  #lost(node: string, shard: number | undefined): void {
    for (const each of this.#clients) each.connectionLost(node, shard)
  }

  #hit(kind: string, nodes: readonly string[]): void {
    this.#faults.add(kind)
    this.#hitsUs.push(this.#world.kernel.nowUs)
    const inFlight = this.#clients.some(({ open }) => open && nodes.includes(open.node))
    const waiting = this.#clients.some(({ open }) => open !== undefined)
    const leads = this.#world.nodes.some(
      (node) => nodes.includes(node.name) && this.#world.leadsRegion(node),
    )
    if (inFlight || (waiting && leads)) this.#struck++
  }

  #watchLeader(): void {
    const leader = this.#world.leader()
    const term = leader && this.#world.member(leader)?.raft.core.term
    if (leader) this.#leadersSeen.add(`${leader.name} ${term}`)
  }

  #report(): RunReport {
    const { kernel } = this.#world
    const verdict = verdictOf(this.#findings)
    return {
      name: this.#schedule.name,
      seed: this.#schedule.seed,
      verdict,
      hash: kernel.hash,
      counts: this.#counts(),
      marks: this.#marks.counts(),
      faults: this.#faults.counts(),
      findings: this.#findings,
      recent: verdict === 'pass' ? [] : kernel.recent(),
    }
  }

  #counts(): Counts {
    const calls = this.#calls
    const { kernel, nodes } = this.#world
    const { truth, disks } = this.#check
    const txns = calls.filter((call) => call.type === 'txn')
    const faults = Object.values(this.#faults.counts()).reduce((sum, times) => sum + times, 0)
    return {
      operations: calls.length,
      answered: calls.filter((call) => call.returnUs !== undefined).length,
      overlapping: countOverlaps(calls),
      unknown: calls.filter(
        (call) => (call.type === 'write' || call.type === 'txn') && isOpen(call),
      ).length,
      faults,
      struck: this.#struck,
      leaderChanges: Math.max(0, this.#leadersSeen.size - 1),
      wrought: {
        regions: disks.ids().length,
        merges: disks.merges.count,
        [STRUCK_MERGES]: disks.merges.countStruck(this.#hitsUs),
        versions: truth.keys().reduce((sum, key) => sum + truth.of(key).length, 0),
        transactions: txns.length,
        ...(this.#feed.told === 0 ? {} : { told: this.#feed.told }),
        committed: txns.filter(({ outcome }) => outcome && 'commitTs' in outcome).length,
      },
      syncs: nodes.reduce((sum, node) => sum + node.setup.disk.syncs, 0),
      events: kernel.events,
      virtualMs: Math.round(kernel.nowUs / 1000),
    }
  }
}
