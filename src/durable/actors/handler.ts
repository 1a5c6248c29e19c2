/**
 * The public API of handlers: the functions that declare them, and the context that they get. A
 * handler is a synchronous function whose changes to one durable actor are committed atomically,
 * and a query is a handler that only reads. `code/handler-context.ts` implements the context.
 *
 * The members that are marked as internal serve only the workflow library. The package's types and
 * the API reference omit them, but their names are fixed, because deployed code contains a copy of
 * that library.
 *
 * The type parameters `C`, `E`, `R` and `B` stand for an actor's collections, events, result
 * handlers and broadcasts.
 */

import { z } from 'zod'
import { propertiesOf } from '../../base/properties.ts'
import type {
  ActorId,
  Connection,
  DurableCaller,
  HandlerRole,
  Requester,
  ResultError,
} from '../core/types.ts'
import type {
  CollectionDefinitions,
  Collections,
  Immutable,
  ReadonlyCollections,
} from './collection.ts'
import type { Effect } from './effect.ts'
import type { Logger } from './logger.ts'

/**
 * An object type with no known properties. It is the default where a definition declares nothing,
 * such as no collections.
 */
export type None = Record<never, never>
export type Schemas = Readonly<Record<string, z.ZodType>>

/**
 * An actor's in-memory cache, for values that a handler can derive from stored data. It may be
 * emptied at any time, and is not rolled back when a handler fails. To detect a stale value, keep
 * the same counter in the cache and in the state, and compare the two.
 */
export interface ActorMemory {
  value: unknown
  /**
   * Your estimate of the size of `value`, which counts towards the size of the thread's cache of
   * actors.
   */
  bytes: number
}

/**
 * The clients that are connected to an actor. Reading them counts towards the handler's budget,
 * like reading rows.
 */
export interface Connections {
  count(): number
  get(id: string): Connection | undefined
  /**
   * Returns connections in the order of their IDs, by default all of them. Throws a `RangeError` if
   * that exceeds the handler's read budget.
   */
  list(page?: { readonly limit?: number; readonly after?: string }): Connection[]
}

/**
 * How much a handler may still read, write and send. A handler that exceeds its rows or bytes fails
 * with a `RangeError`. Keys count towards the bytes.
 * @internal
 */
export interface HandlerBudget {
  readonly read: { readonly rows: number; readonly bytes: number }
  /** An event, an effect or a request counts as two rows, and a message above 4 KiB as one. */
  readonly write: { readonly rows: number; readonly bytes: number }
  /**
   * The size of the largest input or reply that the handler can safely send. If this is 0, sending
   * another message may throw, or make the handler wait until the actor's outbox has drained.
   */
  readonly messageBytes: number
}

/** The attempts of an effect that is in progress. @internal */
export interface EffectAttempts {
  /** The number of consecutive attempts that were lost because their worker died or went silent. */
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
  /**
   * The number of the actor's last event, or 0. Return it with a reply, so that the caller can
   * subscribe to the later events.
   */
  readonly lastEvent: number
  readonly memory: ActorMemory
  /**
   * The handler's logger, which keeps up to 64 lines and 32 KiB per run. The lines are written
   * after the run, even if the handler throws, but not if the run is discarded and repeated.
   */
  readonly log: Logger
  /**
   * True if this run has read a row that is not in memory. The run will be discarded, and repeated
   * once the row is loaded, so the handler can return early.
   * @internal
   */
  readonly hasMissedRows: boolean
  /**
   * How much the handler may still read, write and send. A loop can use this to stop in time, and
   * leave the rest to a timer.
   * @internal
   */
  readonly budget: HandlerBudget
  /**
   * A new copy of the handler's input as it was sent, before its schema has changed anything.
   * @internal
   */
  readonly rawInput: unknown
  /**
   * A digest of the call's idempotency key, caller, handler and input, or undefined if the call has
   * no such key. It is also undefined for an end user's call, because the user could otherwise make
   * two operations derive the same key from it.
   * @internal
   */
  readonly callDigest: string | undefined
  /**
   * The number of the deployment whose code is running, or 0 if there is no deployment. @internal
   */
  readonly deployment: number
  /**
   * Returns whether actors of this kind are waiting for the effect while no worker serves it. The
   * answer can be a few seconds out of date.
   * @internal
   */
  lacksWorker(effect: Effect, options?: QueueOption): boolean
  /**
   * Returns whether an operator has paused the effect or its task queue. A watch sees a new answer
   * only once its actor changes.
   * @internal
   */
  isPaused(effect: Effect, options?: QueueOption): boolean
  /**
   * Returns how the attempts of the effect with this ID have gone so far, or undefined once the
   * effect has a result. @internal
   */
  attemptsOf(id: number): EffectAttempts | undefined
  /**
   * Returns the first time after `afterMs` at which a schedule is due, in Unix milliseconds, or
   * undefined if there is none. An `everyMs` interval counts from the Unix epoch. Throws if the
   * schedule is invalid.
   * @internal
   */
  nextTime(repeat: Repeat, afterMs: number): number | undefined
}

/** Names the handler that gets the result of an effect or a request. */
export interface ResultOptions {
  /**
   * The name of an entry in this actor's `results`. Its `of` must be the effect, or for a request,
   * a handler or a schema.
   */
  readonly onResult: string
  /**
   * A JSON value of up to 16 KiB, which the result handler gets as `result.data`. It must match
   * that handler's `data` schema.
   */
  readonly data?: unknown
  /**
   * Pass a failed result here to start its effect or request again under the same ID. An effect
   * keeps its idempotency key and its count of attempts, but gets at least one more attempt.
   * @internal
   */
  readonly repeats?:
    | {
        readonly id: number
        readonly retries?: number | undefined
        readonly failures?: number | undefined
        readonly key?: string | undefined
      }
    | undefined
  /**
   * The ID of an earlier effect whose saved values were kept. The new effect starts with those
   * values. While the cluster has not finalized its upgrade from 0.5.0, it starts without them.
   * @internal
   */
  readonly resumes?: number | undefined
}

/**
 * The option that lets a handler choose the name from which an effect's idempotency key is derived.
 */
export interface KeyOption {
  /**
   * A name for the work within this actor, such as `charge-17`, of up to 2 KiB. The effect's
   * idempotency key is then derived from this name instead of the effect's ID, and so stays the
   * same if a restore makes the handler run again.
   */
  readonly key?: string | undefined
}

/** The option that selects the task queue in which an effect waits for a worker. */
export interface QueueOption {
  /**
   * The task queue to use instead of the effect's default. Only an effect from `declareEffect`
   * accepts this option.
   */
  readonly queue?: string | undefined
}

export interface RequestOptions extends ResultOptions {
  /** How long to wait for the reply, in milliseconds. Default: no limit. */
  readonly timeoutMs?: number
}

/**
 * The default of `R`, an actor's result handlers. It allows any name, and every context is
 * assignable to it.
 */
// biome-ignore lint/suspicious/noExplicitAny: no other type is assignable in both directions
type Unchecked = any

/**
 * The `ResultOptions` that are valid for the effect with this name, or for a request if
 * `EffectName` is `null`. `R` maps the name of each result handler to `{ effect, options }`.
 */
type ResultOptionsFor<R, EffectName> = string extends keyof R
  ? ResultOptions
  : [Fitting<R[keyof R], EffectName>] extends [never]
    ? {
        onResult: {
          error: `results has no handler for ${EffectName extends string ? EffectName : 'a reply'}`
        }
        data?: unknown
      }
    : Fitting<R[keyof R], EffectName> & Omit<ResultOptions, 'onResult' | 'data'>

type Fitting<Each, EffectName> = Each extends { effect: infer Name; options: infer Options }
  ? [Name & EffectName] extends [never]
    ? never
    : Options
  : never

/**
 * The schedule of a timer that repeats until it is cancelled. Runs that were missed are not made
 * up.
 */
export type Repeat =
  | { readonly everyMs: number }
  /** Five fields, or six with seconds first. `timeZone` is an IANA name. Default: UTC. */
  | { readonly cron: string; readonly timeZone?: string }

/**
 * What a handler may use besides its state. Everything that it does is committed together with the
 * state. A helper function can take a
 * `DurableContext<TimerName, typeof collections, typeof events>`, or a `DurableContext<never>`.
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
  /**
   * The same as `budget.messageBytes`. A stored deployment may have a library that reads this
   * member. @internal
   */
  readonly unsentBytes: number
  /**
   * Sends a one-way message, as in `context.send(account, 'bob').deposit({ amount })`. It is
   * applied once, after the earlier messages from this actor to that one.
   */
  send<A extends Receiver>(actor: A, key: string): Messages<A>
  /**
   * Sends a request to another actor. It works like `send`, but the result handler
   * `options.onResult` gets the reply or the exception. Each method returns the ID of its request.
   *
   * ```ts
   * context.request(stock, 'apples', { onResult: 'reserved' }).reserve({ count: 3 })
   * ```
   */
  request<A extends Receiver>(
    actor: A,
    key: string,
    options: ResultOptionsFor<R, null> & Pick<RequestOptions, 'timeoutMs'>,
  ): Requests<A>
  /**
   * Postpones the reply to the current call or request, and returns a `Requester` to store and
   * later pass to `reply`. The handler's return value is ignored. If the requester gives up,
   * `onWithdraw` runs. Throws a `TypeError` if no reply is expected, as for a one-way message.
   *
   * With `keepForRepeat`, a call that has an idempotency key is not withdrawn when its client gives
   * up. You can reply to it for another 24 hours, and a repetition of the call gets that reply. The
   * default is true unless the kind has `onWithdraw`.
   */
  defer(options?: { readonly keepForRepeat?: boolean }): Requester
  /**
   * Answers a deferred call or request with a value or an `ApplicationError`. Returns false if the
   * requester was already answered, or has withdrawn. Deleting this actor fails all calls and
   * requests that are still deferred.
   */
  reply(to: Requester, value: unknown): boolean
  /**
   * Asks whether the actor behind a deferred request still exists, without running that actor's
   * code, and returns the ID of the probe. The result handler gets false if that actor has been
   * deleted since its request. Throws a `TypeError` if the requester is a client.
   * @internal
   */
  probe(requester: Requester, options: ResultOptionsFor<R, null>): number
  /**
   * Starts an effect after the commit, and returns its ID. The result handler `options.onResult`
   * gets the output or the error.
   *
   * ```ts
   * context.run(charge, { cents: 500 }, { onResult: 'charged' })
   * ```
   */
  run<Input extends z.ZodType, Name extends string>(
    effect: Effect<Input, z.ZodType, Name>,
    input: z.input<Input>,
    options: ResultOptionsFor<R, Name> & QueueOption & KeyOption,
  ): number
  /**
   * Keeps the saved values that this handler would otherwise delete: those of the effect whose
   * result it handles, and those of the ended effects that it then passes to `cancel`. An effect
   * finds the values if you start it with `repeats` or `resumes`.
   * @internal
   */
  keepSaved(): void
  /**
   * Deletes the saved values of all the actor's effects. A host of 0.5.0 lacks this method, so make
   * it required when `VERSIONS.min` is 25.
   * @internal
   */
  discardSaved?(): void
  /**
   * Stops the effect or withdraws the request with this ID, although its work may still take place.
   * The result handler gets an error with the reason `cancelled`. A result that already exists is
   * not changed.
   */
  cancel(id: number): void
  /**
   * Asks the receiver to drop a request, and unlike `cancel`, waits for the outcome. The result
   * handler gets the reason `withdrawn` if the reply was still deferred, and otherwise the
   * receiver's reply. Throws a `TypeError` for an effect.
   */
  withdraw(id: number): void
  /** Publishes an event to the actor's subscribers after the commit. */
  emit<Name extends keyof E & string>(name: Name, ...data: Arguments<E[Name]>): void
  /**
   * Sends up to 64 KiB to all connections after the commit, or only to the connection whose ID is
   * `to`. A broadcast is not stored, and may be lost.
   */
  broadcast<Name extends keyof B & string>(
    name: Name,
    data: z.input<B[Name]>,
    options?: { readonly to?: string },
  ): void
  /**
   * Schedules the function `name` of `timers`. If `when` is a number, the timer runs once, after at
   * least that many milliseconds. With a `Repeat`, such as `{ everyMs: 1000 }`, it runs until it is
   * cancelled.
   *
   * The timer replaces a pending timer with the same name and `id`, which is empty by default.
   * Throws a `RangeError` beyond 256 pending timers.
   */
  setTimer(name: Timer, when: number | Repeat, id?: string): void
  /** Cancels the pending timer with this name and `id`, if there is one. */
  cancelTimer(name: Timer, id?: string): void
  /**
   * Deletes this actor with its collections, timers and dead letters when the handler returns. The
   * reply, messages, effects and events still go out, but their results are dropped. The next call
   * or message starts a new actor.
   *
   * The actor's history is erased too. With `keepHistory`, the history stays until it expires.
   */
  deleteSelf(options?: { readonly keepHistory?: boolean }): void
  /**
   * Logs and counts an unexpected exception that the handler has caught, and fails a simulation.
   * The handler still commits. @internal
   */
  reportError(error: unknown): void
  /**
   * Adds `amount`, by default 1, to the metric `plasma_actor_counts_total{kind,name}` once the
   * handler has committed. Throws a `TypeError` unless the name has 1 to 64 lowercase letters,
   * digits and hyphens. Once a kind has used 32 names, further names are counted as `other`.
   */
  count(name: string, amount?: number): void
  /**
   * If this run is traced, adds a span for work that began at an earlier `nowMs` and ends now, such
   * as a workflow's step. @internal
   */
  traceStep(
    name: string,
    step: { readonly startMs: number; readonly error?: string | undefined },
  ): void
}

/**
 * A handler's function with the schema of its input, as `handler`, `internalHandler` and `query`
 * return it.
 */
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
  /** The effect whose results this handler receives, if it is the result handler of an effect. */
  readonly effect?: Effect | undefined
}

/** Makes an `async` handler a compile error. */
type Synchronous<Reply> =
  Reply extends PromiseLike<unknown> ? 'a handler must not be async; use an effect' : Reply

/**
 * The return type of a function whose value is not used. It excludes promises, so that an `async`
 * function does not compile.
 */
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
 * Declares a handler that clients and actors can call. `input` is the schema of its argument, or
 * `z.void()` for none. `run` is synchronous, changes `state` in place, and returns a JSON value or
 * nothing. If it throws, the call fails and nothing changes.
 *
 * ```ts
 * add: handler(z.number(), (state, amount) => (state.count += amount))
 * ```
 *
 * @function
 */
export const handler: DeclareHandler<'call'> = (input, run) => declare('call', input, run)

/**
 * Declares a handler that only actors can send to, and clients cannot call. It otherwise works like
 * `handler`.
 *
 * @function
 */
export const internalHandler: DeclareHandler<'internal'> = (input, run) =>
  declare('internal', input, run)

/**
 * Declares a handler that only reads. It sees the changes of every call that has returned, and
 * writes nothing, so it also works when the disk is full. It cannot be sent as a one-way message.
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

/**
 * The outcome of an effect or a request, as a result handler gets it. `id` is what `run` or
 * `request` has returned.
 */
export type Result<Value, Data = undefined> = {
  readonly id: number
  readonly data: Data
  /**
   * The number of the effect's attempts before the last attempt. It is absent if there were none,
   * or after a cancellation.
   */
  readonly retries?: number
  /**
   * The number of attempts that failed without losing their worker. It is present only if the
   * effect was given up because three attempts in a row lost their workers.
   * @internal
   */
  readonly failures?: number
  /** The `key` option with which the effect was started. It is present only in a failed result. */
  readonly key?: string
} & (
  | { readonly ok: true; readonly value: Value }
  | { readonly ok: false; readonly error: ResultError }
)

/**
 * What a result handler receives results from: an effect, another actor's handler, or the schema of
 * a reply. The source determines the type of a result's value.
 */
export type ResultSource = Effect | z.ZodType | ((...args: never) => unknown)

type ValueOf<Source> = Source extends Effect
  ? z.output<Source['output']>
  : Source extends z.ZodType
    ? z.output<Source>
    : ReplyOf<Source>

/**
 * An entry of `results`. It runs once for each effect or request that names it in `onResult`.
 * Nothing else can run it.
 */
export interface ResultHandler<
  State,
  Context = DurableContext,
  Source = ResultSource,
  Data = z.ZodType,
> {
  /**
   * The source of the results: an effect, another actor's handler such as `stock.handlers.reserve`,
   * or a reply's schema.
   */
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

/**
 * Declares a result handler among `handlers`. Prefer `results`, whose effects and `data` the
 * compiler checks.
 */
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
/**
 * Declares a result handler among `handlers`, with the schema of the `data` that is passed with
 * `onResult`.
 */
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
  // An async function is only flagged here. `defineDurableActor` rejects it, and can name the
  // handler in the error.
  const isAsync = run.constructor.name === 'AsyncFunction'
  return Object.assign((...args: never[]) => run(...args), { input, role, isAsync }) as never
}

/**
 * The argument list for an input schema. The input may be omitted if the schema accepts
 * `undefined`.
 */
export type Arguments<Input extends z.ZodType> =
  undefined extends z.input<Input> ? [input?: z.input<Input>] : [input: z.input<Input>]

/**
 * The type that a handler returns. `ReturnType` would give `any`, because a handler's input has the
 * type `never`.
 */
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
