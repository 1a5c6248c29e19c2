/** Adds the tasks that the runtime leaves for itself. */

import { nextSequence } from './outbox.ts'
import type { ActorRecord, Task } from './record.ts'
import { addTask, NEW_TASK, type TaskRows } from './tasks.ts'

export interface TaskPlace {
  readonly nowMs: number
  readonly rows: TaskRows
}

/** It is due now. */
export function addOwnTask(
  record: ActorRecord,
  task: Partial<Task> & { handler: string },
  { rows, nowMs }: TaskPlace,
): ActorRecord {
  const times = { createdMs: nowMs, dueMs: nowMs }
  const id = nextSequence(record, nowMs)
  return addTask(record, rows, { ...NEW_TASK, type: 'message', id, ...times, ...task })
}
