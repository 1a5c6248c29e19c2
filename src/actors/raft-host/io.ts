/** The disk access of the Raft host's components, and scans of complete ranges. */

import type { Context } from '../../runtime/index.ts'
import { DEFAULT_PAGE_LIMIT, type KeyRange, type Row, rangeAfter } from '../../storage/store.ts'

export type Disk = Pick<
  Context,
  'read' | 'scan' | 'write' | 'writeLazily' | 'whenDurable' | 'whenAllDurable'
>

/** Reads a range page by page, in the background. */
export function scanRange(
  disk: Pick<Disk, 'scan'>,
  range: KeyRange,
  onRows: (rows: readonly Row[]) => void,
  onDone: () => void,
): void {
  scanRanges(disk, [range], { onRows, onEnd: onDone })
}

export interface RangeVisitor {
  /** Checked before each page is delivered. A cancelled scan never calls `onEnd`. */
  isCancelled?(): boolean
  onRows(rows: readonly Row[], rangeIndex: number): void
  onEnd(): void
}

/** Reads several ranges one after another. */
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
    disk.scan(range, DEFAULT_PAGE_LIMIT, ({ rows, more }) => {
      if (visitor.isCancelled?.()) return
      visitor.onRows(rows, index)
      if (more) scan(index, rangeAfter(range, rows))
      else scan(index + 1)
    })
  }
  scan(0)
}

export function deleteRows(disk: Disk, rows: readonly Row[]): void {
  disk.write(rows.map(([key]) => ({ type: 'delete', key })))
}
