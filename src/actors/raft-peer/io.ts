/** The disk access of the Raft peer's components, and scans of complete ranges. */

import type { Context } from '../../runtime/index.ts'
import {
  DEFAULT_PAGE_LIMIT,
  deletionOf,
  type KeyRange,
  type PageLimit,
  type Row,
  rangeAfter,
  type StoreOp,
} from '../../storage/store.ts'

export type Disk = Pick<
  Context,
  | 'read'
  | 'scan'
  | 'write'
  | 'writeLazily'
  | 'readLog'
  | 'writeLog'
  | 'whenDurable'
  | 'whenAllDurable'
  | 'compactionDebt'
  | 'createTimer'
>

export type RewriteDisk = Pick<
  Disk,
  'scan' | 'write' | 'whenDurable' | 'compactionDebt' | 'createTimer'
>

const DEBT_POLL_MS = 100

/**
 * Calls back once background work may write its next page, which is at once without a compaction
 * debt. Otherwise the pause grows fourfold with each step of debt. It does end, because a group may
 * be waiting for the replica that does the work.
 */
export function afterDebtPause(
  disk: Pick<Disk, 'compactionDebt' | 'createTimer'>,
  callback: () => void,
  waitedMs = 0,
): void {
  const debt = disk.compactionDebt
  if (debt === 0 || waitedMs >= DEBT_POLL_MS * 4 ** (debt - 1)) callback()
  else
    disk
      .createTimer(() => afterDebtPause(disk, callback, waitedMs + DEBT_POLL_MS))
      .start(DEBT_POLL_MS)
}

export interface RangeVisitor {
  /** Default: `DEFAULT_PAGE_LIMIT`. */
  readonly limit?: PageLimit
  /** Checked before each page is delivered. A cancelled scan never calls `onEnd`. */
  isCancelled?(): boolean
  onRows(rows: readonly Row[], rangeIndex: number): void
  onEnd(): void
}

/** Reads ranges one after another, page by page, in the background. */
export function scanRanges(
  disk: Pick<Disk, 'scan'>,
  ranges: readonly KeyRange[],
  visitor: RangeVisitor,
): void {
  const scan = (index: number, range = ranges[index]): void => {
    if (range === undefined) {
      visitor.onEnd()
      return
    }
    disk.scan(range, visitor.limit ?? DEFAULT_PAGE_LIMIT, ({ rows, more }) => {
      if (visitor.isCancelled?.()) return
      visitor.onRows(rows, index)
      if (more) scan(index, rangeAfter(range, rows))
      else scan(index + 1)
    })
  }
  scan(0)
}

/**
 * Writes `opOf(row)` for each row of the ranges, and calls `onDone` once all are durable. A page is
 * read while the previous one is written, so at most two are in memory. This is background work,
 * so it pauses between two pages while the store has a compaction debt.
 */
export function rewriteRanges(
  disk: RewriteDisk,
  ranges: readonly KeyRange[],
  opOf: (row: Row) => StoreOp,
  onDone: () => void,
  limit: PageLimit = DEFAULT_PAGE_LIMIT,
): void {
  let writing = false
  let waiting: (() => void) | undefined
  const afterWrite = (next: () => void): void => {
    if (writing) waiting = next
    else next()
  }
  const write = (rows: readonly Row[]): void => {
    writing = true
    disk.write(rows.map(opOf))
    disk.whenDurable(() => {
      const next = waiting
      writing = false
      waiting = undefined
      next?.()
    })
  }
  const scan = (index: number, range = ranges[index]): void => {
    if (range === undefined) {
      afterWrite(onDone)
      return
    }
    disk.scan(range, limit, ({ rows, more }) =>
      afterWrite(() => {
        if (rows.length > 0) write(rows)
        if (more) afterDebtPause(disk, () => scan(index, rangeAfter(range, rows)))
        else scan(index + 1)
      }),
    )
  }
  scan(0)
}

/** Deletes all rows of the ranges, in order. Calls `onDone` once that is durable. */
export function deleteRanges(
  disk: RewriteDisk,
  ranges: readonly KeyRange[],
  onDone: () => void,
): void {
  rewriteRanges(disk, ranges, deletionOf, onDone, { ...DEFAULT_PAGE_LIMIT, omitsValues: true })
}
