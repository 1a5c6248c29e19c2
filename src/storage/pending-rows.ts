/** Reads of a store, merged with the writes of a shard that are not durable yet. */

import type { Bytes } from '../base/bytes.ts'
import { keyName } from './key-name.ts'
import type { Done, KeyRange, Page, PageLimit, Row, Store, StoreOp } from './store.ts'

export interface PendingRow {
  /** The key as text. */
  readonly name: string
  readonly op: StoreOp
}

/** Reads values of a store; `pending` has, in the place of each key, the row that goes before it. */
export function fetchOver(
  pending: readonly (PendingRow | undefined)[],
  store: Store,
  keys: readonly Bytes[],
  done: Done<readonly (Bytes | undefined)[]>,
): void {
  const missing = keys.filter((_, i) => pending[i] === undefined)
  store.getMany(missing, (error, found = []) => {
    if (error !== undefined) return done(error)
    let next = 0
    done(
      undefined,
      pending.map((it) => (it === undefined ? found[next++] : valueIn(it))),
    )
  })
}

/** What is read there; undefined: it is deleted. */
export const valueIn = ({ op }: PendingRow): Bytes | undefined =>
  op.type === 'put' ? op.value : undefined

/**
 * Reads one page of a store with pending rows of the range, in its order, laid over it. Reads on while all rows of a
 * page turn out to be deleted, since an empty page names no place to go on.
 */
export function scanOver(
  pending: readonly PendingRow[],
  store: Store,
  range: KeyRange,
  limit: PageLimit,
  done: Done<Page>,
): void {
  store.scan(range, limit, (error, page = { rows: [], more: false }) => {
    if (error !== undefined) return done(error)
    const merged = mergePage(page, pending, range, limit)
    const last = page.rows.at(-1)
    if (merged.rows.length > 0 || !merged.more || last === undefined) return done(undefined, merged)
    const rest = behind(range, last[0])
    scanOver(pendingIn(pending, rest), store, rest, limit, done)
  })
}

function behind(range: KeyRange, key: Bytes): KeyRange {
  if (range.reverse) return { ...range, to: key }
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return { ...range, from: next }
}

function pendingIn(pending: readonly PendingRow[], range: KeyRange): readonly PendingRow[] {
  const from = keyName(range.from)
  const to = keyName(range.to)
  return pending.filter((it) => it.name >= from && it.name < to)
}

/**
 * One page as it would be with the pending writes on disk. Those behind the end of a page that goes on
 * belong to a later one. May give no row and `more`: the caller reads on behind the disk's last row.
 */
function mergePage(
  page: Page,
  pending: readonly PendingRow[],
  range: KeyRange,
  limit: PageLimit,
): Page {
  if (pending.length === 0) return page
  const last = page.rows.at(-1)
  const end = page.more && last !== undefined ? keyName(last[0]) : undefined
  const before = (a: string, b: string): boolean => (range.reverse ? a > b : a < b)
  const merged: Row[] = []
  let next = 0
  const takePending = (): void => {
    const { op } = pending[next++] as PendingRow
    if (op.type === 'put') merged.push([op.key, op.value])
  }
  for (const row of page.rows) {
    const name = keyName(row[0])
    while (next < pending.length && before((pending[next] as PendingRow).name, name)) takePending()
    if (pending[next]?.name === name) takePending()
    else merged.push(row)
  }
  // Behind the last row: only where the disk has nothing more to say.
  while (end === undefined && next < pending.length) takePending()
  return cut(merged, page.more, limit)
}

function cut(rows: readonly Row[], more: boolean, limit: PageLimit): Page {
  let bytes = 0
  for (let i = 0; i < rows.length; i++) {
    const row = rows[i] as Row
    bytes += row[0].length + row[1].length
    if (i === limit.rows || (i > 0 && bytes > limit.bytes)) {
      return { rows: rows.slice(0, i), more: true }
    }
  }
  return { rows, more }
}
