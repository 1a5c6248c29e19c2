/** How the typed client reaches a cluster: over gRPC, or inside the simulator. */

import type {
  ActorCall,
  ActorId,
  ActorOutcome,
  ActorPage,
  ActorSnapshot,
  CallResult,
} from '../../core/durable/types.ts'
import type { Timestamp } from '../../core/flaredb/region/types.ts'

/** Each request is one attempt at one node, and never rejects. Times are in milliseconds. */
export interface ActorTransport {
  openSession(timeoutMs: number): Promise<ActorOutcome<Timestamp>>
  call(call: ActorCall, timeoutMs: number): Promise<ActorOutcome<CallResult>>
  /** The value is undefined if the actor has never committed anything. */
  inspect(actor: ActorId, timeoutMs: number): Promise<ActorOutcome<ActorSnapshot | undefined>>
  /** Lists the keys above `after`, in order. */
  list(kind: string, after: string | undefined, timeoutMs: number): Promise<ActorOutcome<ActorPage>>
  nowMs(): number
  sleep(ms: number): Promise<void>
}
