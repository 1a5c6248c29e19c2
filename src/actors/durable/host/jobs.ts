/** What a host does with a delivery or a wake-up, once the actor is loaded. The simulator's model delivers so too. */

import { applyMessages, applyTimers } from '../../../core/durable/apply.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import { actorOfRow, cursorRow, overflowRow } from '../../../core/durable/keys.ts'
import type { Delivery } from '../../../core/durable/outbox.ts'
import { acknowledge } from '../../../core/durable/outbox.ts'
import { type ActorRecord, numberRecord, overflowRecord } from '../../../core/durable/record.ts'
import type { Environment } from '../../../core/durable/run.ts'
import { applyQueue } from '../../../core/durable/run-tasks.ts'
import { expireSessions } from '../../../core/durable/session-rows.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { ActiveActor } from './active-actor.ts'

/** Returns the sequence number of the sender's last applied message, or undefined if rows were missed. */
export function runDelivery(
  environment: Environment,
  batch: Batch,
  actor: ActiveActor,
  delivery: Delivery,
): number | undefined {
  const { record, rows } = actor
  const row = cursorRow(actor.row, delivery.from)
  const stored = rows.get(row)
  if (rows.hasMissed) return undefined
  const cursor = stored === undefined ? 0 : numberRecord.decode(stored)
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
  const after = applyTimers(before, actorOfRow(actor.row), environment)
  batch.setRecord(actor, after)
  const due = after.queues.filter(({ wakeMs }) => wakeMs <= environment.nowMs)
  runQueues(environment, batch, actor, due)
  if (batch.hasSpaceFor(actor)) batch.setRecord(actor, expireSessions(actor.record, environment))
  if (!actor.usedRows?.hasMissed) batch.wake(actor, dueMs, after === before)
}

/** Lets the effects that found no place try again, before the actor's wake-up. */
export function runBlocked(environment: Environment, batch: Batch, actor: ActiveActor): void {
  const { nowMs } = environment
  const blocked = actor.record.queues.filter(
    ({ firstMs, wakeMs }) => firstMs <= nowMs && nowMs < wakeMs,
  )
  runQueues(environment, batch, actor, blocked)
}

function runQueues(
  environment: Environment,
  batch: Batch,
  actor: ActiveActor,
  queues: ActorRecord['queues'],
): void {
  const id = actorOfRow(actor.row)
  for (const { name } of queues.toSorted((a, b) => a.wakeMs - b.wakeMs)) {
    if (!batch.hasSpaceFor(actor)) break
    batch.setRecord(actor, applyQueue(actor.record, id, name, environment))
  }
}
