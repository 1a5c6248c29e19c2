import { EMPTY } from '../../../../base/bytes.ts'
import { MAX_FEED_BYTES, MAX_FEED_ROWS } from '../limits.ts'
import type { Position, VersionRow } from '../rows.ts'
import { type FoundRow, type Lock, type Timestamp, timestamp } from '../types.ts'
import type { Change, ChangesCursor, ChangesPage } from './types.ts'

/**
 * Changes with commit timestamps in (since, until], in commit order from the buffer or in reverse
 * order from disk.
 */
export interface CollectedChanges {
  readonly since: Timestamp
  readonly until: Timestamp
  readonly rows: readonly VersionRow[]
  readonly order: 'commits' | 'backwards'
  /** Where a reverse scan stopped, or undefined if it is complete. */
  readonly end: Position | undefined
}

/** Locks that hold back the resolved ts. */
export type BlockingLocks = readonly Lock[]

/** Returns how many rows fit in one page: at least one, unless there are none. */
export function countFitting(rows: readonly VersionRow[], keysOnly: boolean): number {
  let bytes = 0
  let count = 0
  for (const row of rows) {
    if (count > 0 && (count >= MAX_FEED_ROWS || bytes >= MAX_FEED_BYTES)) break
    bytes += row.key.length + (keysOnly ? 0 : row.value.length)
    count++
  }
  return count
}

/**
 * Builds a page from `changes`, a prefix of the collected rows. In commit order, the page ends
 * between two commits if possible.
 */
export function buildPage(
  collected: CollectedChanges,
  changes: readonly Change[],
  blockingLocks: BlockingLocks,
): ChangesPage {
  const { rows, since, until, order, end } = collected
  const next = rows[changes.length]
  if (next === undefined && end === undefined) {
    return { changes, resolved: until, cursor: undefined, locks: blockingLocks }
  }
  if (next !== undefined && order === 'commits') return pageBefore(changes, next.commitTs)
  const last = changes.at(-1)
  const at = next === undefined ? end : last && { key: last.key, at: last.version }
  return partialPage(changes, { since, until, ...(at as Position) })
}

/** Ends the page before `commitTs`, whose changes do not all fit. */
function pageBefore(changes: readonly Change[], commitTs: Timestamp): ChangesPage {
  const end = changes.findIndex(({ version }) => version === commitTs)
  const complete = end < 0 ? changes : changes.slice(0, end)
  const last = complete.at(-1)
  if (last !== undefined) {
    return { changes: complete, resolved: last.version, cursor: undefined, locks: [] }
  }
  // A single commit exceeds the page, so continue it by key.
  const { key } = changes.at(-1) as Change
  return partialPage(changes, { since: timestamp(commitTs - 1n), until: commitTs, key, at: commitTs })
}

const partialPage = (changes: readonly Change[], cursor: ChangesCursor): ChangesPage => ({
  changes,
  resolved: cursor.until,
  cursor,
  locks: [],
})

export function changeOf(
  { key, commitTs, kind, value, expiryMs }: VersionRow,
  keysOnly: boolean,
  previous: FoundRow | undefined,
): Change {
  const action = kind === 'put' ? 'put' : 'delete'
  return { key, action, value: keysOnly ? EMPTY : value, version: commitTs, expiryMs, previous }
}
