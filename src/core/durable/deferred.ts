/**
 * The requests whose replies an actor has deferred. They are rows of a hidden collection, so after a deletion the
 * sweep finds them, and fails each.
 */

import type { Bytes, KeyText } from '../../base/bytes.ts'
import { newSend } from './outbox.ts'
import { rowRecord, type Send } from './record.ts'
import { failedOutcome } from './tasks.ts'
import type { ActorId } from './types.ts'

/** The name of that collection. */
export const DEFERRED = '$deferred'

/** An actor that waits for a deferred reply. It is JSON, so you can store it. */
export interface Requester extends ActorId {
  /** What `request` has returned to that actor. */
  readonly id: number
  /** Unique among the requests to this actor. */
  readonly number: number
}

/** No definition has it, so no row of a user does. */
const VERSION = 0

const DELETED = failedOutcome({
  reason: 'threw',
  code: 'deleted',
  message: 'the actor was deleted before it replied',
  isUndetermined: true,
})

/** A sweep no longer knows the names of collections, so the key repeats it. */
export const deferredKey = ({ number }: Requester): string => `${DEFERRED} ${number}`

export const deferredValue = (requester: Requester): Bytes =>
  rowRecord.encode({ version: VERSION, json: JSON.stringify(requester) })

/** The reply that is owed when a sweep deletes this row, if any. */
export function lastReply(actor: KeyText, row: KeyText, value: Bytes): Send[] {
  const stored = row.includes(DEFERRED, actor.length) ? rowRecord.decode(value) : undefined
  if (stored?.version !== VERSION) return []
  const { kind, key, id } = JSON.parse(stored.json) as Requester
  return [newSend({ kind, key }, '', DELETED, id)]
}
