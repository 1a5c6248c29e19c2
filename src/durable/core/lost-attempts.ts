/**
 * Keeps a worker's trouble from being charged to healthy work.
 *
 * An attempt is *lost* when its worker's lease runs out. That uses up none of its effect's
 * attempts, because the fault may be the machine's, or that of other work in the same process. But
 * its own input may also be what has ended the worker. So the task becomes a *suspect*: its host
 * hands it out by itself, and its next worker runs it alone
 * (`src/durable/client/workers/isolation.ts`). A task that is lost three times in a row is given
 * up. That parks a workflow's run, which then repeats the task at long intervals.
 */

import type { Task } from './record.ts'
import type { LeasedTask } from './task-queues.ts'

export const MAX_LOST_WORKERS = 3

/** How a worker's attempt has ended without a result. */
export interface Interruption {
  readonly type: 'lost' | 'not-begun'
  readonly message: string
}

/**
 * Tells whether the lease of an attempt that had begun has run out. Until another worker takes the
 * task, a late report still counts.
 */
export const isLost = (task: Task, nowMs: number): task is LeasedTask =>
  task.worker !== undefined && !task.worker.isWaiting && (task.dueMs ?? Infinity) <= nowMs

/** Returns how many attempts in a row were lost with their workers, including the latest one. */
export const lostAttempts = (task: Task, nowMs: number): number =>
  (task.lost ?? 0) + (isLost(task, nowMs) ? 1 : 0)

export const lossOf = ({ worker }: Task): string =>
  `it was lost with ${worker ? `the worker ${worker.name}` : 'its thread or node'}`

/** Returns the task as if its worker had never taken the latest attempt. */
export function givenBack(task: LeasedTask, error: string, dueMs: number): Task {
  const attempts = task.attempts - 1
  const failed = { count: task.failed?.count ?? attempts, last: attempts }
  return { ...task, attempts, failed, error, dueMs, worker: undefined }
}
