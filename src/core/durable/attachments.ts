/**
 * An *attachment* is a client's standing interest in an actor. The router of the client's thread declares it to the
 * actor's host, which answers with *pushes*. Neither is stored: a new host gets the declarations again.
 */

import type { CallAccess } from './iam.ts'
import type { ActorId, ClientIdentity } from './types.ts'

export interface AttachmentRequest extends ClientIdentity {
  readonly actor: ActorId
  /** `subscribe` only guards an end user's subscription, whose events are read like any other's. */
  readonly type: 'connect' | 'subscribe' | 'watch' | 'stream'
  /** Of the query or the effect. Otherwise empty, like `input`. */
  readonly name: string
  readonly input: string
  readonly access?: CallAccess | undefined
}

/** `id` is unique for its router. */
export type AttachmentChange =
  | { readonly change: 'attach'; readonly id: number; readonly request: AttachmentRequest }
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
 * - `value`: a connection's ID, the result of a query, or the last event that a subscriber may read. A later one replaces it.
 * - `broadcast`: `{ name, data, from }`, and `chunks`: a `StreamUpdate`.
 * - `ended`: the `CallOutcome` that has ended the attachment, and `refused`: the one that has stopped its broadcast.
 */
export interface Push {
  readonly to: readonly number[]
  readonly type: 'value' | 'broadcast' | 'chunks' | 'refused' | 'ended'
  /** JSON text. */
  readonly data: string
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
export const attachmentId = (router: bigint, id: number): string =>
  `${router.toString(36)}-${id.toString(36)}`

/** Of one request or reply. */
export const MAX_CHANGES = 512
export const MAX_PUSHES = 1024
export const MAX_RECEIVERS = 16_384
/** Above the largest reply of a query, and the chunks of a stream. */
export const MAX_PUSH_BYTES = 1280 * 1024
