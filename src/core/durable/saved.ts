/**
 * The values that attempts of effects have saved for the next ones. They are rows of a collection, by task and name. Once
 * the effect has its result, a task deletes them, so that they count towards no handler's limits.
 */

import { decodeRowKey, encodeRowKey, prefixRange } from './collection-keys.ts'
import {
  checkSize,
  MAX_COLLECTIONS,
  MAX_SAVED_BYTES,
  MAX_SAVED_NAME_BYTES,
  MAX_SAVED_VALUES,
  utf8Length,
} from './limits.ts'
import { OwnCollection } from './own-collections.ts'
import { addOwnTask, type TaskPlace } from './own-tasks.ts'
import { type ActorRecord, isFormer, rowRecord, type Task } from './record.ts'
import type { RowEnvironment } from './row-environment.ts'
import { readTask, removeTask } from './tasks.ts'

/** The task that deletes the values of the effect in its input. */
export const FORGET = '$forget'

/** Each row is `{ attempt, number, value }`. */
export const savedRows = new OwnCollection('$saved')

/** JSON text by name. */
export type SavedValues = ReadonlyMap<string, string>

export const NOTHING_SAVED: SavedValues = new Map()

export interface SavedValue {
  readonly name: string
  readonly json: string
  /** Orders the saves of one attempt. */
  readonly number: number
}

const ROW = /^\{"attempt":(\d+),"number":(\d+)(?:,"value":(.*))?\}$/s

type Rows = RowEnvironment['rows']

/** Returns an error message if the value cannot be saved beside those. */
export function checkSaved(saved: SavedValues, name: unknown, json: string): string | undefined {
  if (typeof name !== 'string' || !/^[^\0]+$/.test(name) || !name.isWellFormed())
    return 'the name of a saved value must be a non-empty string of valid Unicode'
  let bytes = utf8Length(name) + utf8Length(json)
  for (const [other, text] of saved)
    if (other !== name) bytes += utf8Length(other) + utf8Length(text)
  if (bytes > MAX_SAVED_BYTES)
    return `the saved values would have ${bytes} bytes, and the limit is ${MAX_SAVED_BYTES}; store them elsewhere, and save a reference`
  if (saved.size >= MAX_SAVED_VALUES && !saved.has(name))
    return `an effect can save ${MAX_SAVED_VALUES} values; save a position under one name instead`
  return checkSize('the name of a saved value', name, MAX_SAVED_NAME_BYTES)
}

function readRows(record: ActorRecord, rows: Rows, task: number) {
  const found = new Map<string, SavedValue & { readonly attempt: number }>()
  if (savedRows.count(record) === 0) return found
  const { from: start } = savedRows.range(rows.actor, record)
  const { from, to } = prefixRange([task])
  const range = { from: start + from, to: start + to, limit: MAX_SAVED_VALUES, reverse: false }
  rows.scan(range, (row, value) => {
    const [, name = ''] = decodeRowKey(row.slice(start.length)) as string[]
    const [, attempt, number, json = ''] = ROW.exec(rowRecord.decode(value).json) ?? []
    found.set(name, { name, json, attempt: Number(attempt), number: Number(number) })
  })
  return found
}

const valuesOf = (found: ReturnType<typeof readRows>): SavedValues =>
  new Map(Array.from(found.values(), ({ name, json }) => [name, json]))

/** Whether its next attempt must read rows first. */
export const mayHaveSaved = (record: ActorRecord, task: Task): boolean =>
  task.attempts > 0 && savedRows.count(record) > 0

export const readSaved = (record: ActorRecord, rows: Rows, task: Task): SavedValues =>
  mayHaveSaved(record, task) ? valuesOf(readRows(record, rows, task.id)) : NOTHING_SAVED

/** For the task's present attempt. Returns an error message instead, or undefined if rows were missed. */
export function addSaved(
  before: ActorRecord,
  task: Task,
  { name, json, number }: SavedValue,
  environment: RowEnvironment,
): ActorRecord | string | undefined {
  const { rows } = environment
  // A deleted actor keeps no data.
  if (isFormer(before, task.id)) return before
  const found = readRows(before, rows, task.id)
  if (rows.hasMissed) return undefined
  const old = found.get(name)
  if (old?.attempt === task.attempts && old.number > number) return before
  const error = checkSaved(valuesOf(found), name, json)
  if (error !== undefined) return error
  if (!savedRows.hasSpaceIn(before))
    return `saved values need a collection, and the actor has ${MAX_COLLECTIONS} already`
  const key = encodeRowKey([task.id, name])
  const row = `{"attempt":${task.attempts},"number":${number}${json && `,"value":${json}`}}`
  const record = savedRows.add(old ? savedRows.remove(before, rows, key) : before, rows, key, row)
  environment.keepRows()
  return record
}

/** Call it for an effect that will have no more attempts. */
export const forgetLater = (record: ActorRecord, effect: number, place: TaskPlace): ActorRecord =>
  savedRows.count(record) === 0
    ? record
    : addOwnTask(record, { handler: FORGET, input: `${effect}` }, place)

/** Runs such a task. Returns undefined if rows were missed. */
export function forget(before: ActorRecord, task: Task, { rows }: RowEnvironment) {
  const effect = Number(task.input)
  const isRepeated = readTask(before, rows, effect) !== undefined
  const found = readRows(before, rows, effect)
  if (rows.hasMissed) return undefined
  let record = removeTask(before, rows, task)
  for (const name of isRepeated ? [] : found.keys())
    record = savedRows.remove(record, rows, encodeRowKey([effect, name]))
  return record
}
