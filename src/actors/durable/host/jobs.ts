/** What a host does with a delivery or a wake-up, once the actor is loaded. The simulator's model delivers so too. */

import { applyMessages, applyTimers } from '../../../core/durable/apply.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import type { Floors } from '../../../core/durable/floors.ts'
import { actorOfRow, cursorRow, overflowRow } from '../../../core/durable/keys.ts'
import type { Delivery } from '../../../core/durable/outbox.ts'
import { acknowledge } from '../../../core/durable/outbox.ts'
import { numberRecord, overflowRecord } from '../../../core/durable/record.ts'
import type { Environment } from '../../../core/durable/run.ts'
import { applyQueue } from '../../../core/durable/run-tasks.ts'
import { expireSessions } from '../../../core/durable/session-rows.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { ActiveActor } from './active-actor.ts'

/** Returns the sequence number of the sender's last applied message, or undefined if rows were missed. */
export function runDelivery(
  environment: Environment & { readonly floors: Floors },
  batch: Batch,
  actor: ActiveActor,
  delivery: Delivery,
): number | undefined {
  const { record, rows } = actor
  const row = cursorRow(actor.row, delivery.from)
  const stored = rows.get(row)
  if (rows.hasMissed) return undefined
  const cursor = Math.max(stored ? numberRecord.decode(stored) : 0, environment.floors.lastMessage)
  const after = applyMessages(record, cursor, delivery, environment)
  batch.setRecord(actor, after.record)
  if (after.cursor !== cursor) rows.set(row, numberRecord.encode(after.cursor))
  if (after.overflow !== undefined) {
    rows.set(overflowRow(actor.row, record.overflowTo), overflowRecord.encode(after.overflow))
  }
  rows.commit(batch.write)
  return after.cursor
}

/** Removes the messages that a receiver has applied from their sender. */
export function runAcknowledgement(
  batch: Batch,
  sender: ActiveActor,
  receiver: ActorId,
  applied: number,
): void {
  batch.setRecord(sender, acknowledge(sender.record, receiver, applied, sender.ownRows))
  sender.usedRows?.commit(batch.write)
}

/** Runs the timers and tasks that are due. `dueMs` is that of the actor's entry in the wake-up index. */
export function runWakeUp(
  environment: Environment,
  batch: Batch,
  actor: ActiveActor,
  dueMs: number,
): void {
  const before = actor.record
  const id = actorOfRow(actor.row)
  const after = applyTimers(before, id, environment)
  batch.setRecord(actor, after)
  const due = after.queues.filter(({ wakeMs }) => wakeMs <= environment.nowMs)
  for (const { name } of due.sort((a, b) => a.wakeMs - b.wakeMs)) {
    if (!batch.hasSpaceFor(actor)) break
    batch.setRecord(actor, applyQueue(actor.record, id, name, environment))
  }
  if (batch.hasSpaceFor(actor)) batch.setRecord(actor, expireSessions(actor.record, environment))
  if (!actor.usedRows?.hasMissed) batch.wake(actor, dueMs, after === before)
}
