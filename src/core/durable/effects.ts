/** Begins the attempts of effects. A commit leases each attempt, which starts once that commit has succeeded. */

import { VERSION_0_5 } from '../../base/versions.ts'
import type { ActorHost } from './host.ts'
import { lostAttempts } from './lost-attempts.ts'
import type { Task } from './record.ts'
import { mayHaveSaved } from './saved.ts'
import type { LeasedTask } from './task-queues.ts'
import {
  BLOCKED,
  findTaskIndex,
  readTask,
  replaceTask,
  taskIndexOf,
  updateTaskIndex,
} from './tasks.ts'
import type { ActorTransaction } from './transaction.ts'
import type { ActorId } from './types.ts'

/** Leases end at multiples of this part of their duration, so that one commit finds many that have ended. */
const LEASE_STEPS = 10

type LeaseClock = Pick<ActorHost, 'nowMs' | 'limits' | 'hasClusterVersion'>

/** The task with its next attempt. If the process is lost, the end of the lease starts another. */
export function leased(task: Task, host: LeaseClock): Task {
  const { nowMs, limits } = host
  const { attempts } = task
  const endMs = nowMs + limits.leaseMs
  const dueMs = endMs - (endMs % Math.ceil(limits.leaseMs / LEASE_STEPS))
  const failed = task.failed ?? { count: attempts, last: attempts }
  const lost = lostAttempts(task, nowMs)
  const suspicion = lost > 0 && host.hasClusterVersion(VERSION_0_5) && { lost }
  const next = { ...task, attempts: attempts + 1, dueMs, failed, ...suspicion }
  return task.worker ? { ...next, worker: undefined } : next
}

/**
 * Extends a worker's lease. A living worker renews at its timeout, and only that renewal times the attempt out. The lease
 * lasts a little longer, so that the silence of a dead worker is not mistaken for a timeout, which would use up an attempt.
 */
export function renewed(task: LeasedTask, { nowMs, limits }: LeaseClock): LeasedTask {
  const graceMs = Math.ceil(limits.leaseMs / 2)
  const dueMs = Math.min(nowMs + limits.leaseMs, task.worker.deadlineMs + graceMs)
  return { ...task, dueMs, worker: { ...task.worker, renewedMs: nowMs } }
}

/** Stops the wake-ups of a queue. The host resumes the queue when a place is free. */
export const block = (tx: ActorTransaction, name: string): void =>
  updateTaskIndex(tx, name, { wakeMs: BLOCKED })

/** Reserves the first attempts of the effects that a handler has just created. One that cannot start now becomes due. */
export function startEffects(
  tx: ActorTransaction,
  { kind, key }: ActorId,
  ids: readonly number[],
): void {
  const { host, nowMs } = tx
  for (const id of ids) {
    const task = readTask(tx, id)
    // The same handler may have cancelled the effect.
    if (task?.type !== 'effect') continue
    const isFirst = (findTaskIndex(tx.record, taskIndexOf(task))?.firstMs ?? Infinity) > nowMs
    const reservation =
      isFirst && !mayHaveSaved(tx.record, task)
        ? host.attempts.reserve(tx, { kind, key }, task)
        : undefined
    replaceTask(
      tx,
      task,
      reservation?.type === 'reserved' ? reservation.task : { ...task, dueMs: nowMs },
    )
    if (reservation?.type === 'blocked') block(tx, taskIndexOf(task))
  }
}
