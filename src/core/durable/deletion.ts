/**
 * The deletion of an actor. Its key can be used again at once, while the effects and messages of its *former life*
 * still take place. Their numbers tell them from those of the new life, so that they never run a handler.
 */

import type { KeyText } from '../../base/bytes.ts'
import { dropCollections } from './collections.ts'
import { deadLetterRow } from './keys.ts'
import { type ActorRecord, DELETED } from './record.ts'
import type { RowEnvironment } from './row-environment.ts'
import { abandonRequests } from './withdrawals.ts'

/** A request that every actor answers without its code: whether the life that made a task still lasts. */
export const PROBE = '$probe'

/** Keeps the sessions and the outbox, so that calls and messages are still applied once. */
export const deleteState = (actor: KeyText, record: ActorRecord, evictMs: number): ActorRecord => ({
  ...record,
  ...dropCollections(actor, record),
  ...DELETED,
  evictMs,
})

/** Leaves all tasks, dead letters, messages and events so far to the former life. A sweep deletes the dead letters. */
export function endLife(
  before: ActorRecord,
  host: Pick<RowEnvironment, 'rows' | 'nowMs' | 'keepRows'>,
): ActorRecord {
  const record = abandonRequests(before, host)
  if (record !== before) host.keepRows()
  const { overflowTo, lastEvent, formerLife } = record
  // A job tells the lives of an actor apart by this number, so it grows even if this life has sent nothing.
  const lastSequence = Math.max(record.lastSequence, (formerLife?.lastSequence ?? -1) + 1)
  return {
    ...record,
    lastSequence,
    formerLife: { lastSequence, overflowTo, lastEvent },
    sweepFrom: record.deadLetters > 0 ? deadLetterRow(host.rows.actor, 0) : record.sweepFrom,
    tasks: 0,
    deadLetters: 0,
    taskBytes: 0,
  }
}
