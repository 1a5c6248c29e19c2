/** The pages of rows that `inspect` shows: of a collection, of the tasks or of the dead letters. */

import { type Bytes, type KeyText, keyBytes, keyText } from '../../base/bytes.ts'
import { parseStrictJson } from '../../base/json.ts'
import { decodeRowKey, encodeRowKey, type RowKey } from '../../core/durable/collection-keys.ts'
import { actorOfRow, collectionRange, deadLetterRow, taskRow } from '../../core/durable/keys.ts'
import { type ActorRecord, rowRecord, taskRecord } from '../../core/durable/record.ts'
import { DEAD_LETTERS, TASKS } from '../../core/durable/tasks.ts'
import type { ActorOutcome, InspectRequest } from '../../core/durable/types.ts'
import { unpackRows } from '../../core/flaredb/region/packed-rows.ts'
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
      const id = last === undefined ? 0 : last
      if (typeof id !== 'number' || !Number.isSafeInteger(id) || id < 0) {
        throw new TypeError('an ID is a positive integer')
      }
      const rowOf = collection === TASKS ? taskRow : deadLetterRow
      const first = Math.max(id, record.formerLife?.lastSequence ?? 0) + 1
      const range = { from: rowOf(actor, first), to: rowOf(actor, 2 ** 53) }
      return { ok: true, value: { ...range, limit, show: ({ value }) => showTask(value) } }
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

function showTask(stored: Bytes): object {
  const { input, data, trace: _, ...task } = taskRecord.decode(stored)
  const parse = (json: string): unknown => (json === '' ? undefined : JSON.parse(json))
  const value = { ...task, input: task.type === 'timer' ? input : parse(input), data: parse(data) }
  return { key: task.id, value, version: 0 }
}
