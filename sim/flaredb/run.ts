/**
 * The simulation suite of FlareDB. It runs the clients in `workload/`, and has `checkers/` compare the history of their
 * calls with what the nodes have stored durably.
 */

import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { oracleActor } from '../../src/actors/flaredb/timestamp-oracle/protocol.ts'
import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../../src/api/flaredb/router/async-router.ts'
import { FlareRouter } from '../../src/api/flaredb/router/router.ts'
import type { FlareInvariants } from '../engine/checkers/regions/invariants.ts'
import { Reservations } from '../engine/faults/reservations.ts'
import type { FaultOf, Schedule } from '../engine/faults/schedule.ts'
import { MERGES_UNDER_FAULT, type Violation } from '../engine/report.ts'
import { Script } from '../engine/script.ts'
import type { Simulation } from '../engine/simulation.ts'
import type { HistorySummary, Phase, Suite } from '../engine/suite.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { PlacementPhases } from '../placement/phases.ts'
import { checkAborts } from './checkers/aborts.ts'
import { checkAtomicity } from './checkers/atomicity.ts'
import { checkBackups } from './checkers/backups.ts'
import { checkListAppend } from './checkers/list-append.ts'
import { FlareRecoveryChecker, TimeAdvanceChecker } from './checkers/recovery.ts'
import { checkRegisters } from './checkers/registers.ts'
import { checkReplicas } from './checkers/replicas.ts'
import { checkBank, checkSnapshots, checkStale } from './checkers/snapshots.ts'
import { checkTimestamps } from './checkers/timestamps.ts'
import { flareHistories } from './histories.ts'
import { BackupWorkload } from './workload/backups.ts'
import { FlareClient } from './workload/client.ts'
import { type FlareContext, generateFlareMix, overrideMix } from './workload/client-context.ts'
import { ContentionChecker } from './workload/contention.ts'
import { EventualWorkload } from './workload/eventual.ts'
import { FeedWorkload } from './workload/feed.ts'
import { type FlareCall, isIndeterminate, servedCalls } from './workload/history.ts'
import { type KeySpace, keySpace } from './workload/keys.ts'
import { largeRequests } from './workload/large-requests.ts'
import { ModeChangeWorkload } from './workload/mode-change.ts'
import { Operator } from './workload/operator.ts'
import { Probes } from './workload/probes.ts'
import { RandomRequests } from './workload/random-requests.ts'
import { Setup } from './workload/setup.ts'
import { StaleTargets } from './workload/stale.ts'
import { recordTxnRequests, type TxnRequest } from './workload/txn-requests.ts'

const SETUP_TIMEOUT_US = 60_000_000
const TIMEOUT_MS = 5000
const MERGE_RETRY_US = 1_000_000
const MERGE_TIMEOUT_US = 60_000_000

export class FlareSuite implements Suite {
  readonly workloadDeadlineUs = 150_000_000
  readonly #schedule: Schedule
  readonly #sim: Simulation
  readonly #world: World
  readonly #keys: KeySpace
  readonly #calls: FlareCall[] = []
  readonly #txnRequests: TxnRequest[] = []
  readonly #clients: FlareClient[] = []
  readonly #operator: Operator
  readonly #probes: Probes
  readonly #random: RandomStream
  readonly #eventual: EventualWorkload | undefined
  readonly #modeChange: ModeChangeWorkload | undefined
  readonly #feed: FeedWorkload
  readonly #requests: RandomRequests | undefined
  readonly #reservations: Reservations | undefined
  readonly #backups: BackupWorkload | undefined
  readonly #large: Script | undefined

  constructor(sim: Simulation) {
    const { schedule } = sim
    this.#schedule = schedule
    this.#keys = keySpace(schedule.workload.keys)
    this.#sim = sim
    this.#world = this.#sim.world
    this.#random = this.#world.randomness.stream('run', '')
    const { accounts, lists, registers } = this.#keys
    const splitKeys = () => [...accounts, ...lists, ...registers]
    this.#operator = new Operator(this.#world, splitKeys, () => this.#anyRouter())
    this.#probes = new Probes(this.#world.scheduler, this.#keys)
    this.#createClients()
    const tombstonesMs = schedule.cluster.flare?.tombstonesMs ?? 0
    const modeChanges = schedule.cluster.flare?.modeChanges === true
    if (tombstonesMs > 0 && !modeChanges)
      this.#eventual = new EventualWorkload(
        this.#world,
        () => this.#anyRouter(),
        schedule.workload.eventualOptions === true,
      )
    if (modeChanges) this.#modeChange = new ModeChangeWorkload(this.#world, () => this.#anyRouter())
    const subscribers = schedule.cluster.flare?.subscribers ?? 0
    const versions = () => this.#invariants.versions
    this.#feed = new FeedWorkload(this.#world, () => this.#anyRouter(), versions, subscribers)
    const { largeKeys, randomRequests, reservations } = schedule.workload
    if (reservations) this.#reservations = new Reservations(this.#world)
    if (schedule.workload.flareBackups)
      this.#backups = new BackupWorkload(this.#world, () => this.#anyRouter())
    if (randomRequests !== undefined) {
      const keepVersionsMs = schedule.cluster.flare?.keepVersionsMs ?? 0
      this.#requests = new RandomRequests(
        this.#world,
        () => this.#anyRouter(true),
        randomRequests,
        keepVersionsMs,
      )
    }
    if (largeKeys === undefined) return
    this.#large = new Script(
      this.#world,
      largeRequests(this.#world, () => this.#anyRouter(), largeKeys),
    )
  }

  onExit(node: string, shard: number | undefined): void {
    for (const client of this.#clients) client.connectionLost(node, shard)
  }

  nodesWithCalls(): string[] {
    return this.#clients.flatMap(({ pending }) => pending?.node ?? [])
  }

  isLeader(node: SimNode): boolean {
    return this.#world.leadsRegion(node)
  }

  submitAdminRequest(fault: FaultOf<'region' | 'store'>): void {
    this.#operator.submit(fault)
  }

  probe(node: SimNode, calls: FaultOf<'probe'>['calls']): void {
    this.#probes.send(node, calls)
  }

  *setup(): Iterable<Phase> {
    const { scheduler } = this.#world
    const setup = new Setup(scheduler, this.#keys, () => this.#anyRouter())
    setup.run()
    const message = 'the default namespace could not be populated'
    yield {
      deadlineUs: SETUP_TIMEOUT_US,
      get done() {
        return setup.done
      },
      violations: () =>
        setup.done ? [] : [{ invariant: 'liveness', message, atUs: scheduler.nowUs }],
    }
  }

  start(): void {
    this.#eventual?.start()
    this.#eventual?.stopAt(this.#schedule.workload.eventualUntilUs)
    this.#modeChange?.start()
    this.#feed.start()
    this.#large?.start()
    this.#backups?.start()
    this.#requests?.start()
    this.#reservations?.start()
    for (const client of this.#clients) client.start()
  }

  stop(): void {
    this.#eventual?.stop()
    this.#modeChange?.stop()
    this.#requests?.stop()
    this.#reservations?.stop()
    this.#backups?.stop()
    this.#operator.end()
  }

  *recovery(): Iterable<Phase> {
    const time = this.#schedule.cluster.flare?.clusterTime
      ? new TimeAdvanceChecker(this.#world, (...args) => this.#askOracle(...args))
      : undefined
    try {
      yield this.#recovered(time)
      yield* this.#eventual?.finalReads() ?? []
      const { scheduler } = this.#world
      if (this.#schedule.workload.until?.mark === 'driver.source-destroyed') yield this.#merged()
      const contention = { lists: this.#keys.lists, hasClusterTime: time !== undefined }
      yield new ContentionChecker(scheduler, this.#calls, contention, () => this.#anyRouter())
      const { flare } = this.#schedule.cluster
      if (flare?.locations) yield* new PlacementPhases(this.#world, flare).phases()
      // The replicas and subscribers must catch up with those transactions too.
      yield this.#recovered(time)
    } finally {
      this.#feed.stop()
    }
  }

  /** Faults may cancel the merges that a run is about, but afterwards one must complete. */
  #merged(): Phase {
    const { scheduler } = this.#world
    const { disks } = this.#invariants
    const request = (): void => {
      if (disks.merges.count > 0) return
      this.#operator.submit({
        kind: 'region',
        tries: 1,
        action: disks.activeIds().length > 1 ? 'merge' : 'split',
      })
      scheduler.after(MERGE_RETRY_US, { node: 'operator', kind: 'region' }, request)
    }
    request()
    const message = 'no merge completed after faults were healed'
    return {
      deadlineUs: scheduler.nowUs + MERGE_TIMEOUT_US,
      get done() {
        return disks.merges.count > 0
      },
      violations: () =>
        disks.merges.count > 0 ? [] : [{ invariant: 'liveness', message, atUs: scheduler.nowUs }],
    }
  }

  #askOracle(timeoutMs: number, onTimestamp: (timestamp: bigint) => void): void {
    const leader = this.#world.leader()
    if (leader === undefined) return
    const oracle = oracleActor.ref(leader.name, SYSTEM)
    const request = { kind: 'get-timestamps', count: 1, use: 'once' } as const
    this.#world.groupShard(leader)?.external.ask(oracle, request, timeoutMs, (outcome) => {
      if (outcome.ok) onTimestamp(outcome.value.first)
    })
  }

  #recovered(time: TimeAdvanceChecker | undefined): Phase {
    return new FlareRecoveryChecker(
      this.#world,
      this.#clients,
      this.#keys,
      () => this.#anyAsyncRouter(),
      () => [
        ...this.#sim.unmetMembership(),
        ...(this.#eventual?.unmet() ?? []),
        ...(this.#modeChange?.unmet() ?? []),
        ...this.#feed.unmet(),
        ...(this.#backups?.unmet() ?? []),
        ...(this.#requests?.unmet() ?? []),
        ...(this.#reservations?.unmet() ?? []),
        ...(time?.done === false ? ["the oracle's time is not advancing"] : []),
      ],
    )
  }

  get finished(): boolean {
    const othersFinished = [this.#eventual, this.#modeChange, this.#large, this.#requests].every(
      (workload) => workload?.finished ?? true,
    )
    return othersFinished && this.#clients.every((client) => client.finished)
  }

  checkHistory(): Violation[] {
    const { versions, disks } = this.#invariants
    // The run was aborted, so the disks may lack writes that the history contains.
    const earlier = this.#sim.violations
    if (this.#world.hasViolation) return []
    const calls = [...this.#calls, ...this.#probes.calls]
    const txns = calls.filter((call) => call.type === 'txn')
    const violations = [
      ...checkTimestamps(
        calls.filter((call) => call.type === 'timestamps').filter(({ first }) => first > 0n),
      ),
      ...checkAtomicity(calls, versions),
      ...(disks.merges.count === 0 ? checkAborts(calls, this.#txnRequests) : []),
      ...checkRegisters(calls, versions),
      ...checkSnapshots(calls, this.#keys, versions),
      ...checkBank(this.#keys, versions),
      ...checkBackups(this.#backups?.completed ?? [], this.#keys, versions),
      ...checkListAppend(txns.filter(({ workload }) => workload === 'append')),
      ...checkStale(calls),
      ...this.#feed.check(),
      ...(this.#requests?.check() ?? []),
    ]
    if (earlier.length + violations.length === 0) violations.push(...checkReplicas(this.#world))
    if (earlier.length + violations.length === 0)
      violations.push(...(this.#eventual?.check() ?? []))
    return [...violations, ...(this.#modeChange?.check() ?? [])]
  }

  get #invariants(): FlareInvariants {
    return this.#world.flare as FlareInvariants
  }

  #createClients(): void {
    const { workload } = this.#schedule
    const { randomness, scheduler } = this.#world
    const context: FlareContext = {
      scheduler,
      calls: this.#calls,
      observeRequest: recordTxnRequests(scheduler, this.#txnRequests),
      keys: this.#keys,
      mix: overrideMix(generateFlareMix(randomness.stream('mix', '')), workload),
      thinkTimeUs: workload.thinkTimeUs,
      lostResponseRetryUs: workload.lostResponseRetryUs,
      connect: (random) => this.#sim.pickShard(random),
      takeOperation: () => this.#sim.takeOperation(),
      isIdle: () => this.#sim.isIdle,
      stale: new StaleTargets(this.#world),
    }
    for (let i = 1; i <= workload.clients; i++) {
      this.#clients.push(new FlareClient(context, randomness.stream('client', `c${i}`), i))
    }
  }

  #anyRouter(usesPromises = false): FlareRouter | undefined {
    const target = this.#sim.pickShard(this.#random)
    return (
      target &&
      FlareRouter.create(
        usesPromises ? this.#world.microtasks.wrap(target.shard.external) : target.shard.external,
        {
          node: target.node,
          timeoutMs: TIMEOUT_MS,
        },
      )
    )
  }

  #anyAsyncRouter(): AsyncFlareRouter | undefined {
    const target = this.#sim.pickShard(this.#random)
    const external = target && this.#world.microtasks.wrap(target.shard.external)
    return (
      external && createAsyncFlareRouter(external, { node: target.node, timeoutMs: TIMEOUT_MS })
    )
  }

  summary(): HistorySummary {
    const calls = this.#calls
    const { versions, disks } = this.#invariants
    const txns = calls.filter((call) => call.type === 'txn')
    return {
      calls,
      otherCalls: [
        ...this.#probes.calls,
        ...(this.#eventual?.history ?? []),
        ...(this.#modeChange?.history ?? []),
      ],
      histories: () =>
        flareHistories([...calls, ...this.#probes.calls], this.#sim.schedule.workload.keys),
      served: servedCalls(calls),
      indeterminate: calls.filter(
        (call) => (call.type === 'write' || call.type === 'txn') && isIndeterminate(call),
      ).length,
      totals: {
        regions: disks.ids().length,
        merges: disks.merges.count,
        [MERGES_UNDER_FAULT]: disks.merges.countUnderFault(this.#sim.faultTimesUs),
        versions: versions.keys().reduce((sum, key) => sum + versions.historyOf(key).length, 0),
        transactions: txns.length,
        ...(this.#feed.receivedChanges === 0 ? {} : { 'feed changes': this.#feed.receivedChanges }),
        ...(this.#backups && { backups: this.#backups.completed.length }),
        committed: txns.filter(({ outcome }) => outcome && 'commitTs' in outcome).length,
      },
    }
  }
}
