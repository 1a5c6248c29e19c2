import { type Bytes, compareBytes } from '../../../../base/bytes.ts'
import type { Range } from '../descriptor.ts'
import { laterTs } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import type { ChangesCursor, ChangesPage } from './types.ts'

/** A subscriber's progress in the part of its range that one region serves. */
export interface FeedProgress extends Range {
  /** All changes at or below this have been delivered. */
  readonly since: Timestamp
  /** Set after a partial page. Changes beyond the cursor have been delivered too. */
  readonly cursor: ChangesCursor | undefined
}

/**
 * Splits the progress at a new region boundary. A partial page has covered the keys above its
 * cursor.
 */
export function splitProgress(progress: FeedProgress, key: Bytes): readonly [below: FeedProgress, above: FeedProgress] {
  const { since, cursor } = progress
  const below = { ...progress, to: key }
  const above = { ...progress, from: key }
  if (cursor === undefined) return [below, above]
  const cursorIsBelow = compareBytes(cursor.key, key) < 0
  return cursorIsBelow
    ? [below, { ...above, since: cursor.until, cursor: undefined }]
    : [{ ...below, since: laterTs(since, cursor.since), cursor: undefined }, above]
}

export function advanceProgress(progress: FeedProgress, { resolved, cursor }: ChangesPage): FeedProgress {
  if (cursor === undefined) return { ...progress, since: laterTs(progress.since, resolved), cursor }
  return { ...progress, since: laterTs(progress.since, cursor.since), cursor }
}
