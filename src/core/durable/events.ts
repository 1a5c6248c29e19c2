/**
 * The numbers of an actor's events. They are consecutive, except that they jump after a restore or a forced recovery.
 * The lost events had numbers too, and a subscriber that has one of those must not continue in another history.
 */

import type { Bytes, KeyText } from '../../base/bytes.ts'
import { eventRow } from './keys.ts'
import type { DurableLimits } from './limits.ts'
import { SEQUENCES_PER_MS } from './outbox.ts'
import { type ActorRecord, eventRecord } from './record.ts'
import type { ActorOutcome, ActorProblem, SubscribeRequest } from './types.ts'

/** No event has this name. Its row follows the last event before a jump, and has the position after the jump. */
const JUMP = ''

/** Every lost event has a number up to this one. `recoveredMs` is that of the region. */
const floorOf = (recoveredMs = 0): number => recoveredMs * SEQUENCES_PER_MS

/** The number of the last event, once `count` more are emitted. */
export const lastEventAfter = (
  { lastEvent }: ActorRecord,
  count: number,
  recoveredMs: number | undefined,
): number => (count === 0 ? lastEvent : Math.max(lastEvent, floorOf(recoveredMs)) + count)

interface EventEnvironment {
  readonly limits: DurableLimits
  readonly recoveredMs?: number | undefined
  readonly rows: { readonly actor: KeyText }
  write(row: KeyText, value: Bytes | undefined): void
}

/** Writes a handler's events, and deletes those that are no longer kept. Returns the number of the last one. */
export function writeEvents(
  record: ActorRecord,
  events: readonly Bytes[],
  environment: EventEnvironment,
): number {
  if (events.length === 0) return record.lastEvent
  const { actor } = environment.rows
  const floor = floorOf(environment.recoveredMs)
  let lastEvent = Math.max(record.lastEvent, floor)
  if (lastEvent > record.lastEvent) {
    const jump = eventRecord.encode({ name: JUMP, data: `${lastEvent}` })
    environment.write(eventRow(actor, record.lastEvent + 1), jump)
  }
  for (const event of events) {
    const oldest = ++lastEvent - environment.limits.keptEvents
    environment.write(eventRow(actor, lastEvent), event)
    // Those before a jump only expire.
    if (oldest > floor) environment.write(eventRow(actor, oldest), undefined)
  }
  return lastEvent
}

/** The position at which a subscriber continues, if this row marks a jump instead of an event. */
export const jumpOf = (row: { readonly name: string; readonly data: string }) =>
  row.name === JUMP ? Number(row.data) : undefined

export const fellBehind = (reason: string): { ok: false; problem: ActorProblem } => ({
  ok: false,
  problem: {
    code: 'fell-behind',
    text: `${reason}; query the actor's state again, and subscribe after the lastEvent of that`,
  },
})

/** Where a subscription begins. It gets no event from before the actor's last deletion. */
export function firstPosition(
  { lastEvent, formerLife }: ActorRecord,
  { after = lastEvent, isResumed }: Pick<SubscribeRequest, 'after' | 'isResumed'>,
): ActorOutcome<number> {
  const first = formerLife?.lastEvent ?? 0
  if (first === 0 || after >= first) return { ok: true, value: after }
  if (after === 0 && !isResumed) return { ok: true, value: first }
  return fellBehind(`the actor was deleted, and its events up to ${first} with it`)
}
