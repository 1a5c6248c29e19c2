/** The handlers of durable actors, and what they may use. */

import { z } from 'zod'
import { propertiesOf } from '../../base/properties.ts'
import type { Requester } from '../../core/durable/deferred.ts'
import type {
  ActorId,
  Connection,
  DurableCaller,
  HandlerRole,
  ResultError,
} from '../../core/durable/types.ts'
import type {
  CollectionDefinitions,
  Collections,
  Immutable,
  ReadonlyCollections,
} from './collection.ts'
import type { Effect } from './effect.ts'
import type { Logger } from './logger.ts'

export type None = Record<never, never>
export type Schemas = Readonly<Record<string, z.ZodType>>

/**
 * A cache for what a handler can derive from stored data. It may be emptied at any time, and is not undone with a
 * handler, so keep a counter in it and in the state to tell whether it is current.
 */
export interface ActorMemory {
  value: unknown
  /** Your estimate of its size, which counts towards the thread's cache of actors. */
  bytes: number
}

/** The clients that have joined an actor. They are read like the rows of a collection. */
export interface Connections {
  count(): number
  get(id: string): Connection | undefined
  /** In the order of their IDs. By default all, as far as a handler may read. */
  list(page?: { readonly limit?: number; readonly after?: string }): Connection[]
}

/** What a handler may still do. Beyond its rows or bytes it fails. Keys count as bytes too. */
export interface HandlerBudget {
  readonly read: { readonly rows: number; readonly bytes: number }
  /** An event, an effect or a request counts as two rows, and a message above 4 KiB as one. */
  readonly write: { readonly rows: number; readonly bytes: number }
  /** The largest input or reply that it can surely send. At 0, another may throw, or make it wait for the outbox to drain. */
  readonly messageBytes: number
}

/** The attempts of an effect that is in progress. */
export interface EffectAttempts {
  /** How many in a row were lost because their worker died or went silent. */
  readonly lost: number
  /** Why the latest attempt has failed, or why a worker has given it back. */
  readonly lastError: string | undefined
}

/** What a query may use besides its state. */
export interface QueryContext<C extends CollectionDefinitions = None> {
  /** The actor that runs the handler. */
  readonly self: ActorId
  readonly caller: DurableCaller
  /** Cluster time in Unix milliseconds. Use it instead of `Date.now()`. It is not monotonic. */
  readonly nowMs: number
  /** Returns a number in [0, 1). Use it instead of `Math.random()`. Not for secrets. */
  random(): number
  readonly collections: ReadonlyCollections<C>
  readonly connections: Connections
  /** The number of the actor's last event, or 0. Return it, so that the caller can subscribe after it. */
  readonly lastEvent: number
  readonly memory: ActorMemory
  /** Its lines are written once this run counts, also if it throws. Up to 64 lines and 32 KiB are kept. */
  readonly log: Logger
  /** This run has read a row that is not loaded. It will be discarded and repeated, so it may as well return. */
  readonly hasMissedRows: boolean
  /** What is left at this moment, so that a loop can stop in time, and leave the rest to a timer. */
  readonly budget: HandlerBudget
  /** A new copy of the handler's input as it was sent, before its schema has changed anything. */
  readonly rawInput: unknown
  /**
   * For a call with an idempotency key, this is a digest of that key, its caller, and its handler and input. It is undefined
   * for an end user's call, because she could otherwise make two operations derive the same key from it.
   */
  readonly callDigest: string | undefined
  /** The number of the deployment that runs, or 0. */
  readonly deployment: number
  /** Whether work of this kind waits for the effect, and no worker runs it. It can be a few seconds out of date. */
  lacksWorker(effect: Effect, options?: QueueOption): boolean
  /** Whether an operator has paused the effect, or its queue. A watch learns of neither until its actor changes. */
  isPaused(effect: Effect, options?: QueueOption): boolean
  /** Tells how the attempts of the effect with this ID have gone so far. Returns undefined once it has its result. */
  attemptsOf(id: number): EffectAttempts | undefined
  /** The first time after `afterMs` at which this repeats, if any. An interval counts from 1970. Throws if it is invalid. */
  nextTime(repeat: Repeat, afterMs: number): number | undefined
}

/** Names the handler that gets the result of an effect or a request. */
export interface ResultOptions {
  /** One of this actor's `results`, which must be for that effect, or for a reply. */
  readonly onResult: string
  /** A JSON value of up to 16 KiB that matches that handler's `data`. It gets it with the result. */
  readonly data?: unknown
  /**
   * A result with an error, whose effect or request this starts again under the same ID. An effect keeps its
   * idempotency key, and goes on counting its attempts, but gets at least one.
   */
  readonly repeats?:
    | {
        readonly id: number
        readonly retries?: number | undefined
        readonly failures?: number | undefined
        readonly key?: string | undefined
      }
    | undefined
}

export interface KeyOption {
  /**
   * Names the work within this actor, in up to 2 KiB, such as `charge-17`. The effect's idempotency key then follows from
   * that instead of its ID, so it stays the same if a restore makes the handler run again.
   */
  readonly key?: string | undefined
}

export interface QueueOption {
  /** For an effect of `declareEffect`: the queue to use instead of its own. */
  readonly queue?: string | undefined
}

export interface RequestOptions extends ResultOptions {
  /** Default: the request waits for its reply however long that takes. */
  readonly timeoutMs?: number
}

/** The default of `R`, an actor's result handlers. It allows any name, and every context is assignable to it. */
// biome-ignore lint/suspicious/noExplicitAny: no other type is assignable in both directions
type Unchecked = any

/** The `ResultOptions` that fit an effect's name, or `null` for a reply. `R` has `{ effect, options }` by name. */
type ResultOptionsFor<R, EffectName> = string extends keyof R
  ? ResultOptions
  : [Fitting<R[keyof R], EffectName>] extends [never]
    ? {
        onResult: {
          error: `results has no handler for ${EffectName extends string ? EffectName : 'a reply'}`
        }
        data?: unknown
      }
    : Fitting<R[keyof R], EffectName> & Pick<ResultOptions, 'repeats'>

type Fitting<Each, EffectName> = Each extends { effect: infer Name; options: infer Options }
  ? [Name & EffectName] extends [never]
    ? never
    : Options
  : never

/** A timer that runs until it is cancelled. Runs that were missed are not made up. */
export type Repeat =
  | { readonly everyMs: number }
  /** Five fields, or six with seconds first. `timeZone` is an IANA name. Default: UTC. */
  | { readonly cron: string; readonly timeZone?: string }

/**
 * What a handler may use besides its state. Everything that it does is committed together with the state. A helper
 * function can take a `DurableContext<TimerName, typeof collections, typeof events>`, or a `DurableContext<never>`.
 */
export interface DurableContext<
  Timer extends string = string,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  R = Unchecked,
  B extends Schemas = None,
> extends Omit<QueryContext, 'collections'> {
  /** Short for `caller.actor`. */
  readonly sender: ActorId | undefined
  readonly collections: Collections<C>
  /** @deprecated Use `budget.messageBytes`. This member remains because code that was deployed with Plasma 0.4.0 may read it. */
  readonly unsentBytes: number
  /**
   * Sends a one-way message, as in `context.send(account, 'bob').deposit({ amount })`. It is applied
   * once, after the earlier messages from this actor to that one.
   */
  send<A extends Receiver>(actor: A, key: string): Messages<A>
  /**
   * Like `send`, but a result handler gets the reply or the exception. Each method returns the ID of its request.
   */
  request<A extends Receiver>(
    actor: A,
    key: string,
    options: ResultOptionsFor<R, null> & Pick<RequestOptions, 'timeoutMs'>,
  ): Requests<A>
  /**
   * Leaves the call or the request that this handler serves unanswered, whatever the handler returns. If its sender gives
   * up, `onWithdraw` runs. Throws if no reply is expected, as for a message.
   *
   * With `keepForRepeat`, a call that has an idempotency key is not withdrawn when its client gives up. You can reply to it for
   * another 24 hours, and a repetition of the call gets that reply. The default is true unless the kind has `onWithdraw`.
   */
  defer(options?: { readonly keepForRepeat?: boolean }): Requester
  /**
   * Answers with a value or an `ApplicationError`. Returns false if the requester has its reply already, or has withdrawn.
   * Deleting this actor fails the rest.
   */
  reply(to: Requester, value: unknown): boolean
  /** Like `request`, but runs no code there. The reply is false if that actor has been deleted since its request. Throws for a client. */
  probe(requester: Requester, options: ResultOptionsFor<R, null>): number
  /** Starts an effect after the commit, and returns its ID. */
  run<Input extends z.ZodType, Name extends string>(
    effect: Effect<Input, z.ZodType, Name>,
    input: z.input<Input>,
    options: ResultOptionsFor<R, Name> & QueueOption & KeyOption,
  ): number
  /** In the result handler of an effect: keeps what that has saved, until it `repeats` or you `cancel` its ID. */
  keepSaved(): void
  /**
   * Stops an effect, or withdraws a request. Its result handler then gets the reason `cancelled`. Does
   * nothing if it has a result already.
   */
  cancel(id: number): void
  /**
   * Withdraws a request, but waits to learn whether that was in time. Its result handler gets the receiver's reply, or
   * the reason `withdrawn` if the receiver had deferred that.
   */
  withdraw(id: number): void
  /** Publishes an event to the actor's subscribers after the commit. */
  emit<Name extends keyof E & string>(name: Name, ...data: Arguments<E[Name]>): void
  /** Sends up to 64 KiB to all connections after the commit, or to the one with the ID `to`. It is not stored, and may be lost. */
  broadcast<Name extends keyof B & string>(
    name: Name,
    data: z.input<B[Name]>,
    options?: { readonly to?: string },
  ): void
  /**
   * Runs the timer `name` once, at least so many milliseconds from now, or repeatedly. It replaces a pending timer
   * with the same name and `id`.
   */
  setTimer(name: Timer, when: number | Repeat, id?: string): void
  /** Does nothing if no such timer is pending. */
  cancelTimer(name: Timer, id?: string): void
  /**
   * Deletes this actor with its collections, timers and dead letters when the handler returns. Its reply, messages,
   * effects and events still take place, but their results are dropped. The next call or message starts a new actor.
   * Its history is erased, unless you keep that until it expires.
   */
  deleteSelf(options?: { readonly keepHistory?: boolean }): void
  /** Logs and counts an unexpected exception that the handler has caught, and fails a simulation. The handler still commits. */
  reportError(error: unknown): void
  /**
   * Adds `amount`, by default 1, to the metric `plasma_actor_counts_total{kind,name}` once the handler has committed. A name
   * has up to 64 lowercase letters, digits and hyphens, or a `TypeError` is thrown. Beyond 32 names, a kind counts as `other`.
   */
  count(name: string, amount?: number): void
  /** If this run is traced, adds a span for work that began at an earlier `nowMs` and ends now, such as a workflow's step. */
  traceStep(
    name: string,
    step: { readonly startMs: number; readonly error?: string | undefined },
  ): void
}

/** A function with the schema of its input. */
export interface Handler<
  State,
  Timer extends string,
  Input,
  Reply,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  Role extends HandlerRole = HandlerRole,
  R = Unchecked,
  B extends Schemas = None,
> {
  (state: State, input: never, context: DurableContext<Timer, C, E, R, B>): Reply
  readonly input: z.ZodType<unknown, Input>
  readonly role: Role
  /** Of a result handler. */
  readonly effect?: Effect | undefined
}

/** Makes an `async` handler a compile error. */
type Synchronous<Reply> =
  Reply extends PromiseLike<unknown> ? 'a handler must not be async; use an effect' : Reply

/** Anything but a promise. */
// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement must fit
export type Ignored = void | null | string | number | boolean | (object & { then?: never })

/** The type of `handler` and `internalHandler`. */
type DeclareHandler<Role extends HandlerRole> = <
  State,
  Timer extends string,
  Input extends z.ZodType,
  Reply,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  R = Unchecked,
  B extends Schemas = None,
>(
  input: Input,
  run: (
    state: State,
    input: z.output<Input>,
    context: DurableContext<Timer, C, E, R, B>,
  ) => Synchronous<Reply>,
) => Handler<State, Timer, z.input<Input>, Reply, C, E, Role, R, B>

/**
 * Declares a handler. `run` is synchronous, changes `state` in place, and returns a JSON value or
 * nothing. If it throws, the call fails and nothing changes.
 */
export const handler: DeclareHandler<'call'> = (input, run) => declare('call', input, run)

/** Like `handler`, but only actors can send to it. */
export const internalHandler: DeclareHandler<'internal'> = (input, run) =>
  declare('internal', input, run)

/**
 * Declares a handler that only reads. It sees the changes of every call that has returned, and writes
 * nothing, so it also works when the disk is full. It cannot be sent as a one-way message.
 */
export function query<
  State,
  Timer extends string,
  Input extends z.ZodType,
  Reply,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  B extends Schemas = None,
>(
  input: Input,
  run: (
    state: Immutable<State>,
    input: z.output<Input>,
    context: QueryContext<C>,
  ) => Synchronous<Reply>,
): Handler<State, Timer, z.input<Input>, Reply, C, E, 'query', Unchecked, B> {
  return declare('query', input, run)
}

/** What became of an effect or a request. `id` is what `run` or `request` has returned. */
export type Result<Value, Data = undefined> = {
  readonly id: number
  readonly data: Data
  /** The attempts of the effect before the last, if there were any and it was not cancelled. */
  readonly retries?: number
  /** Only an effect that was given up because it has ended three workers has this: the attempts that had failed by themselves. */
  readonly failures?: number
  /** With an error: the `key` that the effect was given. */
  readonly key?: string
} & (
  | { readonly ok: true; readonly value: Value }
  | { readonly ok: false; readonly error: ResultError }
)

export type ResultSource = Effect | z.ZodType | ((...args: never) => unknown)

type ValueOf<Source> = Source extends Effect
  ? z.output<Source['output']>
  : Source extends z.ZodType
    ? z.output<Source>
    : ReplyOf<Source>

/** An entry of `results`. It runs once for each effect or request that names it in `onResult`. Nothing else can run it. */
export interface ResultHandler<
  State,
  Context = DurableContext,
  Source = ResultSource,
  Data = z.ZodType,
> {
  /** An effect, another actor's handler such as `stock.handlers.reserve`, or the schema of a reply. */
  readonly of: ResultSource
  /** The schema of the `data` that is passed with `onResult`. Default: there is none. */
  readonly data?: z.ZodType
  readonly run: (
    state: State,
    result: Result<ValueOf<Source>, DataOf<Data>>,
    context: Context,
  ) => Ignored
}

type DataOf<Schema> = Schema extends z.ZodType ? z.output<Schema> : undefined

/** Declares a result handler among `handlers`. Prefer `results`, whose effects and `data` the compiler checks. */
export function resultHandler<
  State,
  Timer extends string,
  Source extends ResultSource,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  R = Unchecked,
  B extends Schemas = None,
>(
  source: Source,
  run: (
    state: State,
    result: Result<ValueOf<Source>>,
    context: DurableContext<Timer, C, E, R, B>,
  ) => Ignored,
): Handler<State, Timer, unknown, unknown, C, E, 'result', R, B>
/** The same, with the schema of the `data` that is attached. */
export function resultHandler<
  State,
  Timer extends string,
  Source extends ResultSource,
  Data extends z.ZodType,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  R = Unchecked,
  B extends Schemas = None,
>(
  source: Source,
  data: Data,
  run: (
    state: State,
    result: Result<ValueOf<Source>, z.output<Data>>,
    context: DurableContext<Timer, C, E, R, B>,
  ) => Ignored,
): Handler<State, Timer, unknown, unknown, C, E, 'result', R, B>
export function resultHandler(source: ResultSource, ...rest: unknown[]): unknown {
  const [data, run] = (rest.length > 1 ? rest : [z.void(), ...rest]) as [z.ZodType, Run]
  const effect = (source as Effect | undefined)?.isEffect ? (source as Effect) : undefined
  const isSource = effect !== undefined || isSchema(source) || typeof source === 'function'
  if (!isSource || !isSchema(data) || typeof run !== 'function') {
    throw new TypeError(
      "use resultHandler(source, (state, result, context) => …), where the source is an effect, another actor's handler or a schema",
    )
  }
  // The output of an effect was parsed before it was stored.
  const value = isSchema(source) ? source : z.unknown()
  const common = { id: z.number(), data, retries: z.number().optional() }
  const result = z.discriminatedUnion('ok', [
    z.object({ ok: z.literal(true), ...common, value }),
    z.object({
      ok: z.literal(false),
      ...common,
      error: z.unknown(),
      key: z.string().optional(),
      failures: z.number().optional(),
    }),
  ])
  const input = z.preprocess(
    (json) => ({ data: undefined, value: undefined, ...propertiesOf(json) }),
    result,
  )
  return Object.assign(declare('result', input, run), { effect, data })
}

type Run = (...args: never[]) => unknown

const isSchema = (value: unknown): value is z.ZodType =>
  typeof (value as z.ZodType | undefined)?.safeParse === 'function'

function declare(role: HandlerRole, input: z.ZodType, run: Run): never {
  if (!isSchema(input) || typeof run !== 'function') {
    const name = role === 'query' ? role : 'handler'
    throw new TypeError(
      `use ${name}(schema, (state, input, context) => …), with z.void() for no input`,
    )
  }
  // The definition rejects it, by its name.
  const isAsync = run.constructor.name === 'AsyncFunction'
  return Object.assign((...args: never[]) => run(...args), { input, role, isAsync }) as never
}

/** The input may be omitted if the schema accepts `undefined`. */
export type Arguments<Input extends z.ZodType> =
  undefined extends z.input<Input> ? [input?: z.input<Input>] : [input: z.input<Input>]

/** `ReturnType` would be `any`, because a handler's input has the type `never`. */
export type ReplyOf<H> = H extends (...args: never) => infer Reply ? Reply : never

type Signature = { readonly input: z.ZodType; readonly role: HandlerRole }

/** The result of `defineDurableActor` or `declareDurableActor`. */
export type Receiver = { readonly kind: string } & (
  | { readonly handlers: Readonly<Record<string, Signature>> }
  | { readonly inputs: Schemas }
)

type Methods<A, Role extends HandlerRole, Returned> = A extends { inputs: infer I extends Schemas }
  ? { readonly [Name in keyof I]: (...input: Arguments<I[Name]>) => Returned }
  : A extends { handlers: infer H extends Readonly<Record<string, Signature>> }
    ? {
        readonly [Name in keyof H as H[Name]['role'] & Role extends never ? never : Name]: (
          ...input: Arguments<H[Name]['input']>
        ) => Returned
      }
    : never

/** An actor's handlers as one-way messages. */
export type Messages<A extends Receiver> = Methods<A, 'call' | 'internal', void>

/** An actor's handlers and queries as requests. */
export type Requests<A extends Receiver> = Methods<A, 'call' | 'internal' | 'query', number>
