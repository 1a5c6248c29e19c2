/**
 * The `plasma/actors` package export.
 *
 * The program is a bundle, so an actor file gets its own copy of these modules. Definitions are
 * therefore plain data and functions: the node must not rely on their classes or on module state.
 */

export { z } from 'zod'
export type { Infer, Schema } from '../base/schema.ts'
export type { ActorId } from '../core/durable/types.ts'
export {
  type Actor,
  type ActorDefinition,
  type ActorKind,
  type ActorOptions,
  type ActorRef,
  type Address,
  type AskFailure,
  type AskOptions,
  type AskResult,
  type Caller,
  type Context,
  declareActor,
  defineActor,
  type Handlers,
  type MessageOf,
  message,
  type OnDemand,
  type Protocol,
  type RestartPolicy,
  request,
  type Task,
  type Thrown,
  type Timer,
} from '../runtime/index.ts'
export {
  type Calls,
  type DurableActor,
  type DurableActorOptions,
  type DurableContext,
  defineDurableActor,
  type Handler,
  handler,
  type Messages,
  type StateOf,
} from './durable/definition.ts'
export * as field from './fields.ts'
