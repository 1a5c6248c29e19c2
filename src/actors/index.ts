/**
 * The `plasma-cluster/actors` package export.
 *
 * The program is a bundle, so an actor file gets its own copy of these modules. Definitions are
 * therefore plain data and functions: the node must not rely on their classes or on module state.
 */

export { z } from 'zod'
export type { Infer, Schema } from '../base/schema.ts'
export { ApplicationError } from '../core/durable/application-error.ts'
export type { RowKey } from '../core/durable/collection-keys.ts'
export type {
  ActorIam,
  ActorId,
  DurableCaller,
  ResultError,
  RetryOptions,
} from '../core/durable/types.ts'
// Not from the runtime's index, which would load a native addon.
export {
  type Actor,
  type ActorDefinition,
  type ActorOptions,
  type AskOptions,
  type Context,
  defineActor,
  type OnDemand,
  type RestartPolicy,
  type Task,
  type Timer,
} from '../runtime/actor.ts'
export {
  type ActorKind,
  type ActorRef,
  type Address,
  type AskFailure,
  type AskResult,
  type Caller,
  declareActor,
  type Handlers,
  type MessageOf,
  message,
  type Protocol,
  request,
  type Thrown,
} from '../runtime/protocol.ts'
export type { KeyRange, Page, PageLimit, StoreOp } from '../storage/store.ts'
export {
  type Collection,
  type CollectionDefinition,
  type CollectionOptions,
  type Collections,
  collection,
  type Immutable,
  type RangeOptions,
  type ReadonlyCollection,
} from './durable/collection.ts'
export {
  type Calls,
  type DurableActor,
  type DurableActorOptions,
  type DurableDeclaration,
  declareDurableActor,
  defineDurableActor,
  type EventOf,
  type StateOf,
} from './durable/definition.ts'
export {
  defineEffect,
  type Effect,
  type EffectContext,
  type EffectOptions,
} from './durable/effect.ts'
export {
  type DeclareHandler,
  type DurableContext,
  type Handler,
  handler,
  internalHandler,
  type Messages,
  type QueryContext,
  query,
  type Repeat,
  type RequestOptions,
  type Requests,
  type Result,
  type ResultOptions,
  type ResultSource,
  resultHandler,
} from './durable/handler.ts'
export * as field from './fields.ts'
