/**
 * The deletion of an actor. Its key can be used again at once, while the effects and messages of its *former life*
 * still take place. Their numbers tell them from those of the new life, so that they never run a handler.
 */

import { dropCollections } from './collections.ts'
import { deadLetterRow } from './keys.ts'
import { DELETED } from './record.ts'
import type { ActorTransaction } from './transaction.ts'
import { abandonRequests } from './withdrawals.ts'

/** A request that every actor answers without its code: whether the life that made a task still lasts. */
export const PROBE = '$probe'

/** Returns when a deleted actor may forget its sessions, if it gets no further call. */
export const nextEvictMs = ({ nowMs, host }: ActorTransaction): number =>
  nowMs + host.limits.resultsMs

/** Deletes the state, the timers and the collections. The sessions and the outbox stay, so that calls and messages are still applied once. */
export function deleteState(tx: ActorTransaction): void {
  tx.update({ ...dropCollections(tx.rows.actor, tx.record), ...DELETED, evictMs: nextEvictMs(tx) })
}

/** Leaves all tasks, dead letters, messages and events so far to the former life. A sweep deletes the dead letters. */
export function endGeneration(tx: ActorTransaction): void {
  abandonRequests(tx)
  const { record } = tx
  const { overflowTo, lastEvent, previousGeneration } = record
  // A job tells the lives of an actor apart by this number, so it grows even if this life has sent nothing.
  const lastSequence = Math.max(record.lastSequence, (previousGeneration?.lastSequence ?? -1) + 1)
  tx.update({
    lastSequence,
    previousGeneration: { lastSequence, overflowTo, lastEvent },
    sweepFrom: record.deadLetters > 0 ? deadLetterRow(tx.rows.actor, 0) : record.sweepFrom,
    tasks: 0,
    deadLetters: 0,
    taskBytes: 0,
  })
}
