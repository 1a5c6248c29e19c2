/**
 * Stores an actor's *tasks*: its effects and requests that have no result yet, and the handlers
 * that wait for a retry. `run-tasks.ts` runs them. A task that is given up becomes a *dead letter*,
 * which an operator can replay or discard.
 *
 * Each task is a row, so their number has no limit. A task with a due time also has an entry in a
 * *task index*, sorted by that time. The effects of each result handler have their own task index,
 * so that one API's backlog delays nothing else.
 *
 * Most actors run one small effect at a time, so the record has space for one *inline* task, which
 * saves four rows in each step.
 *
 * Invariants: a task is either inline or a row; a task that has a due time is counted in exactly
 * one task index; and a task always keeps its ID, because its outcome and its idempotency key refer
 * to that ID.
 */

import { assert } from '../../base/assert.ts'
import { backoffMs } from '../../base/backoff.ts'
import type { Bytes, KeyText } from '../../base/bytes.ts'
import { EMPTY } from '../../base/bytes.ts'
import { fitsInline } from './inline.ts'
import { backlogRow, deadLetterRow, taskIndexRow, taskRow } from './keys.ts'
import type { DurableLimits } from './limits.ts'
import {
  type ActorRecord,
  isBeforeDeletion,
  numberRecord,
  type Task,
  taskRecord,
} from './record.ts'
import type { AttemptResult, ResultError, RetryOptions } from './types.ts'

/** The rows of one actor. */
export interface TaskRows {
  readonly actor: KeyText
  get(key: KeyText): Bytes | undefined
  set(key: KeyText, value: Bytes | undefined): void
}

/**
 * Holds an actor's tasks. It is a transaction, or a handler's view of one, which also charges each
 * row to the handler's limits.
 */
export interface TaskStore {
  record: ActorRecord
  readonly rows: TaskRows
}

/** The name of the task index for all tasks other than effects. */
export const HANDLER_INDEX = ''

/**
 * The `wakeMs` of a task index whose first effect waits for a permit or a worker. Such an index is
 * in its region's backlog instead of the wake-up index.
 */
export const BLOCKED = Number.MAX_SAFE_INTEGER

const TASK_BYTES = 256

export const NEW_TASK = {
  input: '',
  data: '',
  peer: undefined,
  attempts: 0,
  error: '',
  failed: undefined,
} as const

/**
 * Returns the name of a task's index. It includes a chosen task queue, so that effects for
 * different workers do not wait for each other.
 */
export function taskIndexOf({
  type,
  handler,
  queue,
}: Pick<Task, 'type' | 'handler' | 'queue'>): string {
  if (type !== 'effect') return HANDLER_INDEX
  return queue === undefined ? handler : `${handler}@${queue}`
}

export function parseTaskIndexName(name: string): Pick<Task, 'handler' | 'queue'> {
  const [handler = '', queue] = name.split('@')
  return { handler, queue }
}

const bytesOf = ({ input, data, trace = '', key = '' }: Task): number =>
  TASK_BYTES + input.length + data.length + trace.length + key.length

export function readTask({ record, rows }: TaskStore, id: number): Task | undefined {
  if (record.inlineTask?.id === id) return record.inlineTask
  const value = rows.get(taskRow(rows.actor, id))
  return value && taskRecord.decode(value)
}

/**
 * Stores a task. With `mayInline`, a small task may be kept in the record, which saves writing its
 * rows.
 */
export function addTask(store: TaskStore, task: Task, mayInline = false): void {
  const { record, rows } = store
  const { id, dueMs } = task
  assert(id !== record.inlineTask?.id, 'a task is stored once')
  const name = taskIndexOf(task)
  const old = dueMs === undefined ? undefined : findTaskIndex(record, name)
  let { taskIndexes, inlineTask } = record
  if (mayInline && inlineTask === undefined && old === undefined && fitsInline(task))
    inlineTask = task
  else writeRows(rows, task, true)
  // The inline task must be alone in its index, so it moves to rows when another task joins it.
  if (old !== undefined && inlineTask?.id === old.firstId) {
    writeRows(rows, inlineTask, true)
    inlineTask = undefined
  }
  if (dueMs !== undefined) {
    const first = old && old.firstMs <= dueMs ? old : { firstMs: dueMs, firstId: id }
    const isBehindBlocked = first === old && old.wakeMs === BLOCKED
    const wakeMs = isBehindBlocked ? BLOCKED : Math.min(old?.wakeMs ?? dueMs, dueMs)
    const taskIndex = { ...first, name, count: (old?.count ?? 0) + 1, wakeMs }
    taskIndexes = [...taskIndexes.filter((each) => each !== old), taskIndex]
  }
  const lastSequence = Math.max(record.lastSequence, id)
  store.record = { ...record, ...countTask(record, task, 1), taskIndexes, inlineTask, lastSequence }
}

function writeRows(rows: TaskRows, task: Task, isPresent: boolean): void {
  const { id, dueMs } = task
  rows.set(taskRow(rows.actor, id), isPresent ? taskRecord.encode(task) : undefined)
  if (dueMs !== undefined)
    rows.set(taskIndexRow(rows.actor, taskIndexOf(task), dueMs, id), isPresent ? EMPTY : undefined)
}

export function removeTask(store: TaskStore, task: Task): void {
  const { record, rows } = store
  const { id, dueMs } = task
  let { taskIndexes, inlineTask } = record
  if (inlineTask?.id === id) inlineTask = undefined
  else writeRows(rows, task, false)
  if (dueMs !== undefined) {
    const name = taskIndexOf(task)
    taskIndexes = taskIndexes
      .map((each) => (each.name === name ? { ...each, count: each.count - 1 } : each))
      .map((each) => (each.firstId === id ? { ...each, firstId: 0 } : each))
      .filter(({ count }) => count > 0)
  }
  store.record = { ...record, ...countTask(record, task, -1), taskIndexes, inlineTask }
}

/**
 * Returns the record's counters after adding or removing a task. The tasks of a previous generation
 * are not counted.
 */
function countTask(record: ActorRecord, task: Task, sign: 1 | -1) {
  if (isBeforeDeletion(record, task.id)) return {}
  return { tasks: record.tasks + sign, taskBytes: record.taskBytes + sign * bytesOf(task) }
}

export function replaceTask(store: TaskStore, old: Task, task: Task): void {
  assert(task.id === old.id, 'a task keeps its ID')
  const wasInline = store.record.inlineTask?.id === old.id
  removeTask(store, old)
  addTask(store, task, wasInline)
}

export const findTaskIndex = ({ taskIndexes }: ActorRecord, name: string) =>
  taskIndexes.find((each) => each.name === name)

/**
 * An actor's entries in the backlog of the region that begins at `start`, with the number of
 * effects in each.
 */
export const backlogEntries = (start: KeyText, actor: KeyText, { taskIndexes }: ActorRecord) =>
  new Map(
    taskIndexes
      .filter(({ wakeMs }) => wakeMs === BLOCKED)
      .map(({ name, firstMs, count }) => [backlogRow(start, actor, name, firstMs), count]),
  )

/**
 * Encodes the number of effects in a backlog entry. Most entries stand for one effect, so 1 takes
 * no bytes.
 */
export const encodeBacklog = (count: number): Bytes =>
  count === 1 ? EMPTY : numberRecord.encode(count)

export const decodeBacklog = (value: Bytes): number =>
  value.length === 0 ? 1 : numberRecord.decode(value)

export function updateTaskIndex(
  store: TaskStore,
  name: string,
  change: Partial<ActorRecord['taskIndexes'][number]>,
): void {
  const taskIndexes = store.record.taskIndexes.map((each) =>
    each.name === name ? { ...each, ...change } : each,
  )
  store.record = { ...store.record, taskIndexes }
}

export function addDeadLetter(store: TaskStore, task: Task): void {
  const { record, rows } = store
  assert(!isBeforeDeletion(record, task.id), 'a deleted actor gains no dead letter')
  rows.set(deadLetterRow(rows.actor, task.id), taskRecord.encode({ ...task, dueMs: undefined }))
  store.record = {
    ...record,
    deadLetters: record.deadLetters + 1,
    taskBytes: record.taskBytes + bytesOf(task),
    lastSequence: Math.max(record.lastSequence, task.id),
  }
}

/** Removes a dead letter and returns it, or returns undefined if there is no such dead letter. */
export function takeDeadLetter(store: TaskStore, id: number): Task | undefined {
  const { record, rows } = store
  const row = deadLetterRow(rows.actor, id)
  const value = isBeforeDeletion(record, id) ? undefined : rows.get(row)
  if (value === undefined) return undefined
  const task = taskRecord.decode(value)
  rows.set(row, undefined)
  const taskBytes = record.taskBytes - bytesOf(task)
  store.record = { ...record, deadLetters: record.deadLetters - 1, taskBytes }
  return task
}

/**
 * Returns how many attempts before the one that was just reserved count towards the effect's limit.
 */
export const failedAttempts = ({ attempts, failed }: Task): number => failed?.count ?? attempts - 1

export const awaitsOutcome = (task: Task | undefined): task is Task =>
  task?.type === 'effect' || task?.type === 'request'

/** An *outcome* is the JSON text of `{ ok, value }` or `{ ok, error }`. */
export const failedOutcome = (error: ResultError): string => JSON.stringify({ ok: false, error })

const hasSucceeded = (outcome: string): boolean => outcome.startsWith('{"ok":true')

export const errorOf = (outcome: string): ResultError | undefined =>
  hasSucceeded(outcome) ? undefined : JSON.parse(outcome).error

/**
 * Encodes a result as an outcome. An unexpected exception is undetermined for an effect or a
 * deferred request, which may have done part of their work. The handler of any other request was
 * rolled back.
 */
export function outcomeOf(result: AttemptResult, of: 'effect' | 'request' | 'deferred'): string {
  if (result.type === 'returned') return `{"ok":true${member('value', result.reply)}}`
  if (result.type === 'invalid-output')
    return failedOutcome({ reason: result.type, message: result.message, isUndetermined: true })
  const { message, code, data = '', causes = '' } = result
  const isUndetermined = of !== 'request' && code === undefined
  const error = JSON.stringify({ reason: 'threw', message, code, isUndetermined })
  return `{"ok":false,"error":${error.slice(0, -1)}${member('data', data)}${member('causes', causes)}}}`
}

/** Returns a further member for the JSON text of an object, or nothing if `json` is empty. */
export const member = (name: string, json: string): string => json && `,"${name}":${json}`

/** The task that runs the result handler of an effect or a request. */
export function resultOf(task: Task, outcome: string, nowMs: number): Task {
  const retries = member('retries', task.attempts > 1 ? `${task.attempts - 1}` : '')
  const key = task.key && !hasSucceeded(outcome) ? member('key', JSON.stringify(task.key)) : ''
  const input = `{"id":${task.id}${member('data', task.data)}${retries}${key},${outcome.slice(1)}`
  const { id, handler, peer, trace, resumes } = task
  const times = { createdMs: nowMs, dueMs: nowMs }
  const result = { ...NEW_TASK, type: 'result', id, handler, input, peer, ...times, trace } as const
  return resumes === undefined ? result : { ...result, resumes }
}

/**
 * Returns the delay after `made` attempts, or undefined after the last attempt. `random` returns an
 * integer below its bound.
 */
export function retryDelayMs(
  { attempts, backoffMs: firstMs, maxBackoffMs }: Required<RetryOptions>,
  made: number,
  random: (bound: number) => number,
): number | undefined {
  if (made >= attempts) return undefined
  const delayMs = backoffMs(firstMs, maxBackoffMs, made - 1)
  return delayMs - random(Math.floor(delayMs / 2) + 1)
}

/** How an attempt has ended, as its runner or the host has found. */
export type AttemptEnd = AttemptResult | { readonly type: 'timeout'; readonly message: string }

export const timedOut = (timeoutMs: number): AttemptEnd => ({
  type: 'timeout',
  message: `no response within ${timeoutMs} ms; the effect may still have taken place`,
})

/**
 * A task that cannot proceed is tried again after as long as it has waited, up to this many times
 * `retryMs`.
 */
const MAX_WAIT_FACTOR = 30

export const waitUntilMs = (
  sinceMs: number,
  { nowMs, limits: { retryMs } }: { readonly nowMs: number; readonly limits: DurableLimits },
): number => nowMs + Math.min(MAX_WAIT_FACTOR * retryMs, Math.max(retryMs, nowMs - sinceMs))
