/** An attachment, as its host keeps it. */

import type { SubscriptionRequest } from '../../../core/durable/subscriptions.ts'
import type { Basis } from './changes.ts'
import type { SendBuffer } from './send-buffer.ts'

/** What a member may do, until something that `authorize` has read changes. */
export interface Grant extends Basis {
  /** The broadcasts that a connection may send. */
  readonly broadcasts: readonly string[]
  /** The last ID that a task of the actor's former life can have. */
  readonly lastPreviousTask: number
}

export interface Subscriber {
  /** The result of `subscriptionId`. */
  readonly id: string
  /** Its ID at its router. */
  readonly number: number
  /** Both change when its router declares it again. */
  request: SubscriptionRequest
  sendBuffer: SendBuffer<Subscriber>
  /** Undefined until its first check. It gets nothing before that. */
  grant: Grant | undefined
  /** The last decision between two handlers, which has let it stay. */
  passed: Basis | undefined
  /** It gets no broadcast from before this step of its actor. */
  since: number
}
