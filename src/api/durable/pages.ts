/** The pages of rows that `inspect` shows: of a collection, of the tasks, of the dead letters or of the history. */

import { type Bytes, type KeyText, keyBytes, keyText } from '../../base/bytes.ts'
import { markBytes, parseJson, parseStrictJson } from '../../base/json.ts'
import { decodeRowKey, encodeRowKey, type RowKey } from '../../core/durable/collection-keys.ts'
import type { HistoryEntry } from '../../core/durable/history-entry.ts'
import {
  actorOfRow,
  collectionRange,
  deadLetterRow,
  historyRow,
  numberOf,
  taskRow,
} from '../../core/durable/keys.ts'
import {
  type ActorRecord,
  historyRecord,
  rowRecord,
  taskRecord,
} from '../../core/durable/record.ts'
import { DEAD_LETTERS, HISTORY, TASKS } from '../../core/durable/reserved-names.ts'
import type { ActorOutcome, InspectRequest } from '../../core/durable/types.ts'
import { unpackRows } from '../../core/flaredb/region/packed-rows.ts'
import { headingOf, notesOf } from '../../formats/history.ts'
import { andThen, type OnFailure } from '../flaredb/router/outcome.ts'
import type { Reader } from '../flaredb/router/reader.ts'
import { problem } from './outcome.ts'

const DEFAULT_ROWS = 100
const MAX_ROWS = 1000

interface Selection {
  readonly from: KeyText
  readonly to: KeyText
  readonly limit: number
  show(row: { readonly key: Bytes; readonly value: Bytes }): object
}

/** `declared` is undefined if this node lacks the kind. */
export function selectRows(
  actor: KeyText,
  record: ActorRecord,
  { collection, after, limit: wanted }: NonNullable<InspectRequest['rows']>,
  declared: readonly string[] | undefined,
): ActorOutcome<Selection> {
  const limit = Math.min(wanted || DEFAULT_ROWS, MAX_ROWS)
  try {
    const last = after === '' ? undefined : (parseStrictJson(after, 'after') as RowKey)
    if (collection === TASKS || collection === DEAD_LETTERS) {
      const rowOf = collection === TASKS ? taskRow : deadLetterRow
      const first = Math.max(idOf(last), record.formerLife?.lastSequence ?? 0) + 1
      const range = { from: rowOf(actor, first), to: rowOf(actor, 2 ** 53) }
      return { ok: true, value: { ...range, limit, show: ({ value }) => showTask(value) } }
    }
    if (collection === HISTORY) {
      const { first = 0, next = 0 } = record.history ?? {}
      const from = historyRow(actor, Math.min(next, Math.max(first, idOf(last) + 1)))
      return { ok: true, value: { from, to: historyRow(actor, next), limit, show: showEntry } }
    }
    // No collection has the ID 0.
    const { id = 0 } = record.collections.find(({ name }) => name === collection) ?? {}
    if (id === 0 && declared?.includes(collection) === false) {
      return problem(
        'not-found',
        `${actorOfRow(actor).kind} has no such collection; it has: ${declared.join(', ') || 'none'}`,
      )
    }
    const { from: start, to } = collectionRange(actor, id)
    const from = last === undefined ? start : `${start}${encodeRowKey(last)}\0`
    const show: Selection['show'] = (row) => {
      const { json, version } = rowRecord.decode(row.value)
      const key = decodeRowKey(keyText(row.key).slice(start.length))
      return { key, value: JSON.parse(json), version }
    }
    return { ok: true, value: { from, to, limit, show } }
  } catch (error) {
    return problem('invalid', `"after" is not the key of a row: ${(error as Error).message}`)
  }
}

/** Passes on the page as JSON. Only the last one can be empty. */
export function readPage(
  reader: Reader,
  { from, to, limit, show }: Selection,
  fail: OnFailure,
  done: (page: string) => void,
): void {
  const scan = (start: Bytes): void =>
    reader.scan(
      { from: start, to: keyBytes(to), limit, reverse: false, keysOnly: false, readTs: undefined },
      andThen(fail, ({ rows, next }) => {
        if (rows.count === 0 && next !== undefined) scan(next)
        else done(JSON.stringify({ rows: unpackRows(rows).map(show), more: next !== undefined }))
      }),
    )
  scan(keyBytes(from))
}

function idOf(key: RowKey = 0): number {
  if (typeof key === 'number' && Number.isSafeInteger(key) && key >= 0) return key
  throw new TypeError('an ID is a positive integer')
}

const showEntry: Selection['show'] = (row) => {
  const entry = parseJson(historyRecord.decode(row.value)) as HistoryEntry
  const value = markBytes({ ...entry, heading: headingOf(entry), notes: notesOf(entry) })
  return { key: numberOf(keyText(row.key)), value, version: 0 }
}

function showTask(stored: Bytes): object {
  const { input, data, trace: _, ...task } = taskRecord.decode(stored)
  const parse = (json: string): unknown => (json === '' ? undefined : JSON.parse(json))
  const value = { ...task, input: task.type === 'timer' ? input : parse(input), data: parse(data) }
  return { key: task.id, value, version: 0 }
}
