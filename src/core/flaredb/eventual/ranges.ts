/** Pages of rows cut into ranges that lie one behind the other, and what of two listings either side lacks. */

import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import { keyAfter, type Range } from '../region/descriptor.ts'
import { RANGE_ROWS } from './limits.ts'
import { MarkHash } from './range-hash.ts'
import { compareStamps } from './stamp.ts'
import type { RangeHash, RowMark } from './types.ts'

/** Rows of one range, in the order of their keys, cut so that the pieces fill it without a gap. */
export function cutRanges(rows: readonly RowMark[], { from, to }: Range): readonly RangeHash[] {
  const ranges: RangeHash[] = []
  let at = from
  for (let i = 0; i < rows.length || ranges.length === 0; i += RANGE_ROWS) {
    const part = rows.slice(i, i + RANGE_ROWS)
    const last = part.at(-1)
    const ends = i + RANGE_ROWS >= rows.length || last === undefined
    const end = ends ? to : keyAfter(last.key)
    ranges.push({ from: at, to: end, ...hashOf(part) })
    at = end
  }
  return ranges
}

export function hashOf(rows: readonly RowMark[]): Pick<RangeHash, 'rows' | 'hash'> {
  const hash = new MarkHash()
  for (const row of rows) hash.add(row)
  return { rows: hash.rows, hash: hash.value }
}

/** Rows with keys below this; an empty one is behind all. */
export function below<R extends Pick<RowMark, 'key'>>(rows: readonly R[], to: Bytes): readonly R[] {
  if (to.length === 0) return rows
  let low = 0
  let high = rows.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (compareBytes((rows[middle] as R).key, to) < 0) low = middle + 1
    else high = middle
  }
  return rows.slice(0, low)
}

export interface Lacks<R> {
  /** Own rows that the other has not, or older. */
  readonly give: readonly R[]
  /** Keys of which the other has something newer. */
  readonly want: readonly Bytes[]
}

/** Both in the order of their keys. Rows of one stamp that differ go both ways: bytes decide which stays. */
export function compareListings<R extends RowMark>(
  own: readonly R[],
  theirs: readonly RowMark[],
): Lacks<R> {
  const give: R[] = []
  const want: Bytes[] = []
  let i = 0
  let j = 0
  while (i < own.length || j < theirs.length) {
    const mine = own[i]
    const other = theirs[j]
    const order = keyOrder(mine, other)
    const newer = order !== 0 ? -order : compareStamps((mine as R).stamp, (other as RowMark).stamp)
    const same = order === 0 && newer === 0 && mine?.checksum === other?.checksum
    if (!same && newer >= 0) give.push(mine as R)
    if (!same && newer <= 0) want.push((other as RowMark).key)
    if (order <= 0) i += 1
    if (order >= 0) j += 1
  }
  return { give, want }
}

/** Negative: the first comes first, or is the only one. */
function keyOrder(a: RowMark | undefined, b: RowMark | undefined): number {
  if (a === undefined) return 1
  return b === undefined ? -1 : compareBytes(a.key, b.key)
}
