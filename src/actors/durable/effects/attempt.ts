/** How a host starts an attempt of an effect. A node and the simulator each implement it. */

import type { ChunkLog } from '../../../core/durable/chunk-log.ts'
import type { Task } from '../../../core/durable/record.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { Address } from '../../../runtime/index.ts'
import type { Effect } from '../effect.ts'

/** An attempt that its actor has committed. */
export interface Claim {
  readonly effect: Effect
  readonly actor: ActorId
  readonly task: Task
  /** The attempt appends to it, if its effect streams. */
  readonly chunks?: ChunkLog | undefined
  /** Its last report has its duration, for the actor's history. */
  readonly isTimed?: boolean
}

/**
 * Runs an attempt outside of any actor, after the current input, and sends `attempt-ended` with the token to `host`.
 * While it has new chunks, it sends `attempt-published` now and then.
 * The returned function aborts the attempt's signal.
 */
export type StartAttempt = (
  claim: Claim,
  host: Address,
  token: number,
) => (reason: 'timeout' | 'cancelled') => void
