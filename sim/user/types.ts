/** The types of a user's simulation. All durations are milliseconds of virtual time. */

import type { DurableActor, EffectOf, StateOf } from '../../src/actors/durable/definition.ts'
import type { Effect, EffectContext } from '../../src/actors/durable/effect.ts'
import type { z } from '../../src/actors/index.ts'
import type { ActorClient } from '../../src/client/actors/client.ts'
import type { BrowserClient } from '../../src/client/browser/index.ts'
import type { RowKey } from '../../src/core/durable/collection-keys.ts'
import type { ActorFault } from '../engine/faults/schedule.ts'

/** The kinds of faults that need nodes, and so the cluster level. */
export const NODE_FAULTS = [
  'crash',
  'crash-shard',
  'stop',
  'pause',
  'partition',
  'flap',
  'disconnect',
  'degrade-network',
  'slow-disk',
  'stall-disk',
  'clock',
  'region',
] as const
export type NodeFault = (typeof NODE_FAULTS)[number]
export type FaultKind = ActorFault | NodeFault

/** A step as in a schedule file, such as `{ at: '5s', crash: { node: 'n1' } }`. */
export type TimelineStep = Readonly<Record<string, unknown>>

/** Random numbers that the seed determines. */
export interface SimulatedRandom {
  /** Returns a number in [0, 1), like `Math.random()`. */
  (): number
  /** Returns an integer from 0 to `bound - 1`. */
  below(bound: number): number
  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number
  /** Returns an element of a list that is not empty. */
  pick<T>(list: readonly T[]): T
}

/** What simulated code uses instead of real clocks and randomness. */
export interface SimulatedServices {
  readonly random: SimulatedRandom
  /** Waits in virtual time. */
  sleep(ms: number): Promise<void>
  /** Returns the date in Unix milliseconds, as handlers see it in `context.nowMs`. */
  nowMs(): number
}

/** An end user's ID, or that and the other claims of its token. */
export type SimulatedUser =
  | string
  | { readonly id: string; readonly claims?: Readonly<Record<string, unknown>> }

export interface ClientContext extends SimulatedServices {
  /** The same client as in production, on a simulated network. */
  readonly cluster: ActorClient
  /** Returns a new client of `plasma-cluster/browser`, with its own socket. Without a user, it is an operator's. */
  browser(user?: SimulatedUser): BrowserClient
}

/** The secrets are made up. `sleep` ignores the signal, as a remote API would. */
export interface FakeContext<Shared> extends EffectContext<string>, SimulatedServices {
  /** What `setup` returned in this run. */
  readonly shared: Shared
}

export type Actors = readonly DurableActor[]

type Named<E, Name> = E extends Effect ? (Name extends E['name'] ? E : never) : never
type Awaitable<T> = T | Promise<T>

/** By name, a function for each effect. They are unchecked if an actor's type does not tell the names. */
export type Fakes<E extends Effect, Shared> = {
  readonly [Name in E['name']]?: (
    // biome-ignore lint/suspicious/noExplicitAny: no type is known
    input: string extends E['name'] ? any : z.output<Named<E, Name>['input']>,
    context: FakeContext<Shared>,
  ) => string extends E['name'] ? unknown : Awaitable<z.input<Named<E, Name>['output']>>
}

export interface WorkloadContext<Shared> extends ClientContext {
  /** The number of this client, from 0. */
  readonly client: number
  /** What `setup` returned in this run. */
  readonly shared: Shared
  /** Begins one of the run's `operations`. Returns false when none is left: `while (running())`. */
  running(): boolean
}

export interface InvariantContext<Shared> {
  /**
   * Returns the committed states of a kind's actors, by key. If they include the effect of a message,
   * they include the call that sent it. The states are frozen, and migrated to the version of `actor`.
   */
  states<A extends DurableActor>(actor: A): ReadonlyMap<string, StateOf<A>>
  /** Returns the keys and values of one actor's collection, in order. `$connections` has its connections by ID. */
  rows<Value = unknown>(actor: DurableActor, key: string, collection: string): [RowKey, Value][]
  /** What `setup` returned in this run. */
  readonly shared: Shared
}

export interface CheckContext<Shared> extends ClientContext, InvariantContext<Shared> {}

/**
 * What to simulate. The functions run again for every seed, and many times while a failure is shrunk,
 * so they must keep their variables in `shared` and not outside.
 */
export interface SimulationOptions<
  Shared = unknown,
  A extends Actors = Actors,
  Old extends Actors = A,
> {
  /** Shown in reports, and used in file names. Default: the kind of the first actor. */
  readonly name?: string
  /** The actors that every node loads. */
  readonly actors: A
  /**
   * `actor` runs the actors on a model of the cluster, and `cluster` on simulated nodes, hundreds of times slower.
   * Default: `actor`, unless `nodes` or `faults` needs nodes.
   */
  readonly level?: 'actor' | 'cluster'
  /**
   * A file of `plasma actor export`. Each run starts at its time and with its actors, whose pending work continues
   * after `setup`. Only at the actor level.
   */
  readonly from?: string
  /** The code that runs `setup`. Each run replaces it with `actors` at some time, and may run both side by side. */
  readonly upgrade?: { readonly from: Old }
  /**
   * What does not fail a run: dead letters, a handler's exceptions other than `ApplicationError`, that all calls of a handler
   * are invalid, that a workflow completes with unread signals, or that it tries to do work after it has caught a cancellation.
   */
  readonly allow?: readonly (
    | 'dead-letters'
    | 'exceptions'
    | 'invalid-calls'
    | 'unread-signals'
    | 'refused-steps'
  )[]
  /** At the cluster level, from 1 to 7. Default: 3. */
  readonly nodes?: number
  /** The number of concurrent copies of `workload`, from 1 to 64. Default: 3. */
  readonly clients?: number
  /** How often `running()` returns true, over all clients. Default: 3 to 40 by seed, and 30 at the cluster level. */
  readonly operations?: number
  /** The kinds of faults that each seed chooses from, or steps that must all take effect. Default: all kinds. */
  readonly faults?: readonly FaultKind[] | readonly TimelineStep[]
  /** The timeout of the workload's calls. It is short, so that faults outlast it. Default: 2000. */
  readonly timeoutMs?: number
  /**
   * The limit for each stage: `setup`, the workloads, the remaining messages, the other remaining work, and `check`.
   * If it is set, `check` waits only for timers that are due within half of it, and clocks are never set ahead.
   * Default: 60 000 at the cluster level.
   * At the actor level, a stage has any time, but at most 10 000 events without a new operation.
   */
  readonly stageLimitMs?: number
  /** Runs once, before the generated faults. It returns the value of `shared`. */
  setup?(context: ClientContext): Shared | Promise<Shared>
  /** Runs once per client, during the faults. The run fails if it throws, or waits for ever while `running()` was last true. */
  workload(context: WorkloadContext<NoInfer<Shared>>): Promise<unknown>
  /**
   * By name, what runs instead of each effect's `run`, once `setup` has returned. A fake throws to fail its attempt,
   * but an `AssertionError`, a `TypeError` and the like fail the run. So does a wrong output, or a missing fake.
   */
  readonly effects?: Fakes<EffectOf<(A | Old)[number]>, NoInfer<Shared>>
  /** Checked after `setup`, whenever a state or a row has changed or a fake has ended. One fails if it throws or returns false. */
  readonly invariants?: Readonly<
    Record<string, (context: InvariantContext<NoInfer<Shared>>) => unknown>
  >
  /** Checked like `invariants`. The test fails unless each returns true in some run. */
  readonly sometimes?: Readonly<
    Record<string, (context: InvariantContext<NoInfer<Shared>>) => unknown>
  >
  /**
   * Runs when the workloads have returned, and messages, effects, requests, retries, events and timers have
   * settled. A timer that keeps running is paused after 25 runs, until `check` sleeps. It fails if it throws or returns false.
   */
  check?(context: CheckContext<NoInfer<Shared>>): unknown
}

export type ScenarioOptions<A extends Actors = Actors> = Pick<
  SimulationOptions<undefined, A>,
  'actors' | 'from' | 'effects' | 'allow'
>

export interface ScenarioContext extends Omit<CheckContext<undefined>, 'shared'> {
  /** Advances the time. It then waits up to about a second for due timers, and the messages and effects in flight. */
  sleep(ms: number): Promise<void>
}

/** Which runs to make. Set at most one of `seeds`, `seed` and `schedule`. */
export interface SeedOptions {
  /** Runs the seeds from 1 to this number. Default: 1000 at the actor level, and 20 at the cluster level. */
  readonly seeds?: number
  /** Runs one seed. */
  readonly seed?: number
  /**
   * Runs a schedule file, which replaces `level`, `nodes`, `clients`, `operations` and `faults`. The variable
   * `PLASMA_SIM_SCHEDULE` does the same for the simulation that saved the file.
   */
  readonly schedule?: string
  /** Where the schedule and the page of a failure are written. Default: `.plasma/sim`. */
  readonly directory?: string
  /** The limit for shrinking a failure, in real milliseconds. Default: 30 000. */
  readonly shrinkMs?: number
}

/** The totals of runs that all passed. */
export interface SimulationResult {
  /** The calls of the clients. */
  readonly operations: number
  /** The calls that ended with the error `undetermined`. */
  readonly undetermined: number
  /** The injected faults by kind. */
  readonly faults: Readonly<Record<string, number>>
  /** For each `sometimes` condition, the number of runs in which it held. */
  readonly sometimes: Readonly<Record<string, number>>
  /** The longest time in any run in which calls were waiting or failing and none succeeded. */
  readonly longestOutageMs: number
  /** The trace hash of each run. Equal hashes mean identical runs. */
  readonly hashes: readonly string[]
}
