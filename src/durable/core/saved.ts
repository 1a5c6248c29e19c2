/**
 * Stores the values that an attempt of an effect saves, so that later attempts can resume from
 * them. They are rows of a hidden collection (`own-collections.ts`), keyed by task and name. Once
 * the effect has its result, a separate task deletes them, so that the deletions count towards no
 * handler's limits.
 *
 * A result handler can keep the values instead, so that a later effect *resumes* from them. A
 * workflow does that for a step that an operator may retry. The later effect then reads and writes
 * the rows of the earlier one.
 *
 * A save must check the limits on all values of its effect. Reading them all for each save would
 * take quadratic time, so the actor's record keeps their total size in `savedSizes`. An entry there
 * is always exact, but it may be missing.
 */

import { decodeRowKey, encodeRowKey, prefixRange } from './collection-keys.ts'
import { MAX_COLLECTIONS, MAX_SAVED_SIZE_ENTRIES, MAX_SAVED_VALUES } from './limits.ts'
import { OwnCollection } from './own-collections.ts'
import type { TimedTaskStore } from './own-tasks.ts'
import { addOwnTask } from './own-tasks.ts'
import { type ActorRecord, isBeforeDeletion, rowRecord, type Task } from './record.ts'
import {
  checkSavedName,
  checkSavedSize,
  NOTHING_SAVED,
  type SavedSize,
  sizeAfterSave,
  sizeOfSaved,
} from './saved-limits.ts'
import { readTask, removeTask } from './tasks.ts'
import type { ActorRows, ActorTransaction } from './transaction.ts'
import type { SavedValues } from './types.ts'

/** The task that deletes an effect's saved values. Its input is the effect's ID. */
export const FORGET = '$forget'

/** Each row is `{ attempt, number, value }`. An effect that resumes another adds its `task`. */
export const savedRows = new OwnCollection('$saved')

export interface SavedValue {
  readonly name: string
  readonly json: string
  /** Orders the saves of one attempt. */
  readonly number: number
}

/** Returns the ID under which a task's saved values are stored. */
export const savedIdOf = ({ id, resumes }: Task): number => resumes ?? id

const ROW = /^\{(?:"task":(\d+),)?"attempt":(\d+),"number":(\d+)(?:,"value":(.*))?\}$/s

function decodeRow(row: string) {
  const [, task, attempt, number, json = ''] = ROW.exec(row) ?? []
  return { json, task: task && Number(task), attempt: Number(attempt), number: Number(number) }
}

function encodeRow({ id, attempts, resumes }: Task, { number, json }: SavedValue): string {
  const task = resumes === undefined ? '' : `"task":${id},`
  return `{${task}"attempt":${attempts},"number":${number}${json && `,"value":${json}`}}`
}

function readValues(record: ActorRecord, rows: ActorRows, task: number): SavedValues {
  const found = new Map<string, string>()
  if (savedRows.count(record) === 0) return found
  const { from: start } = savedRows.range(rows.actor, record)
  const { from, to } = prefixRange([task])
  const range = { from: start + from, to: start + to, limit: MAX_SAVED_VALUES, reverse: false }
  rows.scan(range, (row, value) => {
    const [, name = ''] = decodeRowKey(row.slice(start.length)) as string[]
    found.set(name, decodeRow(rowRecord.decode(value).json).json)
  })
  return found
}

/**
 * Returns the size of an effect's saved values. It reads the values only if the record does not
 * have their size.
 */
const readSize = ({ record, rows }: ActorTransaction, task: number): SavedSize =>
  record.savedSizes?.find((each) => each.task === task) ??
  sizeOfSaved(readValues(record, rows, task))

/**
 * Sets an effect's entry in the record's `savedSizes`, or removes the entry if `size` is undefined.
 */
function storeSize(tx: ActorTransaction, task: number, size: SavedSize | undefined): void {
  const sizes = (tx.record.savedSizes ?? []).filter((each) => each.task !== task)
  if (size) sizes.push({ task, ...size })
  tx.update({ savedSizes: sizes.length > 0 ? sizes.slice(-MAX_SAVED_SIZE_ENTRIES) : undefined })
}

/** Tells whether a task may have saved values, which must be read before its next attempt. */
export const mayHaveSaved = (record: ActorRecord, task: Task): boolean =>
  (task.attempts > 0 || task.resumes !== undefined) && savedRows.count(record) > 0

export const readSaved = ({ record, rows }: ActorTransaction, task: Task): SavedValues =>
  mayHaveSaved(record, task) ? readValues(record, rows, savedIdOf(task)) : NOTHING_SAVED

/**
 * Stores a value for the task's present attempt. Returns an error message if the value cannot be
 * saved.
 */
export function addSaved(tx: ActorTransaction, task: Task, value: SavedValue): string | undefined {
  const { name, json, number } = value
  const { record: before, rows } = tx
  // A deleted actor keeps no data.
  if (isBeforeDeletion(before, task.id)) return undefined
  const nameError = checkSavedName(name)
  if (nameError !== undefined) return nameError
  const savedId = savedIdOf(task)
  const sizeBefore = readSize(tx, savedId)
  const key = encodeRowKey([savedId, name])
  const oldRow = savedRows.get(before, rows, key)
  const old = oldRow === undefined ? undefined : decodeRow(oldRow)
  const isSameAttempt = old?.attempt === task.attempts && (old.task ?? savedId) === task.id
  if (isSameAttempt && old.number > number) return undefined
  const size = sizeAfterSave(sizeBefore, name, json, old?.json)
  const error = checkSavedSize(size)
  if (error !== undefined) return error
  if (!savedRows.hasSpaceIn(before))
    return `saved values need a collection, and the actor has ${MAX_COLLECTIONS} already`
  const row = encodeRow(task, value)
  tx.record = savedRows.add(old ? savedRows.remove(before, rows, key) : before, rows, key, row)
  storeSize(tx, savedId, size)
  return undefined
}

/** Leaves a task that deletes the saved values of an effect which will have no more attempts. */
export function forgetLater(store: TimedTaskStore, effect: number): void {
  if (savedRows.count(store.record) > 0) addOwnTask(store, { handler: FORGET, input: `${effect}` })
}

/**
 * Runs a `FORGET` task. It deletes nothing if the actor has started the same effect again
 * meanwhile.
 */
export function forget(tx: ActorTransaction, task: Task): void {
  const { record } = tx
  const effect = Number(task.input)
  const { isRepeated, found } = tx.readTogether((rows) => ({
    isRepeated: readTask({ record, rows }, effect) !== undefined,
    found: readValues(record, rows, effect),
  }))
  removeTask(tx, task)
  storeSize(tx, effect, undefined)
  for (const name of isRepeated ? [] : found.keys())
    tx.record = savedRows.remove(tx.record, tx.rows, encodeRowKey([effect, name]))
}
