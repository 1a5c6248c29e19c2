/** Definitions of durable actors: one instance per kind and key in the whole cluster. */

import type { z } from 'zod'
import { checkDeclaration, checkDefinition } from '../../core/durable/check-definition.ts'
import type { ActorIam, ActorId } from '../../core/durable/types.ts'
import type {
  CollectionDefinitions,
  Collections,
  Immutable,
  ReadonlyCollections,
} from './collection.ts'

/** What a query may use besides its state. */
export interface QueryContext<C extends CollectionDefinitions = NoCollections> {
  /** The actor that runs the handler. */
  readonly self: ActorId
  /** Cluster time in Unix milliseconds. Use it instead of `Date.now()`. It is not monotonic. */
  readonly nowMs: number
  /** Returns a number in [0, 1). Use it instead of `Math.random()`. Not for secrets. */
  random(): number
  readonly collections: ReadonlyCollections<C>
}

type NoCollections = Record<never, never>

/** What a handler may use besides its state. Its effects are committed together with the state. */
export interface DurableContext<
  Timer extends string = string,
  C extends CollectionDefinitions = NoCollections,
> extends Omit<QueryContext, 'collections'> {
  /** The actor that sent the message. Undefined for a client's call, and in a timer. */
  readonly sender: ActorId | undefined
  readonly collections: Collections<C>
  /**
   * Sends a one-way message, as in `context.send(account, 'bob').deposit({ amount })`. It is applied
   * once, after the earlier messages from this actor to that one.
   */
  send<A extends DurableActor>(actor: A, key: string): Messages<A>
  /** The same, to a kind from `declareDurableActor`. */
  send<I extends Inputs>(actor: DurableDeclaration<I>, key: string): DeclaredMessages<I>
  /**
   * Runs the timer `name` once, at least `afterMs` from now. It replaces a pending timer with the same
   * name and `id`.
   */
  setTimer(name: Timer, afterMs: number, id?: string): void
  /** Does nothing if no such timer is pending. */
  cancelTimer(name: Timer, id?: string): void
  /**
   * Deletes this actor's state, collections, timers and failures when the handler returns. Its reply and messages are
   * still delivered. The next call or message to its key starts with a new state.
   */
  deleteSelf(): void
}

/** A function with the schema of its input. Create it with `handler` or `query`. */
export interface Handler<
  State,
  Timer extends string,
  Input,
  Reply,
  C extends CollectionDefinitions = NoCollections,
> {
  (state: State, input: never, context: DurableContext<Timer, C>): Reply
  readonly input: z.ZodType<unknown, Input>
}

/** The result of `query`. */
export interface Query<State, Timer extends string, Input, Reply, C extends CollectionDefinitions>
  extends Handler<State, Timer, Input, Reply, C> {
  readonly isQuery: true
}

/**
 * Declares a handler. `run` is synchronous, changes `state` in place, and returns a JSON value or
 * nothing. If it throws, the call fails and nothing changes.
 */
export function handler<
  State,
  Timer extends string,
  Input extends z.ZodType,
  Reply,
  C extends CollectionDefinitions = NoCollections,
>(
  input: Input,
  run: (state: State, input: z.output<Input>, context: DurableContext<Timer, C>) => Reply,
): Handler<State, Timer, z.input<Input>, Reply, C> {
  return withInput('handler', input, run) as never
}

/**
 * Declares a handler that only reads. It sees the effects of every call that has returned, and writes
 * nothing, so it also works when the disk is full. It cannot be sent as a message.
 */
export function query<
  State,
  Timer extends string,
  Input extends z.ZodType,
  Reply,
  C extends CollectionDefinitions = NoCollections,
>(
  input: Input,
  run: (state: Immutable<State>, input: z.output<Input>, context: QueryContext<C>) => Reply,
): Query<State, Timer, z.input<Input>, Reply, C> {
  return Object.assign(withInput('query', input, run), { isQuery: true }) as never
}

function withInput(name: string, input: z.ZodType, run: (...args: never[]) => unknown) {
  if (typeof input?.safeParse !== 'function' || typeof run !== 'function') {
    throw new TypeError(
      `use ${name}(schema, (state, input, context) => …), with z.void() for no input`,
    )
  }
  return Object.assign((...args: never[]) => run(...args), { input })
}

// biome-ignore lint/suspicious/noExplicitAny: a bound that every handler satisfies
type Any = any
type AnyHandlers<
  State = Any,
  Timer extends string = Any,
  C extends CollectionDefinitions = Any,
> = Record<string, Handler<State, Timer, unknown, unknown, C>>

export interface DurableActorOptions<
  Schema extends z.ZodType,
  Timer extends string,
  Handlers,
  C extends CollectionDefinitions = NoCollections,
> {
  /** Unique in the cluster: lowercase letters, digits and hyphens. It is stored with the state. */
  readonly kind: string
  /**
   * A JSON object. A new actor starts with the schema's defaults, so every field needs one. The schema is
   * checked after each handler. It must not transform values, and unknown fields are kept.
   */
  readonly state: Schema
  /** Ordered rows by name, for data that outgrows the state. Create each with `collection`. */
  readonly collections?: C
  /** The version of the stored formats. Raise it with each incompatible change of a schema. Default: 1. */
  readonly version?: number
  /** `migrations[n]` converts a state of version n to version n + 1, when the actor is next used. */
  // biome-ignore lint/suspicious/noExplicitAny: the old formats have no types any more
  readonly migrations?: Readonly<Record<number, (state: any) => unknown>>
  /** What `setTimer` can run. Clients cannot call these. */
  readonly timers?: {
    readonly [Name in Timer]: (
      state: z.output<Schema>,
      id: string,
      context: DurableContext<NoInfer<Timer>, NoInfer<C>>,
    ) => void
  }
  readonly handlers: Handlers & AnyHandlers<z.output<Schema>, NoInfer<Timer>, NoInfer<C>>
  /** Makes each actor a resource of an IAM project, with an action per handler. */
  readonly iam?: ActorIam<NoInfer<keyof Handlers & string>>
}

/** The result of `defineDurableActor`. */
export interface DurableActor<State = unknown, Handlers extends AnyHandlers = AnyHandlers> {
  readonly durable: true
  readonly kind: string
  readonly state: z.ZodType<State>
  readonly collections: CollectionDefinitions
  readonly version: number
  readonly migrations: Readonly<Record<number, (state: unknown) => unknown>>
  readonly timers: Readonly<
    Record<string, (state: never, id: string, context: DurableContext<string, Any>) => void>
  >
  readonly handlers: Handlers
  readonly iam?: ActorIam
}

/**
 * Defines a kind of durable actor. Export it from a file that the config lists under `actors`. Throws a
 * `TypeError` if an option is invalid.
 */
export function defineDurableActor<
  Schema extends z.ZodType,
  Handlers extends AnyHandlers,
  Timer extends string = never,
  C extends CollectionDefinitions = NoCollections,
>(
  options: DurableActorOptions<Schema, Timer, Handlers, C>,
): DurableActor<z.output<Schema>, Handlers> {
  const { version = 1, migrations = {}, timers = {}, collections = {} } = options
  const definition = { ...options, version, migrations, timers, collections }
  const error = checkDefinition(definition)
  if (error !== undefined) throw new TypeError(`actor ${definition.kind}: ${error}`)
  return { ...definition, durable: true } as never
}

type Inputs = Readonly<Record<string, z.ZodType>>

/** The result of `declareDurableActor`. */
export interface DurableDeclaration<I extends Inputs = Inputs> {
  readonly declared: true
  readonly kind: string
  readonly inputs: I
}

/**
 * Names a kind and the inputs of its messages, so that actors which send to each other need no import
 * cycle. The receiver uses the same schemas: `handler(declaration.inputs.deposit, …)`. Throws a
 * `TypeError` if the kind, a name or a schema is invalid.
 */
export function declareDurableActor<I extends Inputs>(
  kind: string,
  inputs: I,
): DurableDeclaration<I> {
  const error = checkDeclaration(kind, inputs)
  if (error !== undefined) throw new TypeError(`actor ${kind}: ${error}`)
  return { declared: true, kind, inputs }
}

/** The input may be omitted if the schema accepts `undefined`. */
type Arguments<Input extends z.ZodType> =
  undefined extends z.input<Input> ? [input?: z.input<Input>] : [input: z.input<Input>]

type DeclaredMessages<I extends Inputs> = {
  readonly [Name in keyof I]: (...input: Arguments<I[Name]>) => void
}

export type StateOf<A extends DurableActor> = z.output<A['state']>

/** An actor's handlers, without its queries, as one-way messages. */
export type Messages<A extends DurableActor> = {
  readonly [Name in keyof A['handlers'] as A['handlers'][Name] extends { isQuery: true }
    ? never
    : Name]: (...input: Arguments<A['handlers'][Name]['input']>) => void
}

/** `ReturnType` would be `any`, because a handler's input has the type `never`. */
type ReplyOf<H> = H extends (...args: never) => infer Reply ? Reply : never

/** An actor's handlers as calls. */
export type Calls<A extends DurableActor> = {
  readonly [Name in keyof A['handlers']]: (
    ...input: Arguments<A['handlers'][Name]['input']>
  ) => Promise<ReplyOf<A['handlers'][Name]>>
}
