/**
 * An *attachment* is a client's standing interest in an actor. The router of the client's thread declares it to the
 * actor's host, which answers with *pushes*. Neither is stored: a new host gets the declarations again.
 */

import type { CallAccess } from './iam.ts'
import type { ActorId, ClientIdentity, EventPage } from './types.ts'

export interface SubscriptionRequest extends ClientIdentity {
  readonly actor: ActorId
  readonly type: 'connect' | 'subscribe' | 'watch' | 'stream' | 'wait'
  /** Of the query, the effect or the call that waits. Otherwise empty, like `input`. */
  readonly name: string
  readonly input: string
  readonly access?: CallAccess | undefined
  /** The ID of the wait. */
  readonly wait?: string | undefined
}

/** `id` is unique for its router. */
export type SubscriptionChange =
  | { readonly change: 'attach'; readonly id: number; readonly request: SubscriptionRequest }
  | { readonly change: 'detach'; readonly id: number }
  | {
      readonly change: 'broadcast'
      readonly id: number
      readonly name: string
      readonly data: string
    }

/**
 * What `data` is depends on the type:
 *
 * - `value`: a connection's ID, the result of a query, a deferred reply, or the last event that a subscriber may read. A later one replaces it.
 * - `events`: empty. A subscriber may read up to the end of the `page`.
 * - `broadcast`: `{ name, data, from }`, and `chunks`: a `StreamUpdate`.
 * - `ended`: the `CallOutcome` that has ended the attachment, and `refused`: the one that has stopped its broadcast.
 */
export interface Push {
  readonly to: readonly number[]
  readonly type: 'value' | 'broadcast' | 'chunks' | 'refused' | 'ended' | 'events'
  /** JSON text. */
  readonly data: string
  readonly page?: EventPage | undefined
}

/** A handler's broadcast, to one connection or to all. */
export interface Broadcast {
  readonly to: string | undefined
  /** As in a `Push`. */
  readonly data: string
}

export const broadcastText = (name: string, data: string, from?: object): string =>
  `{"name":"${name}"${data && `,"data":${data}`}${from ? `,"from":${JSON.stringify(from)}` : ''}}`

/** The ID of an attachment in the whole cluster, and so of a connection. */
export const subscriptionId = (router: bigint, id: number): string =>
  `${router.toString(36)}-${id.toString(36)}`

/** Of one request or reply. */
export const MAX_CHANGES = 512
export const MAX_PUSHES = 1024
export const MAX_RECEIVERS = 16_384
export const MAX_PUSHED_EVENTS = 1024
/** Above the largest reply of a query, and the chunks of a stream. */
export const MAX_PUSH_BYTES = 1280 * 1024
