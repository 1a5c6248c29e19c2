/** What the service of actors needs of the router behind it, and of the codecs in front of it. */

import type { ClientPush, ServiceOutcome } from '../../core/durable/operations.ts'
import type { ActorIam, ClientIdentity } from '../../core/durable/types.ts'
import type { CallTrace } from '../../rpc/grpc/service.ts'
import type { UserAccount } from '../access/gate.ts'
import type { Attachment } from './attachments.ts'
import type { KeyFilter } from './list.ts'
import type { DurableRouter } from './router.ts'

/** The service's way to the actors: a `DurableRouter`, or the simulator's model. */
export interface ActorRouter
  extends Pick<
    DurableRouter,
    | ('timeoutMs' | 'after' | 'openSession' | 'call' | 'attach')
    | ('readRecord' | 'readEvents' | 'inspect' | 'list' | 'search')
  > {
  /** The model has no workers. */
  readonly queues?: DurableRouter['queues']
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
  /** Undefined if the caller may see every actor. */
  readableKeys?(kind: string, iam: ActorIam | undefined): KeyFilter | undefined
  /** Gets what the slow log shows of a call. */
  onTrace?(trace: CallTrace): void
}

export type Answer<T> = (outcome: ServiceOutcome<T>) => void

/** Takes the pushes of one attachment. */
export interface Sink {
  push(push: ClientPush): void
  /** The client is behind. It then gets no broadcasts, and its events wait until `drained` is called. */
  readonly isCongested: boolean
}

export interface Attached extends Attachment {
  drained(): void
}
