/** The wire forms of the actor service: sessions, and the results of calls and inspections. */

import type { ActorSnapshot, CallResult } from '../core/durable/types.ts'
import type { CallActorResponse, StoredActor } from '../rpc/proto/plasma/v1/actors.ts'

export const SESSION_ID_BYTES = 8
/** A session on the wire: a timestamp of 8 bytes, and a MAC of 16. */
export const SESSION_BYTES = 24

export const responseOf = (result: CallResult): CallActorResponse =>
  result.type === 'returned'
    ? { reply: result.reply, exception: undefined }
    : { reply: '', exception: result }

export const resultOf = ({ reply, exception }: CallActorResponse): CallResult =>
  exception === undefined ? { type: 'returned', reply } : { type: 'threw', ...exception }

export const storedActorOf = (snapshot: ActorSnapshot): StoredActor => ({
  page: '',
  ...snapshot,
  outbox: snapshot.outbox.map(({ to, handler }) => ({ ...to, handler })),
})

export const snapshotOf = (stored: StoredActor): ActorSnapshot => ({
  ...stored,
  outbox: stored.outbox.map(({ kind, key, handler }) => ({ to: { kind, key }, handler })),
})
