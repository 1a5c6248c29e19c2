/**
 * The changes of one answer: as many as fit, at least one, and where to go on. From a ring they come in the order of
 * commits, and an answer ends between two commits where it can; read backwards from disk it may end anywhere.
 */

import { EMPTY } from '../../../../base/bytes.ts'
import { FEED_BYTES_MAX, FEED_ROWS_MAX } from '../limits.ts'
import type { Position, VersionRow } from '../rows.ts'
import { type FoundRow, type Lock, type Timestamp, timestamp } from '../types.ts'
import type { Change, ChangesRest, ChangesTold } from './types.ts'

/** Some of the changes above `since`, at or below `until`. */
export interface Gathered {
  readonly since: Timestamp
  readonly until: Timestamp
  readonly rows: readonly VersionRow[]
  readonly order: 'commits' | 'backwards'
  /** How far it was read backwards; undefined: there are no more. */
  readonly end: Position | undefined
}

/** What keeps `until` from being higher. */
export type Obstacles = readonly Lock[]

/** How many of these fit into an answer. */
export function fitting(rows: readonly VersionRow[], keysOnly: boolean): number {
  let bytes = 0
  let count = 0
  for (const row of rows) {
    if (count > 0 && (count >= FEED_ROWS_MAX || bytes >= FEED_BYTES_MAX)) break
    bytes += row.key.length + (keysOnly ? 0 : row.value.length)
    count++
  }
  return count
}

/** Tells the first `count` of what was gathered. */
export function told(
  gathered: Gathered,
  changes: readonly Change[],
  obstacles: Obstacles,
): ChangesTold {
  const { rows, since, until, order, end } = gathered
  const next = rows[changes.length]
  if (next === undefined && end === undefined) {
    return { changes, resolved: until, rest: undefined, locks: obstacles }
  }
  if (next !== undefined && order === 'commits') return upTo(changes, next.commit)
  const last = changes.at(-1)
  const at = next === undefined ? end : last && { key: last.key, at: last.version }
  return left(changes, { since, until, ...(at as Position) })
}

/** One with this commit is left over. */
function upTo(changes: readonly Change[], commit: Timestamp): ChangesTold {
  const end = changes.findIndex(({ version }) => version === commit)
  const whole = end < 0 ? changes : changes.slice(0, end)
  const last = whole.at(-1)
  if (last !== undefined) {
    return { changes: whole, resolved: last.version, rest: undefined, locks: [] }
  }
  // One commit alone is more than fits: it goes on by its keys.
  const { key } = changes.at(-1) as Change
  return left(changes, { since: timestamp(commit - 1n), until: commit, key, at: commit })
}

const left = (changes: readonly Change[], rest: ChangesRest): ChangesTold => ({
  changes,
  resolved: rest.until,
  rest,
  locks: [],
})

export function changeOf(
  { key, commit, kind, value, expiryMs }: VersionRow,
  keysOnly: boolean,
  previous: FoundRow | undefined,
): Change {
  const action = kind === 'put' ? 'put' : 'delete'
  return { key, action, value: keysOnly ? EMPTY : value, version: commit, expiryMs, previous }
}
