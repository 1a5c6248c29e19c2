/** How the typed client reaches a cluster: over gRPC, or inside the simulator. */

import type { Result } from '../../base/result.ts'
import type { SearchPage, SearchRequest } from '../../core/durable/indexes.ts'
import type {
  ActorCall,
  ActorErrorCode,
  ActorPage,
  ActorSnapshot,
  CallResult,
  EventPage,
  InspectRequest,
  ListOptions,
  SubscribeRequest,
} from '../../core/durable/types.ts'
import type { Timestamp } from '../../core/flaredb/region/types.ts'

export interface TransportProblem {
  /** The additional codes are rejections of a request that has not reached an actor. */
  readonly code: ActorErrorCode | 'unauthenticated' | 'denied' | 'disabled'
  readonly text: string
}

export type TransportOutcome<T> = Result<T, TransportProblem>

/** Each request is one attempt at one node, and never rejects. Times are in milliseconds. */
export interface ActorTransport {
  /** The client does not interpret the session's ID. */
  openSession(timeoutMs: number): Promise<TransportOutcome<Timestamp>>
  call(call: ActorCall, timeoutMs: number): Promise<TransportOutcome<CallResult>>
  /** The value is undefined if the actor has never committed anything. */
  inspect(
    actor: InspectRequest,
    timeoutMs: number,
  ): Promise<TransportOutcome<ActorSnapshot | undefined>>
  /** Lists one page of keys, in order. */
  list(kind: string, options: ListOptions, timeoutMs: number): Promise<TransportOutcome<ActorPage>>
  search(request: SearchRequest, timeoutMs: number): Promise<TransportOutcome<SearchPage>>
  /** Yields the pages of one stream. It ends after a problem, or when the signal aborts. */
  subscribe(
    request: SubscribeRequest,
    signal: AbortSignal | undefined,
  ): AsyncIterable<TransportOutcome<EventPage>>
  nowMs(): number
  sleep(ms: number): Promise<void>
}
