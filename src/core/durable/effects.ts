/** Begins the attempts of effects. A commit leases each attempt, which starts once that commit has succeeded. */

import { VERSION_0_5 } from '../../base/versions.ts'
import type { DurableLimits } from './limits.ts'
import { lostAttempts } from './lost-attempts.ts'
import type { LeasedTask } from './queues.ts'
import type { ActorRecord, Task } from './record.ts'
import { mayHaveSaved, type SavedValues } from './saved.ts'
import {
  BLOCKED,
  findQueue,
  queueOf,
  readTask,
  replaceTask,
  setQueue,
  type TaskRows,
} from './tasks.ts'
import type { ActorId } from './types.ts'

/** Leases end at multiples of this part of their duration, so that one commit finds many that have ended. */
const LEASE_STEPS = 10

export interface EffectEnvironment {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  readonly limits: DurableLimits
  readonly rows: TaskRows
  /** Whether the formats of this cluster version may be written. */
  hasClusterVersion(version: number): boolean
  /**
   * Reserves the next attempt of an effect, which starts after the commit. `blocked`: it cannot start now.
   * `running`: this thread still has the last one. `exhausted`: too many attempts were lost.
   */
  claim(
    actor: ActorId,
    task: Task,
    saved?: SavedValues,
  ): 'claimed' | 'blocked' | 'running' | 'exhausted' | MissingEffect
}

/** A worker that has asked for attempts of an effect. */
export interface Taker {
  readonly name: string
  readonly queue: string
  readonly timeoutMs: number
}

export interface MissingEffect {
  /** Why the code cannot run it. */
  readonly missing: string
  /** Its result handler should learn of that, instead of a dead letter being made. */
  readonly isFailure?: boolean
}

/** The task with its next attempt. If the process is lost, the end of the lease starts another. */
export function leased(task: Task, environment: EffectEnvironment, taker?: Taker): Task {
  const { nowMs, limits } = environment
  const { attempts } = task
  const endMs = nowMs + limits.leaseMs
  const dueMs = endMs - (endMs % Math.ceil(limits.leaseMs / LEASE_STEPS))
  const failed = task.failed ?? { count: attempts, last: attempts }
  const lost = lostAttempts(task, nowMs)
  const suspicion = lost > 0 && environment.hasClusterVersion(VERSION_0_5) && { lost }
  const next = { ...task, attempts: attempts + 1, dueMs, failed, ...suspicion }
  if (taker === undefined) return task.worker ? { ...next, worker: undefined } : next
  const { name, queue, timeoutMs } = taker
  const times = { startedMs: nowMs, deadlineMs: nowMs + timeoutMs, renewedMs: nowMs }
  return renewed({ ...next, worker: { name, queue, ...times, isWaiting: undefined } }, environment)
}

/**
 * Extends a worker's lease. A living worker renews at its timeout, and only that renewal times the attempt out. The lease
 * lasts a little longer, so that the silence of a dead worker is not mistaken for a timeout, which would use up an attempt.
 */
export function renewed(task: LeasedTask, { nowMs, limits }: EffectEnvironment): LeasedTask {
  const graceMs = Math.ceil(limits.leaseMs / 2)
  const dueMs = Math.min(nowMs + limits.leaseMs, task.worker.deadlineMs + graceMs)
  return { ...task, dueMs, worker: { ...task.worker, renewedMs: nowMs } }
}

/** Stops the wake-ups of a queue. The host resumes the queue when a place is free. */
export const block = (record: ActorRecord, queue: string): ActorRecord =>
  setQueue(record, queue, { wakeMs: BLOCKED })

/** Claims the effects that a handler has just created, or else queues them. */
export function startEffects(
  before: ActorRecord,
  { kind, key }: ActorId,
  ids: readonly number[],
  environment: EffectEnvironment,
): ActorRecord {
  const { rows, nowMs } = environment
  let record = before
  for (const id of ids) {
    const task = readTask(record, rows, id)
    // The handler has also cancelled it.
    if (task?.type !== 'effect') continue
    const isFirst = (findQueue(record, queueOf(task))?.firstMs ?? Infinity) > nowMs
    const attempt = leased(task, environment)
    const claim =
      isFirst && !mayHaveSaved(record, task) && environment.claim({ kind, key }, attempt)
    record = replaceTask(
      record,
      rows,
      task,
      claim === 'claimed' ? attempt : { ...task, dueMs: nowMs },
    )
    if (claim === 'blocked') record = block(record, queueOf(task))
  }
  return record
}
