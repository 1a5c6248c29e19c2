/** The types that users write workflows with. */

import type {
  ActorIam,
  ApplicationError,
  AuthorizeRequest,
  DurableActor,
  Effect,
  Indexed,
  Logger,
  z,
} from 'plasma-cluster/actors'
import type { Suspension } from './fiber.ts'
import type { Limiter } from './limiter.ts'
import type { Method } from './method.ts'
import type { RunEnd, RunOutcome, RunStatus, StepCursor, StepPage } from './status.ts'

export type Signals = Readonly<Record<string, z.ZodType>>

/** `yield*` runs it, and returns a `T`. A generator of steps is a step too. */
export interface Step<T> {
  [Symbol.iterator](): Iterator<Suspension, T, unknown>
}

export type Branch<T = unknown> = Step<T> | (() => Step<T>)

export type Settled<T = unknown> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly error: ApplicationError }

export type Branches = readonly Branch[] | Readonly<Record<string, Branch>>

type ValueOf<B> = B extends Branch<infer T> ? T : never

type Winner<B> = {
  [Name in keyof B]: { winner: Name } & {
    [Each in keyof B]: Each extends Name ? ValueOf<B[Each]> : undefined
  }
}[keyof B]

type Arguments<Schema> =
  undefined extends z.input<Schema> ? [input?: z.input<Schema>] : [input: z.input<Schema>]

type ReplyOf<H> = H extends (...args: never) => infer Reply ? Reply : never

/** An actor, a workflow, or the result of `declareDurableActor`. */
export type Receiver = DurableActor | { readonly kind: string; readonly inputs: Signals }

type Methods<A, Hidden, Fixed = never> = A extends { inputs: infer I }
  ? { readonly [Name in keyof I]: (...input: Arguments<I[Name]>) => Step<unknown> }
  : A extends { handlers: infer H extends DurableActor['handlers'] }
    ? {
        readonly [Name in keyof H as H[Name]['role'] extends Hidden ? never : Name]: (
          ...input: Arguments<H[Name]['input']>
        ) => Step<[Fixed] extends [never] ? ReplyOf<H[Name]> : Fixed>
      }
    : never

/** Creates the steps of a run. A step that fails or is cancelled throws a `StepError`. */
export interface Flow<S extends Signals = Record<never, never>, Input = never> {
  /** The key of this run. */
  readonly key: string
  /** It is silent while the run is replayed. */
  readonly log: Logger
  /** Runs an effect that the workflow lists in `effects`. */
  run<In extends z.ZodType, Out extends z.ZodType>(
    name: string,
    effect: Effect<In, Out>,
    ...input: Arguments<In>
  ): Step<z.output<Out>>
  /** Asks an actor, as in `flow.request('reserve', stock, sku).reserve(1)`. The request is applied once. */
  request<A extends Receiver>(name: string, actor: A, key: string): Methods<A, 'result'>
  /** Sends a message, which is applied once, and does not wait for that. */
  send<A extends Receiver>(
    name: string,
    actor: A,
    key: string,
  ): Methods<A, 'result' | 'query', undefined>
  /** With a name, or as a whole branch of a race, its length may change while runs are in flight. */
  sleep(name: string, ms: number): Step<void>
  sleep(ms: number): Step<void>
  sleepUntil(name: string, unixMs: number): Step<void>
  sleepUntil(unixMs: number): Step<void>
  /** Returns the oldest signal of this name that no step has taken. */
  readonly signal: <Name extends keyof S & string>(name: Name) => Step<z.output<S[Name]>>
  /** Starts a run unless its key has one, and returns its result. Cancelling this step cancels that run, and waits for it. */
  child<In, Value>(
    name: string,
    workflow: Workflow<In, Value>,
    key: string,
    input: NoInfer<In>,
  ): Step<Value>
  /** Returns the result of a run that has been started. */
  result<In, Value>(name: string, workflow: Workflow<In, Value>, key: string): Step<Value>
  /** Returns the value of each branch. If one fails, it cancels the others, waits for them, and throws that error. */
  all<const B extends Branches>(
    name: string,
    branches: B,
    options?: { readonly concurrency?: number },
  ): Step<{ -readonly [Name in keyof B]: ValueOf<B[Name]> }>
  /** Returns the value or the error of each branch. */
  allSettled<const B extends Branches>(
    name: string,
    branches: B,
    options?: { readonly concurrency?: number },
  ): Step<{ -readonly [Name in keyof B]: Settled<ValueOf<B[Name]>> }>
  /** Returns `{ winner, [winner]: value }` for the first branch that ends, or throws its error. It cancels the others, and waits for them. */
  race<B extends Readonly<Record<string, Branch>>>(name: string, branches: B): Step<Winner<B>>
  /** Waits for a place at the limiter's key, and holds it while the branch runs. */
  limit<T>(name: string, limiter: Limiter, key: string, branch: Branch<T>): Step<T>
  /** Cluster time in Unix milliseconds. */
  now(): Step<number>
  /** A number in [0, 1). Not for secrets. */
  random(): Step<number>
  /** Adds a compensation. If the run fails or is cancelled, these run in reverse order. */
  onFailure(branch: Branch): void
  /** Runs a branch, and holds back a cancellation until it has ended. */
  uninterruptible<T>(branch: Branch<T>): Step<T>
  /** False if the run passed this place with code that lacked this step. A name keeps its answer until a checkpoint. */
  changed(name: string): Step<boolean>
  /** Starts the function again with this input and an empty journal. It cannot be used within a branch. */
  checkpoint(input: Input): Step<never>
}

export interface WorkflowOptions<
  Input extends z.ZodType = z.ZodType,
  Value = unknown,
  S extends Signals = Signals,
> {
  /** Unique among workflows and actors: lowercase letters, digits and hyphens. */
  readonly kind: string
  readonly input: Input
  /** The schema of each signal, by name. Each becomes a handler. */
  readonly signals?: S
  /** Those that `flow.run` may run. */
  readonly effects?: readonly Effect[]
  /** How long a finished run is kept, or a signal whose run does not start. Default: 7 days. */
  readonly keepMs?: number
  /** The names of steps that you have removed, moved later, or given another input. A run that has one does not repeat it. */
  readonly editedSteps?: readonly string[]
  /**
   * What clients can search the runs by, besides `status`, `step`, `started`, `duration`, `retries` and `slow`. Each gets the
   * run's input, or that of its last checkpoint.
   */
  readonly indexes?: Readonly<Record<string, (input: z.output<Input>) => Indexed>>
  /** `omit` names members, at any depth, whose values `steps` and the history do not show. The journal keeps them. */
  readonly history?: { readonly omit?: readonly string[] }
  /** As for an actor. */
  readonly iam?: ActorIam
  /** As for an actor. `startedBy` is the ID of the end user who has started the run. */
  readonly authorize?: (
    request: Omit<
      AuthorizeRequest<Pick<RunStatus, 'status'> & { startedBy?: string }>,
      'collections'
    >,
  ) => boolean
  /** It is replayed, so it must depend only on its input and its steps. It returns a JSON value of up to 1 MB, or nothing. */
  run(
    input: z.output<Input>,
    flow: Flow<NoInfer<S>, z.input<Input>>,
  ): Generator<Suspension, Value, unknown>
}

/** The result of `defineWorkflow`: a durable actor with these handlers. Those that return false have changed nothing. */
export type Workflow<
  Input = unknown,
  Value = unknown,
  S extends Signals = Record<never, never>,
> = DurableActor<
  RunStatus<Value>,
  {
    start: Method<Input, boolean>
    cancel: Method<{ reason?: string; force?: boolean } | undefined, boolean>
    /** Tries a parked run again now. */
    resume: Method<void, boolean>
    status: Method<void, RunStatus<Value> & { lastEvent: number }, 'query'>
    steps: Method<StepCursor | undefined, StepPage, 'query'>
    /** The reply comes when the run has ended. */
    result: Method<void, RunOutcome<Value>>
  } & { [Name in keyof S]: Method<z.input<S[Name]>, boolean> },
  { ended: z.ZodType<RunEnd<Value>> }
> & { readonly role: 'workflow' }
