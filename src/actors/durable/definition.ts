/** Definitions of durable actors: one instance per kind and key in the whole cluster. */

import { z } from 'zod'
import {
  ADDED_OPTIONS,
  checkDeclaration,
  checkDefinition,
  LATEST_OPTIONS,
} from '../../core/durable/check-definition.ts'
import type { Requester } from '../../core/durable/deferred.ts'
import type { HistoryOptions } from '../../core/durable/history-entry.ts'
import type { IndexValue } from '../../core/durable/indexes.ts'
import type {
  ActorIam,
  Connection,
  EndUser,
  HandlerRole,
  KindRole,
  Operation,
  RetryOptions,
} from '../../core/durable/types.ts'
import type { CollectionDefinitions, Immutable, ReadonlyCollections } from './collection.ts'
import type { Effect } from './effect.ts'
import type {
  Arguments,
  DurableContext,
  Handler,
  Ignored,
  None,
  QueryContext,
  ReplyOf,
  ResultHandler,
  Schemas,
} from './handler.ts'
import { resultHandler } from './handler.ts'

// biome-ignore lint/suspicious/noExplicitAny: a bound that every handler satisfies
type Any = any
type AnyHandlers<
  State = Any,
  Timer extends string = Any,
  C extends CollectionDefinitions = Any,
  E extends Schemas = Any,
  R = Any,
  B extends Schemas = Any,
> = Record<string, Handler<State, Timer, unknown, unknown, C, E, HandlerRole, R, B>>

/** The names are inferred before the handlers, so their contexts can use them. */
type NamedHandlers<Handlers, Name extends string, Bound> = Handlers & Record<Name, unknown> & Bound

/**
 * Plain objects, because TypeScript can infer their `of` and `data` before it types any function's context. It
 * cannot do so for the arguments of a nested call.
 */
type ResultHandlers<State, Context, Sources, Data> = {
  readonly [Name in keyof Sources]: { readonly of: Sources[Name] } & ResultHandler<
    State,
    Context,
    NoInfer<Sources[Name]>,
    NoInfer<Data[Name & keyof Data]>
  >
} & { readonly [Name in keyof Data]: { readonly data?: Data[Name] } }

/** The `R` of an actor's context. Without `results`, any of its handlers might be a `resultHandler`. */
type ResultsOf<Sources, Data, HandlerName extends string> = [Sources] extends [
  Record<string, never>,
]
  ? { [Name in HandlerName]: { effect: unknown; options: { onResult: Name; data?: unknown } } }
  : {
      [Name in keyof Sources]: {
        effect: EffectNameOf<Sources[Name]>
        options: OptionsOf<Name, Data[Name & keyof Data]>
      }
    }

/** The type of a `resultHandler` does not tell its effect. */
type EffectsIn<Sources, Handlers extends AnyHandlers> =
  | Extract<Sources[keyof Sources], Effect>
  | ('result' extends Handlers[keyof Handlers]['role'] ? Effect : never)

type EffectNameOf<Source> = Source extends { isEffect: true; name: infer Name } ? Name : null

type OptionsOf<Name, Schema> = Schema extends z.ZodType
  ? undefined extends z.input<Schema>
    ? { onResult: Name; data?: z.input<Schema> }
    : { onResult: Name; data: z.input<Schema> }
  : { onResult: Name; data?: undefined }

/** What `authorize` decides on. */
export interface AuthorizeRequest<State = unknown, C extends CollectionDefinitions = None> {
  readonly user: EndUser
  readonly key: string
  readonly operation: Operation
  /** That of a new actor has the schema's defaults. */
  readonly state: Immutable<State>
  readonly collections: ReadonlyCollections<C>
}

/** An actor's value in an index: none for null or undefined, and several for a `Set`. */
export type Indexed = IndexValue | ReadonlySet<IndexValue> | null | undefined

type ConnectionHandler<State, Context> = (
  state: State,
  connection: Connection,
  context: Context,
) => Ignored

export interface DurableActorOptions<
  Schema extends z.ZodType,
  Timer extends string,
  Handlers,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  Sources = None,
  Data = None,
  HandlerName extends string = string,
  B extends Schemas = None,
  Index extends string = string,
  R = ResultsOf<Sources, Data, HandlerName>,
> {
  /** Unique in the cluster: lowercase letters, digits and hyphens. It is stored with the state. */
  readonly kind: string
  /** For libraries: tells tools that the kind has the handlers of `defineWorkflow`, `defineLimiter` or `defineSchedule`. */
  readonly role?: KindRole
  /**
   * A JSON object. A new actor starts with the schema's defaults, so every field needs one. The schema is
   * checked after each handler. It must not transform values, and unknown fields are kept.
   */
  readonly state: Schema
  /** Ordered rows by name, for data that outgrows the state. Create each with `collection`. */
  readonly collections?: C
  /** What `emit` can publish: the schema of each event's data, by name. */
  readonly events?: E
  /** What `broadcast` can send: the schema of each, by name. */
  readonly broadcasts?: B
  /** The broadcasts that a connected client may send to the others. */
  readonly clientBroadcasts?: readonly NoInfer<keyof B & string>[]
  /**
   * Returns true to admit an end user. Without it, the kind is closed to them. It is asked again for an open
   * subscription, watch, stream or connection when what it has read changes, and false then ends that.
   */
  readonly authorize?: (request: AuthorizeRequest<z.output<Schema>, NoInfer<C>>) => boolean
  /** Runs when a client joins, which `context.connections` then includes. It throws to refuse the client. */
  readonly onConnect?: ConnectionHandler<
    z.output<Schema>,
    DurableContext<NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>
  >
  /** Runs once for each `onConnect` that has returned, unless the actor is deleted. It is retried like a message. */
  readonly onDisconnect?: ConnectionHandler<
    z.output<Schema>,
    DurableContext<NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>
  >
  /**
   * Runs when a requester whose reply is deferred has given up: by a timeout, a cancellation, its deletion, or as a
   * client that has gone. It is retried like a message.
   */
  readonly onWithdraw?: (
    state: z.output<Schema>,
    requester: Requester,
    context: DurableContext<NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>,
  ) => Ignored
  /** Keeps a record of each run of a handler, and each attempt of an effect. Default: false, but true in `plasma dev`. */
  readonly history?: boolean | HistoryOptions
  /**
   * What clients can search the actors by, up to 16. Each function runs after each handler, which fails if it throws. An
   * index is rebuilt when the text of its function or `version` changes, so it must depend on nothing else.
   */
  readonly indexes?: Readonly<
    Record<
      Index,
      (
        state: Immutable<z.output<Schema>>,
        context: { readonly key: string; readonly collections: ReadonlyCollections<NoInfer<C>> },
      ) => Indexed
    >
  >
  /** The indexes whose value is a time in Unix milliseconds, or ends with one. Tools then take and show dates. */
  readonly timeIndexes?: readonly NoInfer<Index>[]
  /** The version of the stored formats. Raise it with each incompatible change of a schema. Default: 1. */
  readonly version?: number
  /** `migrations[n]` converts a state of version n to version n + 1, when the actor is next used. */
  // biome-ignore lint/suspicious/noExplicitAny: the old formats have no types any more
  readonly migrations?: Readonly<Record<number, (state: any) => unknown>>
  /**
   * `reverseMigrations[n]` converts a state of version n + 1 back to version n. Without it, code of version n
   * cannot be deployed again. After such a rollback, the nodes take the function from this code.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the old formats have no types any more
  readonly reverseMigrations?: Readonly<Record<number, (state: any) => unknown>>
  /** What `setTimer` can run. Clients cannot call these. */
  readonly timers?: {
    readonly [Name in Timer]: (
      state: z.output<Schema>,
      id: string,
      context: DurableContext<NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>,
    ) => Ignored
  }
  /** What clients and actors can call, by name. Create each with `handler`, `internalHandler` or `query`. */
  readonly handlers: NamedHandlers<
    Handlers,
    HandlerName,
    AnyHandlers<z.output<Schema>, NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>
  >
  /** What `onResult` can name. The names are stored, and must differ from those of `handlers`. */
  readonly results?: ResultHandlers<
    z.output<Schema>,
    DurableContext<NoInfer<Timer>, NoInfer<C>, NoInfer<E>, NoInfer<R>, NoInfer<B>>,
    Sources,
    Data
  >
  /**
   * For a message, timer or result whose handler throws. It then becomes a dead letter. Default: 5 attempts, with
   * delays from 1000 to 60 000 ms.
   */
  readonly retry?: RetryOptions
  /** Makes each actor a resource of an IAM project, with an action per handler. */
  readonly iam?: ActorIam<NoInfer<keyof Handlers & string>>
  /**
   * Runs for each stored actor before this code is deployed, and throws to refuse the deployment. It is synchronous,
   * gets the migrated state, and can read as much as a query. It may run several times. To read more,
   * it keeps its position in `memory`, and continues from there in its next run.
   */
  readonly check?: (
    state: Immutable<z.output<Schema>>,
    context: Pick<QueryContext<NoInfer<C>>, 'self' | 'collections' | 'memory'>,
  ) => Ignored
}

/** The result of `defineDurableActor`. */
export interface DurableActor<
  State = unknown,
  Handlers extends AnyHandlers = AnyHandlers,
  E extends Schemas = Schemas,
  B extends Schemas = Schemas,
  Effects extends Effect = Effect,
  Index extends string = string,
> {
  readonly durable: true
  /** Never set. It tells the compiler which fakes a simulation needs, and what can be searched. */
  readonly types?: { readonly effect: Effects; readonly index: Index }
  readonly kind: string
  readonly role?: KindRole
  readonly state: z.ZodType<State>
  readonly collections: CollectionDefinitions
  readonly events: E
  readonly broadcasts: B
  readonly clientBroadcasts: readonly string[]
  readonly authorize?: (request: never) => unknown
  readonly onConnect?: (state: never, connection: never, context: never) => unknown
  readonly onDisconnect?: (state: never, connection: never, context: never) => unknown
  readonly onWithdraw?: (state: never, requester: never, context: never) => unknown
  readonly history?: boolean | HistoryOptions
  readonly indexes?: Readonly<Record<string, (state: never, context: never) => unknown>>
  readonly timeIndexes?: readonly string[]
  readonly version: number
  readonly migrations: Readonly<Record<number, (state: unknown) => unknown>>
  readonly reverseMigrations: Readonly<Record<number, (state: unknown) => unknown>>
  readonly timers: Readonly<
    Record<string, (state: never, id: string, context: DurableContext<string, Any, Any>) => unknown>
  >
  readonly handlers: Handlers
  readonly retry: Required<RetryOptions>
  readonly iam?: ActorIam
  readonly check?: (state: never, context: never) => unknown
  /** The first of its options that Plasma 0.3 introduced. Nodes of 0.4.0 expect it in a deployment's manifest. */
  readonly addedOption?: string | undefined
  /** The first of its options that Plasma 0.4 introduced, which those nodes expect too. */
  readonly latestOption?: string | undefined
}

/**
 * Defines a kind of durable actor. Export it from a file that you deploy, or that the config lists under
 * `actors`. Throws a `TypeError` if an option is invalid.
 */
export function defineDurableActor<
  Schema extends z.ZodType,
  Handlers extends AnyHandlers,
  Timer extends string = never,
  C extends CollectionDefinitions = None,
  E extends Schemas = None,
  Sources = None,
  Data = None,
  HandlerName extends string = string,
  B extends Schemas = None,
  Index extends string = never,
>(
  options: DurableActorOptions<Schema, Timer, Handlers, C, E, Sources, Data, HandlerName, B, Index>,
): DurableActor<
  z.output<Schema>,
  Handlers,
  NoInfer<E>,
  NoInfer<B>,
  EffectsIn<Sources, Handlers>,
  Index
> {
  const { version = 1, migrations = {}, timers = {}, collections = {}, events = {} } = options
  const retry = { attempts: 5, backoffMs: 1000, maxBackoffMs: 60_000, ...options.retry }
  const { reverseMigrations = {}, results = {}, ...others } = options
  const definition = {
    broadcasts: {},
    clientBroadcasts: [],
    ...others,
    version,
    migrations,
    reverseMigrations,
    timers,
    collections,
    events,
    retry,
  }
  const error = checkDefinition({ ...definition, results })
  if (error !== undefined) throw new TypeError(`actor ${definition.kind}: ${error}`)
  const handlers: AnyHandlers = { ...options.handlers }
  for (const [name, each] of Object.entries<ResultHandler<unknown>>(results)) {
    handlers[name] = resultHandler(each.of, each.data ?? z.void(), each.run)
  }
  const addedOption = ADDED_OPTIONS.find((name) => name in options)
  const latestOption = LATEST_OPTIONS.find((name) => name in options)
  return { ...definition, handlers, addedOption, latestOption, durable: true } as never
}

/** The result of `declareDurableActor`. */
export interface DurableDeclaration<I extends Schemas = Schemas> {
  readonly declared: true
  readonly kind: string
  readonly inputs: I
}

/**
 * Names a kind and the inputs of its messages, so that actors which send to each other need no import
 * cycle. The receiver uses the same schemas: `handler(declaration.inputs.deposit, …)`. Throws a
 * `TypeError` if the kind, a name or a schema is invalid.
 */
export function declareDurableActor<I extends Schemas>(
  kind: string,
  inputs: I,
): DurableDeclaration<I> {
  const error = checkDeclaration(kind, inputs)
  if (error !== undefined) throw new TypeError(`actor ${kind}: ${error}`)
  return { declared: true, kind, inputs }
}

export type StateOf<A extends DurableActor> = z.output<A['state']>

export type EffectOf<A extends DurableActor> = NonNullable<A['types']>['effect']
export type IndexOf<A extends DurableActor> = NonNullable<A['types']>['index']

/** The handlers that clients can call. */
export type Calls<A extends DurableActor> = {
  readonly [Name in keyof A['handlers'] as A['handlers'][Name]['role'] extends 'internal' | 'result'
    ? never
    : Name]: (
    ...input: Arguments<A['handlers'][Name]['input']>
  ) => Promise<ReplyOf<A['handlers'][Name]>>
}

/** An actor's events, as its subscribers get them. They are numbered from 1. A restore or a forced recovery skips numbers. */
export type EventOf<A extends DurableActor> = {
  [Name in keyof A['events']]: { number: number; name: Name; data: z.output<A['events'][Name]> }
}[keyof A['events']]

/** An actor's broadcasts, as its connections get them. `from` is the client that has sent one, without its claims. */
export type BroadcastOf<A extends DurableActor, B = A['broadcasts']> = {
  [Name in keyof B]: {
    name: Name
    data: z.output<B[Name]>
    from?: { connection: string; user?: string; principal?: string }
  }
}[keyof B]

/** The name of one of an actor's broadcasts, and its data. */
export type BroadcastArguments<A extends DurableActor, B = A['broadcasts']> = {
  [Name in keyof B]: [name: Name, data: z.input<B[Name]>]
}[keyof B]

/** An actor's queries. Each yields its result, and again whenever that has changed. */
export type Watches<A extends DurableActor> = {
  readonly [Name in keyof A['handlers'] as 'query' extends A['handlers'][Name]['role']
    ? Name
    : never]: (
    ...input: Arguments<A['handlers'][Name]['input']>
  ) => AsyncGenerator<ReplyOf<A['handlers'][Name]>, void, void>
}
