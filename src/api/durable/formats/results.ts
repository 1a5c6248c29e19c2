/** Converts the results of calls and inspections between their core and protobuf forms. */

import type { ActorSnapshot, CallResult } from '../../../core/durable/types.ts'
import type { CallActorResponse, StoredActor } from '../../../rpc/proto/plasma/v1/actors.ts'

export const responseOf = (result: CallResult): CallActorResponse =>
  result.type === 'returned'
    ? { reply: result.reply, exception: undefined }
    : { reply: '', exception: result }

export const resultOf = ({ reply, exception }: CallActorResponse): CallResult =>
  exception === undefined ? { type: 'returned', reply } : { type: 'threw', ...exception }

export const storedActorOf = (snapshot: ActorSnapshot): StoredActor => ({
  ...snapshot,
  outbox: snapshot.outbox.map(({ to, handler }) => ({ ...to, handler })),
})

export const snapshotOf = (stored: StoredActor): ActorSnapshot => ({
  ...stored,
  outbox: stored.outbox.map(({ kind, key, handler }) => ({ to: { kind, key }, handler })),
})
