/**
 * The simulation suite of Chainfire, the etcd-compatible store. It runs the clients in `workload/` and whichever other
 * workloads the schedule enables, such as that of locks, and passes the recorded history to `checkers/`.
 */

import { createChainfireRouter } from '../../src/api/chainfire/router/router.ts'
import { WatchMemory } from '../../src/api/chainfire/watch-sender.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import type { Schedule, ScriptedCall, Step } from '../engine/faults/schedule.ts'
import type { Violation } from '../engine/report.ts'
import { Script } from '../engine/script.ts'
import type { ShardTarget, Simulation } from '../engine/simulation.ts'
import type { HistorySummary, Phase, Suite } from '../engine/suite.ts'
import type { SimNode } from '../engine/world/node.ts'
import { KEEP_REVISIONS } from '../engine/world/slices.ts'
import { GROUP, type World } from '../engine/world/world.ts'
import { EtcdAuthWorkload } from '../etcd-auth/workload.ts'
import { TicketWorkload } from '../membership/tickets.ts'
import { checkBackups } from './checkers/backup.ts'
import { Compactions, checkErrors } from './checkers/errors.ts'
import { checkLeases, LeaseModel } from './checkers/lease.ts'
import { checkLeaseQueries } from './checkers/lease-queries.ts'
import { checkLinearizable } from './checkers/linearizability.ts'
import { AlarmModel } from './checkers/maintenance.ts'
import { RecoveryChecker } from './checkers/recovery.ts'
import { checkValidations } from './checkers/validation.ts'
import { checkWatches } from './checkers/watch.ts'
import { chainfireHistories } from './histories.ts'
import { SilentCorruption } from './silent-corruption.ts'
import { BackupReaders } from './workload/backups.ts'
import { Client, type Connection, generateMix, type WorkloadContext } from './workload/client.ts'
import { type History, isIndeterminate, servedCall, type WriteCall } from './workload/history.ts'
import { ImportWorkload } from './workload/import.ts'
import { LARGE_RANGE, largeRequests } from './workload/large-requests.ts'
import { LockWorkload } from './workload/locks.ts'
import { Operator } from './workload/operator.ts'
import { put } from './workload/requests.ts'
import { ScriptedClients } from './workload/scripted.ts'
import { Watcher } from './workload/watcher.ts'

const REQUEST_TIMEOUT_MS = 4000
const LEASE_TTL_US = [2_000_000, 8_000_000] as const
const WATCH_BUFFER_BYTES = 400

export class ChainfireSuite implements Suite {
  readonly workloadDeadlineUs = 120_000_000
  readonly #schedule: Schedule
  readonly #sim: Simulation
  readonly #world: World
  readonly #history: History = { calls: [], watches: [], validations: [] }
  readonly #clients: Client[] = []
  readonly #watchers: Watcher[] = []
  readonly #connections = new Map<Shard, Connection>()
  /** The workloads that have their own clients and checkers. */
  readonly #others: readonly (
    | EtcdAuthWorkload
    | ImportWorkload
    | LockWorkload
    | Operator
    | TicketWorkload
  )[]
  readonly #scripts: Script[] = []
  readonly #locks: LockWorkload | undefined
  readonly #import: ImportWorkload | undefined
  readonly #operator: Operator | undefined
  readonly #scripted: ScriptedClients
  readonly #backups: BackupReaders | undefined

  constructor(sim: Simulation) {
    this.#schedule = sim.schedule
    this.#sim = sim
    this.#world = sim.world
    this.#createClients()
    this.#scripted = new ScriptedClients(this.#world, this.#history, (node) =>
      this.#connectTo(this.#world.node(node)),
    )
    const { cluster, workload } = sim.schedule
    this.#locks = workload.locks
      ? new LockWorkload(this.#world, this.#history, (node) => this.#connectTo(node))
      : undefined
    this.#backups = workload.backups ? new BackupReaders(this.#world) : undefined
    this.#import = workload.import
      ? new ImportWorkload(this.#world, (node) => this.#connectTo(node)?.chainfire)
      : undefined
    this.#operator = workload.maintenance
      ? new Operator(this.#world, this.#history, (node) => this.#connectTo(node))
      : undefined
    this.#others = [
      ...(this.#import ? [this.#import] : []),
      ...(this.#operator ? [this.#operator] : []),
      ...(this.#locks ? [this.#locks] : []),
      ...(workload.etcdAuth ? [new EtcdAuthWorkload(this.#world, cluster.nodes)] : []),
      ...(workload.tickets ? [new TicketWorkload(this.#world)] : []),
    ]
  }

  onExit(node: string, shard: number | undefined): void {
    for (const client of [...this.#clients, ...this.#watchers, this.#scripted])
      client.connectionLost(node, shard)
    this.#locks?.connectionLost(node, shard)
  }

  nodesWithCalls(): string[] {
    return [
      ...this.#clients.flatMap(({ pending }) => pending?.node ?? []),
      ...this.#scripted.nodesWithCalls(),
    ]
  }

  submitCall(step: Step, call: ScriptedCall, resolveNode: () => string): void {
    this.#scripted.call(step, call, resolveNode)
  }

  pauseClient(client: string): () => void {
    return this.#scripted.pause(client)
  }

  isLeader(node: SimNode): boolean {
    return node === this.#world.leader()
  }

  start(): void {
    for (const worker of [...this.#clients, ...this.#watchers]) worker.start()
    for (const workload of [...this.#others, ...this.#scripts]) workload.start()
    this.#backups?.start()
  }

  get finished(): boolean {
    return [...this.#clients, ...this.#others, ...this.#scripts, this.#scripted].every(
      ({ finished }) => finished,
    )
  }

  stop(): void {
    for (const workload of this.#others) workload.stop()
    this.#backups?.stop()
  }

  *recovery(): Iterable<Phase> {
    yield new RecoveryChecker(
      this.#world,
      this.#clients,
      this.#watchers,
      (node, value) => this.#probeWrite(node, value),
      () => [...this.#sim.unmetMembership(), ...this.#others.flatMap((each) => each.unmet())],
    )
    if (this.#operator === undefined) return
    for (const watcher of this.#watchers) watcher.stop()
    yield new SilentCorruption(this.#world, this.#operator)
  }

  checkHistory(): Violation[] {
    const { observer } = this.#world
    // The run was aborted, so the disks may lack writes that the history contains.
    if (this.#world.hasViolation) return []
    const timeline = observer.timeline(this.#import?.endRevision)
    const { calls, watches, validations } = this.#history
    const leases = new LeaseModel(calls, observer.leases())
    const compactions = new Compactions(calls, KEEP_REVISIONS)
    const hasQuota = this.#schedule.workload.quotaBytes !== undefined
    const alarms = new AlarmModel(this.#operator?.history.changes, hasQuota)
    return [
      ...checkLinearizable(calls, timeline),
      ...checkWatches(watches, timeline, (revision, atUs) => compactions.atMost(revision, atUs)),
      ...(this.#import ? [] : checkLeases(calls, observer.leases())),
      ...checkErrors(calls, { timeline, compactions, leases, alarms }),
      ...checkLeaseQueries(calls, leases, timeline),
      ...checkValidations(validations),
      ...checkBackups(this.#backups?.backups ?? [], { calls, timeline, leases }),
      ...this.#others.flatMap((workload) => workload.check()),
      ...this.#scripted.violations,
    ]
  }

  summary(): HistorySummary {
    const { calls, watches } = this.#history
    const { observer } = this.#world
    return {
      calls,
      histories: () => chainfireHistories(calls, this.#schedule),
      served: calls.map(servedCall),
      indeterminate: calls.filter(isIndeterminate).length,
      totals: {
        revisions: observer.lastRevision,
        'watch events': watches.reduce(
          (sum, watch) =>
            sum + watch.responses.reduce((n, { response }) => n + response.events.length, 0),
          0,
        ),
        'leases ended': observer.leases().filter((lifetime) => lifetime.endedUs !== undefined)
          .length,
      },
    }
  }

  #createClients(): void {
    const { workload } = this.#schedule
    const { randomness, scheduler } = this.#world
    const context: WorkloadContext = {
      scheduler,
      history: this.#history,
      keys: Array.from({ length: workload.keys }, (_, i) => `k${i}`),
      mix: generateMix(randomness.stream('mix', '')),
      thinkTimeUs: workload.thinkTimeUs,
      valueBytes: workload.valueBytes,
      leaseTtlUs: workload.leaseTtlUs ?? LEASE_TTL_US,
      leases: [],
      seenRevision: 1,
      connect: (random) => {
        const target = this.#sim.pickShard(random)
        return target && this.#connection(target)
      },
      takeOperation: () => this.#sim.takeOperation(),
      isIdle: () => this.#sim.isIdle,
      requestDrain: () => this.#world.microtasks.requestDrain(),
    }
    for (let i = 1; i <= workload.clients; i++) {
      this.#clients.push(new Client(context, randomness.stream('client', `c${i}`), i))
    }
    for (let i = 1; i <= workload.watchers; i++) {
      this.#watchers.push(new Watcher(context, randomness.stream('watcher', `w${i}`), i))
    }
    if (workload.largeKeys === undefined) return
    const random = randomness.stream('large', '')
    const steps = largeRequests(context, random, workload.largeKeys)
    this.#scripts.push(new Script(this.#world, steps))
    this.#watchers.push(new Watcher(context, random, 0, LARGE_RANGE))
  }

  /** Writes outside the workload and records the call in the history. */
  async #probeWrite(node: SimNode, value: string): Promise<boolean> {
    const chainfire = this.#connectTo(node)?.chainfire
    if (chainfire === undefined) return false
    this.#world.microtasks.requestDrain()
    const call: WriteCall = {
      type: 'write',
      command: put('fence', value),
      client: 'fence',
      node: node.name,
      invokeUs: this.#world.scheduler.nowUs,
      returnUs: undefined,
      outcome: undefined,
    }
    this.#history.calls.push(call)
    call.outcome = await chainfire.write(call.command)
    call.returnUs = this.#world.scheduler.nowUs
    return call.outcome.ok
  }

  #connectTo(node: SimNode): Connection | undefined {
    const number = node.setup.workers === 0 ? 0 : 1
    const shard = node.isStore ? undefined : node.shards[number]
    return shard && this.#connection({ node: node.name, number, shard })
  }

  #connection({ node, number, shard }: ShardTarget): Connection {
    let connection = this.#connections.get(shard)
    if (connection === undefined) {
      const external = this.#world.microtasks.wrap(shard.external)
      const options = {
        node,
        group: GROUP,
        shard: number,
        timeoutMs: REQUEST_TIMEOUT_MS,
      }
      connection = {
        node,
        shard: number,
        chainfire: createChainfireRouter(external, options),
        watchMemory: new WatchMemory(WATCH_BUFFER_BYTES),
      }
      this.#connections.set(shard, connection)
    }
    return connection
  }
}
