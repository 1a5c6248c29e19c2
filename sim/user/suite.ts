/** Runs a user's actors, workload, invariants and check as a suite of the engine. */

import { inspect } from 'node:util'
import type { DurableActor } from '../../src/actors/durable/definition.ts'
import type { NodeActorDeps, NodeActorOptions } from '../../src/actors/options.ts'
import { defineActors } from '../../src/actors/tree.ts'
import { type UserActor, userActorDeps } from '../../src/actors/user/definitions.ts'
import { FlareRouter } from '../../src/api/flaredb/router/router.ts'
import type { Rejected } from '../../src/core/durable/run.ts'
import type { RunUserCode } from '../../src/core/durable/types.ts'
import type { ActorDefinition } from '../../src/runtime/index.ts'
import type { FaultOf, Step } from '../engine/faults/schedule.ts'
import { describeStep } from '../engine/faults/step-results.ts'
import type { Violation } from '../engine/report.ts'
import type { Simulation } from '../engine/simulation.ts'
import type { HistorySummary, Phase, Suite } from '../engine/suite.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import { Operator } from '../flaredb/workload/operator.ts'
import type { RecordedCall } from './client.ts'
import { Clients } from './clients.ts'
import { Fakes } from './fakes.ts'
import { WORKLOAD_STARTED } from './generate.ts'
import { runGuarded } from './guards.ts'
import { CommittedStates } from './states.ts'
import { Tasks } from './tasks.ts'
import type { InvariantContext, SimulationOptions } from './types.ts'
import { workloadTotals } from './vacuity.ts'

const MAX_STATES_TEXT = 1000
const MAX_OPERATIONS_AT_ONCE = 1_000_000
/** One in so many handlers takes so many times as long, which is half of all their time. */
const SLOW_HANDLERS = 50
/** The errors that do not come from an outage. */
const ANSWERS = ['threw', 'invalid', 'not-found', 'incompatible']
/** In place of a handler's result, it makes the host try again later. */
const POSTPONED: Rejected = { type: 'rejected', code: 'unavailable', text: 'the run is settling' }

const workloadOf = (client: string): string => `the workload of ${client}`

export class UserSuite<Shared> implements Suite {
  /** A user's states and messages may be larger than the simulator's tiny slices. */
  readonly boundsWork: boolean = false
  /** Repeating timers pause while the run settles, or their work might never let it. */
  protected readonly pausesTimers: boolean = true
  protected readonly sim: Simulation
  protected readonly clients: Clients
  protected readonly committed: CommittedStates = new CommittedStates((actors) => {
    // A real clock or random number that reaches a state must change the trace hash.
    this.sim.world.scheduler.note('', 'states', this.committed.digest, actors.join(', '))
    this.#checkInvariants(actors)
  })
  readonly #options: SimulationOptions<Shared>
  readonly #tasks: Tasks
  readonly #fakes: Fakes<Shared>
  readonly #operator: Operator
  readonly #random: RandomStream
  readonly #limitMs: number
  readonly #handlerTimes: RandomStream
  /** Set once the setup has returned. */
  #setup: { readonly shared: Shared } | undefined
  #started = false
  #isSettling = false
  /** When the latest workload returned. */
  #returnedUs = 0

  constructor(sim: Simulation, options: SimulationOptions<Shared>) {
    this.sim = sim
    this.#options = options
    this.#limitMs = options.stageLimitMs ?? 60_000
    this.#handlerTimes = sim.world.randomness.stream('run', 'handlers')
    this.#tasks = new Tasks(sim.world)
    this.#fakes = new Fakes(sim.world, this.#tasks, options.effects)
    this.clients = new Clients(sim, this.#tasks, userActorDeps(options.actors))
    this.#random = sim.world.randomness.stream('run', '')
    this.#operator = new Operator(
      sim.world,
      () => this.splitKeys(),
      () => this.anyRouter(),
    )
  }

  protected anyRouter(): FlareRouter | undefined {
    const target = this.sim.pickShard(this.#random)
    const timeoutMs = 5000
    return target && FlareRouter.create(target.shard.external, { node: target.node, timeoutMs })
  }

  defineActors(
    options: NodeActorOptions,
    deps: NodeActorDeps,
    actors: readonly UserActor[] = this.#options.actors,
  ): ActorDefinition[] {
    const userDeps = userActorDeps(actors)
    const report = (message: string): void => this.sim.world.reportViolation('determinism', message)
    const { handlerTimeUs } = this.sim.schedule.workload
    const runUserCode: RunUserCode = ({ kind, key, handler, input }, run) => {
      const paused = this.#isSettling ? this.committed.get(`${kind}/${key}`)?.repeating : undefined
      if (paused?.some(({ name, id }) => name === handler && id === input))
        return POSTPONED as never
      if (handlerTimeUs) {
        const random = this.#handlerTimes
        const factor = random.below(SLOW_HANDLERS) === 0 ? SLOW_HANDLERS : 1
        this.sim.world.node(options.node).spend(factor * random.below(handlerTimeUs + 1))
      }
      const type = userDeps.durableActors.some((actor) => actor.kind === kind) ? 'durable' : 'local'
      return runGuarded({ type, name: `handler ${handler} of ${kind}/${key}`, report }, run)
    }
    const { startAttempt } = this.#fakes
    return defineActors(options, { ...deps, ...userDeps, runUserCode, startAttempt }).map(
      (definition) => this.committed.observe(definition),
    )
  }

  *setup(): Iterable<Phase> {
    this.#tasks.start({ invariant: 'setup', name: 'the start of the cluster' }, () =>
      this.clients.awaitCluster(),
    )
    yield this.#returned()
    const context = this.clients.create('setup', this.#limitMs, 0)
    const evidence = () => ({ calls: this.clients.suspects('setup') })
    this.#tasks.start({ invariant: 'setup', name: 'setup', evidence }, async () => {
      this.#setup = { shared: (await this.#options.setup?.(context)) as Shared }
      this.#fakes.open(this.#setup.shared)
    })
    yield this.#returned()
  }

  start(): void {
    if (this.#setup === undefined) return
    const { shared } = this.#setup
    const { sim } = this
    const { workload, timeoutMs = 2000 } = this.#options
    this.#started = true
    this.#checkInvariants([])
    sim.world.mark(WORKLOAD_STARTED, 'n1')
    const instant = { atUs: 0, operations: 0 }
    // In a schedule with a duration, a loop that awaits nothing would never end.
    const running = (): boolean => {
      const { nowUs } = sim.world.scheduler
      if (nowUs > instant.atUs) Object.assign(instant, { atUs: nowUs, operations: 0 })
      return ++instant.operations <= MAX_OPERATIONS_AT_ONCE && sim.takeOperation()
    }
    for (let client = 0; client < sim.schedule.workload.clients; client++) {
      const name = `c${client}`
      const context = this.clients.create(name, timeoutMs, sim.schedule.workload.thinkTimeUs)
      const evidence = () => ({ calls: this.clients.suspects(name) })
      this.#tasks.start({ invariant: 'workload', name: workloadOf(name), evidence }, async () => {
        await workload({ ...context, client, shared, running })
        this.#returnedUs = sim.world.scheduler.nowUs
      })
    }
  }

  get workloadDeadlineUs(): number {
    return this.#deadlineUs()
  }

  get finished(): boolean {
    return !this.#started || this.#unreturned().length === 0 || this.#tasks.isIdle
  }

  stop(): void {
    this.#operator.end()
  }

  *recovery(): Iterable<Phase> {
    try {
      if (this.#setup === undefined) return
      yield this.#returned()
      yield* this.beforeSettling()
      this.#isSettling = this.pausesTimers
      yield this.#phase(() => this.unmet())
      // An effect may be retried for ever, which is no failure.
      const remaining = (): string[] => [
        ...this.unsettled(),
        ...this.unmet(),
        ...this.#unreturned(),
      ]
      yield Object.assign(this.#phase(remaining), { violations: () => [] })
      this.#isSettling = false
      const [pending] = this.unsettled()
      const note = pending
        ? `\n  When check began, ${pending}; to wait longer, raise stageLimitMs.`
        : ''
      const { shared } = this.#setup
      const context = this.clients.create('check', this.#limitMs, 0)
      const read = new Set<DurableActor>()
      const evidence = () => ({
        calls: this.clients.suspects(),
        details: note + this.#describe(read),
      })
      const step = { invariant: 'check', name: 'check', evidence }
      this.#tasks.start(step, async () => {
        const result = await this.#options.check?.({ ...context, ...this.#view(shared, read) })
        if (result === false) this.#tasks.report(step, 'returned false')
      })
      yield this.#returned()
    } finally {
      this.#started = false
      this.#tasks.close()
    }
  }

  protected beforeSettling(): Phase[] {
    return []
  }

  /** Returns what has yet to happen before the check can run. */
  protected unmet(): string[] {
    const senders = this.committed.names('messages').slice(0, 5)
    return [
      ...this.sim.unmetMembership(),
      ...this.clients.busy().map((name) => `${name} has a call in flight`),
      ...senders.map((name) => `${name} has messages that are not delivered`),
    ]
  }

  /** Returns what the check waits for, but only up to the limit. */
  protected unsettled(): string[] {
    const { committed } = this
    const waiting = committed.names('tasks').slice(0, 5)
    return [
      ...waiting.map((name) => `${name} still waited for an effect, a reply or a retry`),
      ...(this.#fakes.isSleeping ? ['a fake was still sleeping'] : []),
      ...this.clients.behind((actor) => committed.get(actor)?.lastEvent ?? 0),
    ]
  }

  protected splitKeys(): string[] {
    return this.committed.names()
  }

  checkHistory(): Violation[] {
    return []
  }

  summary(): HistorySummary {
    const calls = this.clients.history
    const { faultTimesUs, schedule } = this.sim
    const lateFaults = faultTimesUs.filter(
      (us) => schedule.expect.allSteps && us > this.#returnedUs,
    )
    const ofWorkload = calls.filter(({ client }) => client !== 'setup' && client !== 'check')
    const queries = userActorDeps(this.#options.actors).durableActors.flatMap(
      ({ kind, handlers }) =>
        Object.entries(handlers).flatMap(([name, run]) =>
          run.role === 'query' ? `${kind}/${name}` : [],
        ),
    )
    const isWrite = ({ type, actor }: Pick<RecordedCall, 'type' | 'actor'>): boolean =>
      type !== 'inspect' && !queries.includes(`${actor.split('/')[0]}/${type}`)
    return {
      calls,
      // Without a node, because the client moves a call to another one if its node exits.
      served: calls.map(({ client, type, actor, invokeUs, returnUs, outcome }) => ({
        client,
        invokeUs,
        returnUs,
        write: isWrite({ type, actor }),
        ok: outcome !== undefined && (outcome.ok || ANSWERS.includes(outcome.code)),
      })),
      indeterminate: calls.filter(
        ({ outcome }) => outcome?.ok === false && outcome.code === 'undetermined',
      ).length,
      totals: {
        actors: this.committed.names().length,
        ...workloadTotals(ofWorkload, isWrite, lateFaults.length),
      },
    }
  }

  onExit(node: string, shard: number | undefined): void {
    this.clients.onExit(node, shard)
  }

  nodesWithCalls(): string[] {
    return this.clients.nodesWithCalls()
  }

  isLeader(node: SimNode): boolean {
    return this.sim.world.leadsRegion(node)
  }

  submitAdminRequest(fault: FaultOf<'region' | 'store'>): void {
    this.#operator.submit(fault)
  }

  submitCall(step: Step): void {
    const message = `${describeStep(step)} had no effect: make calls to actors in the workload`
    this.sim.world.reportViolation('expect.step', message)
  }

  #deadlineUs(): number {
    return this.sim.world.scheduler.nowUs + this.#limitMs * 1000
  }

  #phase(unmet: () => readonly string[], isHopeless = (): boolean => false): Phase {
    const { scheduler } = this.sim.world
    const limit = ` after ${this.#limitMs} ms (stageLimitMs)`
    return {
      deadlineUs: this.#deadlineUs(),
      get done() {
        return isHopeless() || unmet().length === 0
      },
      violations: () =>
        unmet().map((message) => ({
          invariant: 'liveness',
          message: isHopeless() ? message : `${message}${limit}`,
          atUs: scheduler.nowUs,
        })),
    }
  }

  /** Leaves out the workloads that only wait for events. */
  #unreturned(): string[] {
    const listening = this.clients.listening().map(workloadOf)
    return this.#tasks.unfinished.filter((name) => !listening.includes(name))
  }

  /** Waits for all tasks. */
  #returned(): Phase {
    const tasks = this.#tasks
    const describe = (name: string): string =>
      tasks.isIdle
        ? `${name} awaits a promise that the simulation cannot settle; await only cluster and sleep()`
        : `${name}${this.#fakes.isHeld ? ', which fakes wait for,' : ''} has not returned`
    return this.#phase(
      () => this.#unreturned().map(describe),
      () => tasks.isIdle,
    )
  }

  /** Adds the kinds whose states are used to `read`. */
  #view(shared: Shared, read: Set<DurableActor>): InvariantContext<Shared> {
    return {
      shared,
      states: (actor) => {
        if (!this.#options.actors.some((each) => 'durable' in each && each.kind === actor?.kind)) {
          throw new TypeError('states() takes a durable actor that is listed in actors')
        }
        read.add(actor)
        return this.committed.statesOf(actor.kind) as never
      },
    }
  }

  #checkInvariants(changed: readonly string[]): void {
    if (!this.#started || this.#setup === undefined || this.sim.world.hasViolation) return
    const { shared } = this.#setup
    for (const [key, invariant] of Object.entries(this.#options.invariants ?? {})) {
      const read = new Set<DurableActor>()
      const evidence = () => ({ keys: changed, details: this.#describe(read) })
      const step = { invariant: `invariant.${key}`, name: `invariant ${key}`, evidence }
      try {
        const result = this.#tasks.guard(step.name, () => invariant(this.#view(shared, read)))
        if (result === false) this.#tasks.report(step, 'returned false')
        if (!(result instanceof Promise)) continue
        result.catch(() => {})
        this.#tasks.report(step, 'must not be async; use check for calls')
      } catch (error) {
        this.#tasks.reportThrown(step, error)
      }
    }
  }

  #describe(kinds: Set<DurableActor>): string {
    const lines = [...kinds].flatMap(({ kind }) =>
      [...this.committed.statesOf(kind)].map(
        ([key, state]) => `\n    ${kind}/${key} is ${inspect(state, { breakLength: Infinity })}`,
      ),
    )
    const text = lines.join('')
    return text.length > MAX_STATES_TEXT ? `${text.slice(0, MAX_STATES_TEXT)}…` : text
  }
}
