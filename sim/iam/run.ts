/**
 * The simulation suite of IAM and its gate. It obtains the bootstrap credential as a node would,
 * lets the clients in `workload/` call the nodes' real gRPC services, and passes what they saw to
 * `checkers/`.
 */

import type { Schedule } from '../engine/faults/schedule.ts'
import type { Violation } from '../engine/report.ts'
import type { Simulation } from '../engine/simulation.ts'
import type { HistorySummary, Phase, Suite } from '../engine/suite.ts'
import { EPOCH_MS } from '../engine/world/clock.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import { SimulatedHost } from '../serving/host.ts'
import { DEFAULT_ACCESS, endpointOf, type ServerSettings } from '../serving/server.ts'
import { MAX_KEYS, runAbuse } from './abuses.ts'
import { checkIamHistory } from './checkers/check.ts'
import type { Bounds } from './checkers/policy-history.ts'
import { nameOf } from './checkers/policy-model.ts'
import { countUnknown, unaryCallsOf } from './served-calls.ts'
import {
  checkCutIsEvident,
  checkStoredAudit,
  unpublishedChains,
  unsettledChains,
} from './stored-audit.ts'
import { copyChainEnd } from './tampering.ts'
import { simulatedTokenExchange } from './token-exchange.ts'
import { installDeterministicCrypto } from './web-crypto.ts'
import { commitsOf } from './witness.ts'
import { issuerDocument } from './workload/issuer.ts'
import { INITIAL_RECORDS, QUIET } from './workload/names.ts'
import { IamWorkload } from './workload/workload.ts'

const SECOND = 1_000_000
/**
 * A node gives up on refreshing its policy after 2 s. With the longer limit, it goes on deciding
 * after that.
 */
const MAX_STALENESS_MS = [2000, 6000]
const RECOVERY_US = 90 * SECOND
const BOOTSTRAP_POLL_US = 300_000
const ADDRESSES = ['127.0.0.1', '10.1.2.3', '192.168.0.1', 'fd00::1']
const OPERATOR = 'operator'
/** A run ends with an attack on the healed cluster with a probability of 1 in this number. */
const ATTACK_ONE_IN = 3
/** In this time, a node writes what it has buffered, or starts again. */
const SETTLE_US = 3 * SECOND

export class IamSuite implements Suite {
  readonly workloadDeadlineUs = 90 * SECOND
  finished = false
  readonly #sim: Simulation
  readonly #host: SimulatedHost
  readonly #workload: IamWorkload
  readonly #bounds: Bounds
  readonly #lastExitsUs = new Map<string, number>()
  #isRecovered = false
  /** The verdict on the history, if that had to be reached before an attack changed the cluster. */
  #violations: Violation[] | undefined
  #nodeWithCutChain: SimNode | undefined

  constructor(sim: Simulation) {
    const { cluster, workload } = sim.schedule
    installDeterministicCrypto()
    const random = sim.world.randomness.stream('settings', '')
    const maxStalenessMs = random.pick(MAX_STALENESS_MS)
    this.#sim = sim
    this.#bounds = boundsOf(sim.schedule, maxStalenessMs)
    this.#host = new SimulatedHost(sim, generateSettings(random, maxStalenessMs))
    this.#workload = new IamWorkload(this.#host, {
      ...workload,
      hasFlare: cluster.flare !== undefined,
      epochMs: EPOCH_MS,
      addresses: ADDRESSES,
      issuerUrl: 'https://login.example.com',
      exchangeToken: simulatedTokenExchange(this.#host),
      takeOperation: () => sim.takeOperation(),
      isIdle: () => sim.isIdle,
    })
  }

  start(): void {
    this.#host.spawn(OPERATOR, async () => {
      await this.#workload.run(await this.#obtainBootstrapCredential())
      this.finished = true
    })
  }

  /** The clients stop by themselves once the faults are healed. */
  stop(): void {}

  *recovery(): Iterable<Phase> {
    const { world } = this.#sim
    yield this.#until(() => [
      ...(this.finished ? [] : ['the clients have not finished']),
      ...this.#sim.unmetMembership(),
    ])
    const nodes = world.members.map(({ name }) => name)
    const endpoints = nodes.map(endpointOf)
    yield this.#after('not every credential was accepted or rejected', async () => {
      await this.#host.sleep(OPERATOR, this.#bounds.staleUs)
      await this.#workload.presentCredentials(endpoints)
    })
    yield this.#until(() => this.#unflushedBuffers())
    yield this.#after('the audit logs cannot be read', () =>
      this.#workload.readAuditLogs(nodes, endpoints),
    )
    yield this.#until(() => unsettledChains(world))
    this.#isRecovered = true
    const random = world.randomness.stream('attack', '')
    if (random.below(ATTACK_ONE_IN) === 0) yield* this.#attack(random)
  }

  #unflushedBuffers(): string[] {
    const nodes = this.#sim.world.members.map(({ name }) => name)
    return this.#host.servers.running
      .filter(
        ({ shard, access }) => nodes.includes(shard.node.name) && access.audit?.pendingRecords,
      )
      .map(({ shard }) => `${shard.node.name} still has buffered audit records`)
  }

  /**
   * Lets a tenant abuse the limits, while an intruder takes the records of that abuse out of the
   * node's audit log.
   */
  *#attack(random: RandomStream): Iterable<Phase> {
    const { world, injector } = this.#sim
    const settle = () => this.#host.sleep(OPERATOR, SETTLE_US)
    yield this.#after('the nodes have not settled', settle)
    this.#violations = this.#checkWorkload()
    const node = random.pick(world.members)
    const other = world.members.find((each) => each !== node) ?? node
    const cutChain = copyChainEnd(node)
    let problems: string[] = []
    yield this.#after('an abuse has not ended', async () => {
      problems = await runAbuse(
        this.#host,
        endpointOf(node.name),
        endpointOf(other.name),
        this.#workload.rootKey,
      )
      await settle()
    })
    yield this.#until(() => [...this.#unflushedBuffers(), ...unpublishedChains(world)])
    this.#violations.push(...problems.map((message) => ({ invariant: 'abuse', message })))
    yield this.#after('the node has not started again', async () => {
      const restart = injector.holdDown(node)
      if (cutChain()) this.#nodeWithCutChain = node
      restart()
      await settle()
    })
    yield this.#until(() => unpublishedChains(world))
  }

  checkHistory(): Violation[] {
    const node = this.#nodeWithCutChain
    const violations = this.#violations ?? this.#checkWorkload()
    if (node === undefined) return violations
    return [...violations, ...checkCutIsEvident(node, this.#sim.world.systemObserver.timeline())]
  }

  #checkWorkload(): Violation[] {
    const { world } = this.#sim
    // After an aborted run, the disks may lack changes that the history contains.
    if (world.hasViolation || !this.finished) return []
    const { history } = this.#workload
    const timeline = world.systemObserver.timeline()
    const quiet = nameOf(QUIET)
    const lastExitUs = (node: string): number => this.#lastExitsUs.get(node) ?? 0
    return [
      ...checkIamHistory(history, commitsOf(timeline), {
        ...this.#bounds,
        quiet,
        lastExitUs,
      }),
      ...checkStoredAudit(world.nodes, timeline, history, quiet),
    ]
  }

  summary(): HistorySummary {
    const { attempts, changes, queries } = this.#workload.history
    const calls = unaryCallsOf(attempts)
    const failedWith = (code: string): number =>
      attempts.filter(({ failure }) => failure?.code === code).length
    return {
      calls,
      served: calls,
      indeterminate: countUnknown(changes),
      totals: {
        'policy changes': changes.filter(({ result }) => result === 'applied').length,
        queries: queries.length,
        streams: attempts.length - calls.length,
        denied: failedWith('PERMISSION_DENIED'),
        unauthenticated: failedWith('UNAUTHENTICATED'),
      },
    }
  }

  onExit(node: string): void {
    if (!this.#isRecovered) this.#lastExitsUs.set(node, this.#host.nowUs)
  }

  nodesWithCalls(): string[] {
    const { attempts } = this.#workload.history
    return attempts.flatMap(({ node, returnUs }) => (Number.isFinite(returnUs) ? [] : (node ?? [])))
  }

  isLeader(node: SimNode): boolean {
    return node === this.#sim.world.leader()
  }

  /**
   * Any server may create the credential, and may die before it answers. So this keeps each
   * candidate until one is valid.
   */
  async #obtainBootstrapCredential(): Promise<string> {
    const random = this.#host.random('bootstrap', OPERATOR)
    const candidates: string[] = []
    for (;;) {
      const { running } = this.#host.servers
      const valid = candidates.find((text) =>
        running.some(({ access }) => access.bootstrap.authenticate(text)),
      )
      if (valid !== undefined) return valid
      const server = running.length > 0 ? random.pick(running) : undefined
      server?.run(
        () =>
          void server.access.bootstrap.create(
            server.shard.node.name,
            (text) => candidates.push(text) > 0,
          ),
      )
      await this.#host.sleep(OPERATOR, BOOTSTRAP_POLL_US)
    }
  }

  /** Returns a phase that lasts until no condition is unmet. */
  #until(unmet: () => readonly string[]): Phase {
    const host = this.#host
    return {
      deadlineUs: host.nowUs + RECOVERY_US,
      get done() {
        return unmet().length === 0
      },
      violations: () =>
        unmet().map((message) => ({ invariant: 'liveness', message, atUs: host.nowUs })),
    }
  }

  /** Returns a phase that runs a task, and reports `problem` if the task does not end. */
  #after(problem: string, task: () => Promise<void>): Phase {
    let isDone = false
    this.#host.spawn(OPERATOR, async () => {
      await task()
      isDone = true
    })
    return this.#until(() => (isDone ? [] : [problem]))
  }
}

const generateSettings = (random: RandomStream, maxStalenessMs: number): ServerSettings => ({
  fetch: (url) => Promise.resolve(issuerDocument(url)),
  access: {
    maxStalenessMs,
    tokens: { ...DEFAULT_ACCESS.tokens, maxCredentials: MAX_KEYS },
    callsPerSecond: random.pick([0, 0, 0, 0, 10]),
    audit: {
      allowsEvery: random.pick([0, 1, 5, 20]),
      whenFull: random.pick(['drop-allows', 'deny'] as const),
      // The gate refuses a request whose audit records would fill more than half of the buffer. So
      // the small buffer is twice the size of the workload's first change, which is its largest.
      capacity: random.pick([2 * INITIAL_RECORDS.length, 8192]),
    },
  },
})

function boundsOf({ cluster, clocks, timeline }: Schedule, maxStalenessMs: number): Bounds {
  const faults = timeline.map(({ fault }) => fault)
  const jumpsMs = faults.reduce(
    (sum, fault) => sum + (fault.kind === 'clock' ? Math.abs(fault.jumpMs) : 0),
    0,
  )
  const areNodesConnected = faults.every(({ kind }) => kind.endsWith('-calls') || kind === 'clock')
  const areStreamsDelayed = faults.some(({ kind }) => kind === 'pause' || kind === 'delay-calls')
  return {
    epochMs: EPOCH_MS,
    // The constants allow for the drift of the clocks.
    skewMs:
      100 + jumpsMs + Math.max(0, ...Object.values(clocks).map(({ skewMs }) => Math.abs(skewMs))),
    staleUs: areNodesConnected ? SECOND : 1010 * maxStalenessMs,
    hasOneCopy: cluster.shards <= 1 && faults.every(({ kind }) => kind !== 'change-shards'),
    deliveryUs: areStreamsDelayed ? Infinity : SECOND / 10,
  }
}
