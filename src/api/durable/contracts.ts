/** What the service of actors needs of the router behind it, and of the codecs in front of it. */

import type { AdminAuditInfo } from '../../actors/iam/rows.ts'
import type { JobCredential } from '../../core/durable/bulk.ts'
import type { ClientPush, ServiceOutcome } from '../../core/durable/operations.ts'
import type { Pause, PauseReply, PauseRequest } from '../../core/durable/pauses.ts'
import type { ActorIam, ClientIdentity } from '../../core/durable/types.ts'
import type { CallTrace } from '../../rpc/grpc/service.ts'
import type { UserAccount } from '../access/gate.ts'
import type { KeyFilter } from './list.ts'
import type { DurableRouter } from './router.ts'
import type { Subscription } from './router-subscriptions.ts'

/** The service's way to the actors: a `DurableRouter`, or the simulator's model. */
export interface ActorRouter
  extends Pick<
    DurableRouter,
    | ('timeoutMs' | 'after' | 'openSession' | 'call' | 'attach')
    | ('readRecord' | 'readEvents' | 'inspect' | 'list' | 'search')
  > {
  /** The model has no workers, and no counts. */
  readonly queues?: DurableRouter['queues']
  readonly readCounts?: DurableRouter['readCounts']
  readonly hasNewFormats?: boolean
  within(timeoutMs: number): ActorRouter
}

/** Where a request comes from. */
export interface Origin {
  readonly identity: ClientIdentity
  /** The time that its client gives it. */
  readonly timeoutMs: number
  readonly requestBytes: number
  /** The client no longer waits for the answer. */
  readonly isClosed: boolean
  /** Of an end user. */
  readonly account?: UserAccount | undefined
  /** Undefined unless the caller is a principal. */
  readonly credential?: JobCredential | undefined
  /** Undefined if the caller may see every actor. */
  readableKeys?(kind: string, iam: ActorIam | undefined): KeyFilter | undefined
  /** Default: it may. */
  mayReadAll?(kind: string, iam: ActorIam | undefined): boolean
  auditInfoOf?(action: string, target: string): AdminAuditInfo
  /** Gets what the slow log shows of a call. */
  onTrace?(trace: CallTrace): void
}

export interface PauseService {
  list(): Promise<ServiceOutcome<readonly Pause[]>>
  change(request: PauseRequest, auditInfo: AdminAuditInfo): Promise<ServiceOutcome<PauseReply>>
}

export type Answer<T> = (outcome: ServiceOutcome<T>) => void

/** Takes the pushes of one attachment. */
export interface Sink {
  push(push: ClientPush): void
  /** The client is behind. It then gets no broadcasts, and its events wait until `drained` is called. */
  readonly isCongested: boolean
}

export interface Attached extends Subscription {
  drained(): void
}
