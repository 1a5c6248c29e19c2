/** `plasma-cluster/client`: calls the actors of a cluster. */

export type { QueueStatus } from '../core/durable/queues.ts'
export type { Actors } from './actors/actors.ts'
export type { ActorSelection, ExportChunk } from './actors/export.ts'
export * from './actors/index.ts'
export { type ConnectOptions, connect, PlasmaClient } from './connect.ts'
export type { ClientTls, CredentialOptions, TokenSource } from './endpoints.ts'
export type { UserCredentials } from './password-login.ts'
