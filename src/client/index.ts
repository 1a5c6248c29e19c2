/** `plasma-cluster/client`: calls the actors of a cluster. */

export type { DescribedEntry, HistoryAction, HistoryEntry } from '../core/durable/history-entry.ts'
export type { IndexEntry, SearchOptions } from '../core/durable/indexes.ts'
export type { ListOptions } from '../core/durable/types.ts'
export type { Actors, LoadedKind } from './actors/actors.ts'
export type {
  ActorClient,
  ActorEvent,
  ActorTask,
  CallOptions,
  InspectedActor,
  InspectOptions,
  SubscribeOptions,
} from './actors/client.ts'
export { ActorError, type ActorFailureCode } from './actors/error.ts'
export type { ActorSelection, ExportChunk } from './actors/export.ts'
export type { WorkflowRun } from './actors/workflow-run.ts'
export { type ConnectOptions, connect, PlasmaClient } from './connect.ts'
export type { ClientTls, CredentialOptions, TokenSource } from './endpoints.ts'
export type { UserCredentials } from './password-login.ts'
