/** The types that users write workflows with. */

import type {
  ActorIam,
  ApplicationError,
  AuthorizeRequest,
  DurableActor,
  Effect,
  Indexed,
  Logger,
  None,
  QueueOption,
  z,
} from 'plasma-cluster/actors'
import type { Suspension } from './fiber.ts'
import type { Limiter } from './limiter.ts'
import type { Method } from './method.ts'
import type { RunEnd, RunOutcome, RunStatus, StepCursor, StepPage } from './status.ts'

/** A signal with more than a schema. */
export interface SignalOptions<Input extends z.ZodType = z.ZodType, View = unknown> {
  readonly input: Input
  /** Runs when it arrives. False rejects it with the code `rejected`, and an `ApplicationError` with its own. */
  accept?(value: z.output<Input>, view: View | undefined): boolean
  /** Its sender waits for this, which `flow.answer` gives. */
  readonly reply?: z.ZodType
  /** It is kept if it arrives before the start, for whichever run then has the key. Default: it fails with `not-started`. */
  readonly early?: boolean
}

export type Signals = Readonly<Record<string, z.ZodType | SignalOptions>>

type SchemaOf<Signal> = Signal extends z.ZodType
  ? Signal
  : Signal extends { input: infer Schema extends z.ZodType }
    ? Schema
    : never
type Answered<S> = {
  [Name in keyof S]: S[Name] extends { reply: z.ZodType } ? Name : never
}[keyof S]
type ReplySchemaOf<Signal> = Signal extends { reply: infer Schema } ? Schema : never
/** What its sender gets. */
type AnswerOf<Signal> = Signal extends { reply: infer Schema } ? z.output<Schema> : boolean

/** `yield*` runs it, and returns a `T`. A generator of steps is a step too. */
export interface Step<T> {
  [Symbol.iterator](): Iterator<Suspension, T, unknown>
}

/** What a generator of steps returns. Declare it for a function that is recursive, or that starts its own workflow. */
export type Steps<T> = Generator<Suspension, T, unknown>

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
export type Receiver =
  | DurableActor
  | { readonly kind: string; readonly inputs: Readonly<Record<string, z.ZodType>> }

type Methods<A, Hidden, Fixed = never> = A extends { inputs: infer I }
  ? { readonly [Name in keyof I]: (...input: Arguments<I[Name]>) => Step<unknown> }
  : A extends { handlers: infer H extends DurableActor['handlers'] }
    ? {
        readonly [Name in keyof H as H[Name]['role'] extends Hidden ? never : Name]: (
          ...input: Arguments<H[Name]['input']>
        ) => Step<[Fixed] extends [never] ? ReplyOf<H[Name]> : Fixed>
      }
    : never

export interface CompensationOptions {
  /** The names of the steps or groups whose work it takes back, or none. A retry does every such step again, with a new key. */
  readonly undoes?: string | readonly string[]
}

/** Creates the steps of a run. A step that fails or is cancelled throws a `StepError`. */
export interface Flow<
  S extends Signals = None,
  // biome-ignore lint/suspicious/noExplicitAny: a helper takes the flow of any workflow
  Input = any,
  View = never,
  Listed extends Effect = Effect,
> {
  /** The key of this run. */
  readonly key: string
  /** It differs from that of any other run with this key. */
  readonly id: string
  /** This workflow, for a function that starts another run of it. */
  readonly self: Workflow<Input>
  /** It is silent while the run is replayed. */
  readonly log: Logger
  /** Runs an effect that the workflow lists in `effects`. */
  run<In extends z.ZodType, Out extends z.ZodType>(
    name: string,
    effect: Effect<In, Out, Listed['name']>,
    ...input: [...Arguments<In>, options?: QueueOption]
  ): Step<z.output<Out>>
  /**
   * Asks an actor, as in `flow.request('reserve', stock, sku).reserve(1)`. The request is applied once. After `timeoutMs`
   * the step fails with `timeout`, and is undetermined.
   */
  request<A extends Receiver>(
    name: string,
    actor: A,
    key: string,
    options?: { readonly timeoutMs?: number },
  ): Methods<A, 'result'>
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
  readonly signal: <Name extends Exclude<keyof S, Answered<S>> & string>(
    name: Name,
  ) => Step<z.output<SchemaOf<S[Name]>>>
  /** The number of those that no step has taken. A run that returns as soon as this is 0 leaves none unread. */
  readonly unread: (name: keyof S & string) => Step<number>
  /** Takes a signal that has a `reply`. Its sender gets what `handle` returns, or the `ApplicationError` that it throws. */
  readonly answer: <Name extends Answered<S> & keyof S & string>(
    name: Name,
    handle: (
      value: z.output<SchemaOf<S[Name]>>,
    ) => z.input<ReplySchemaOf<S[Name]>> | Step<z.input<ReplySchemaOf<S[Name]>>>,
  ) => Step<Settled<z.input<ReplySchemaOf<S[Name]>>>>
  /** Replaces the run's `view`, of up to 32 KiB. It is not a step. */
  publish(view: View): void
  /** Starts a run under a new key, and returns its result. Cancelling this step cancels that run, and waits for it. */
  child<In, Value>(
    name: string,
    workflow: Workflow<In, Value>,
    ...options: undefined extends In ? [{ input?: NoInfer<In> }?] : [{ input: NoInfer<In> }]
  ): Step<Value>
  /** The same with your key. It fails with `already-started` if another run has that, unless it is a finished child of an earlier round. */
  child<In, Value>(
    name: string,
    workflow: Workflow<In, Value>,
    key: string,
    ...input: undefined extends In ? [NoInfer<In>?] : [NoInfer<In>]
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
  /** Returns the value of `main`. `side` runs meanwhile, and is cancelled when `main` ends. If either fails, it throws that error. */
  beside<T>(name: string, main: Branch<T>, side: Branch): Step<T>
  /** Waits for a place at the limiter's key, and holds it while the branch runs. A higher `priority` goes first: -1000 to 1000, by default 0. */
  limit<T>(
    name: string,
    limiter: Limiter,
    key: string,
    branch: Branch<T>,
    options?: { readonly priority?: number },
  ): Step<T>
  /** Cluster time in Unix milliseconds. */
  now(): Step<number>
  /** A number in [0, 1). Not for secrets. */
  random(): Step<number>
  /** Adds a compensation. If the run fails or is cancelled, these run in reverse order. */
  onFailure(branch: Branch, options?: CompensationOptions): void
  /** Runs a branch that no cancellation reaches. */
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
  View extends z.ZodType = z.ZodType,
  Listed extends Effect = Effect,
  Index extends string = string,
  Inputs = None,
> {
  /** Unique among workflows and actors: lowercase letters, digits and hyphens. */
  readonly kind: string
  readonly input: Input
  /** The schema of what `flow.publish` takes. */
  readonly view?: View
  /** The schema or the options of each signal, by name. Each becomes a handler. */
  readonly signals?: S & {
    readonly [Name in keyof Inputs]:
      | z.ZodType
      | ({ readonly input: Inputs[Name] } & Omit<
          SignalOptions<NoInfer<Inputs[Name]> & z.ZodType, z.output<NoInfer<View>>>,
          'input'
        >)
  }
  /** Those that `flow.run` may run. */
  readonly effects?: readonly Listed[]
  /** How long a finished run is kept, or an early signal whose run does not start. Default: 7 days. */
  readonly keepMs?: number
  /** The names of steps that you have removed, moved later, or given another input. A run that has one does not repeat it. */
  readonly editedSteps?: readonly string[]
  /**
   * What clients can search the runs by, besides those of every workflow. Each gets the run's input, or that of its last
   * checkpoint, and its view. Together they may have 32 values.
   */
  readonly indexes?: {
    readonly [Name in Index]: (
      input: z.output<Input>,
      view: z.output<NoInfer<View>> | undefined,
    ) => Indexed
  }
  /** Those of them whose value is a time, as for an actor. */
  readonly timeIndexes?: readonly NoInfer<Index>[]
  /** `omit` names members, at any depth, whose values operators do not see. The code still gets them. */
  readonly history?: { readonly omit?: readonly string[] }
  /** As for an actor. Clients can call `startWith` only if it has an action, which then covers any signal. */
  readonly iam?: ActorIam
  /** As for an actor. `startedBy` is the ID of the end user who has started the run. */
  readonly authorize?: (
    request: Omit<
      AuthorizeRequest<Pick<RunStatus, 'status'> & { startedBy?: string }>,
      'collections'
    >,
  ) => boolean
  /**
   * It is replayed, so it must depend only on its input and its steps. It returns nothing, or JSON of up to 1 MB,
   * in whose arrays `undefined` becomes `null`.
   */
  run(
    input: z.output<Input>,
    flow: Flow<NoInfer<S>, z.input<Input>, z.input<NoInfer<View>>, NoInfer<Listed>>,
  ): Steps<Value>
}

/** It is optional if it may be undefined. */
type Member<Name extends string, T> = undefined extends T
  ? { readonly [Each in Name]?: T }
  : { readonly [Each in Name]: T }

/** What `startWith` takes. */
export type StartOptions<Input = unknown, Signal = { name: string; value?: unknown }> = Member<
  'input',
  Input
> & {
  /** Whether a new run replaces one that has ended, and is still kept. Default: `never`. End users cannot set it. */
  readonly reuse?: 'never' | 'unless-completed' | 'always'
  /** Names the start, as the call's idempotency key does, so that a run which a restore has lost gets the same ID, keys and children again. Never use it for another run of the key. End users cannot set it. */
  readonly id?: string
  /** A signal for the new run, or for the run in progress even if its input differs. The call then returns the signal's reply. */
  readonly signal?: Signal
}

type AnySignal<S> = {
  [Name in keyof S & string]: { name: Name } & Member<'value', z.input<SchemaOf<S[Name]>>>
}[keyof S & string]

/** The indexes that every workflow has. */
export type RunIndex =
  | 'status'
  | 'step'
  | 'started'
  | 'duration'
  | 'retries'
  | 'slow'
  | 'unread'
  | 'error'

/** The result of `defineWorkflow`: a durable actor with these handlers. Those that return false have changed nothing. */
export type Workflow<
  Input = unknown,
  Value = unknown,
  S extends Signals = None,
  View = unknown,
  Listed extends Effect = Effect,
  Index extends string = string,
> = DurableActor<
  Omit<RunStatus<Value, View>, 'waits' | 'parent'>,
  {
    start: Method<Input, boolean>
    startWith: [keyof S] extends [never]
      ? Method<StartOptions<Input>, unknown>
      : Method<StartOptions<Input, AnySignal<S>>, boolean | AnswerOf<S[keyof S]>>
    cancel: Method<{ reason?: string; force?: boolean } | undefined, boolean>
    /** Tries a parked run again now. */
    resume: Method<void, boolean>
    status: Method<void, RunStatus<Value, View> & { lastEvent: number }, 'query'>
    /** What the run has last published. */
    view: Method<void, View | undefined, 'query'>
    steps: Method<StepCursor | undefined, StepPage, 'query'>
    /** The reply comes when the run has ended. */
    result: Method<void, RunOutcome<Value>>
  } & { [Name in keyof S]: Method<z.input<SchemaOf<S[Name]>>, AnswerOf<S[Name]>> },
  { ended: z.ZodType<RunEnd<Value>> },
  None,
  Listed,
  Index | RunIndex
> & { readonly role: 'workflow' }
