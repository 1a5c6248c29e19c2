/** What a replica says to ranges that another has sent: its rows of those that differ, as far as one page of its own goes. */

import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import { keyAfter } from '../region/descriptor.ts'
import type { Compared } from './comparison.ts'
import { below, hashOf } from './ranges.ts'
import type { RangeHash, RowMark } from './types.ts'

/** Rows in order, from the first range's start on, without those that are buried; `more`: there are others behind. */
export function answerRanges(
  ranges: readonly RangeHash[],
  rows: readonly RowMark[],
  lastRead: Bytes | undefined,
  more: boolean,
): Compared {
  const through = more && lastRead !== undefined ? keyAfter(lastRead) : undefined
  const differ: { range: number; marks: readonly RowMark[] }[] = []
  let left = rows
  for (const [at, range] of ranges.entries()) {
    if (through !== undefined && compareBytes(range.from, through) >= 0) break
    const own = below(left, range.to)
    left = left.slice(own.length)
    const cut = through !== undefined && !endsBefore(range.to, through)
    const { rows: count, hash } = hashOf(own)
    if (cut || count !== range.rows || hash !== range.hash) differ.push({ range: at, marks: own })
  }
  return { differ, through }
}

/** An open end is behind every key. */
const endsBefore = (to: Bytes, through: Bytes): boolean =>
  to.length > 0 && compareBytes(to, through) <= 0
