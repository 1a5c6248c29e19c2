/** `plasma-cluster/client`: calls the actors of a cluster. */

export type { BulkAction, JobOptions, JobStatus } from '../core/durable/bulk.ts'
export type { ClusterCounts, KindCounts } from '../core/durable/counts.ts'
export type { Pause, PauseReply, PauseTarget } from '../core/durable/pauses.ts'
export type { QueueStatus, WorkerStatus } from '../core/durable/task-queues.ts'
export type { Actors } from './actors/actors.ts'
export type { ActorSelection, ExportChunk } from './actors/export.ts'
export * from './actors/index.ts'
export type { Jobs } from './actors/jobs.ts'
export { type ConnectOptions, connect, PlasmaClient } from './connect.ts'
export type { ClientTls, CredentialOptions, TokenSource } from './endpoints.ts'
export type { UserCredentials } from './password-login.ts'
