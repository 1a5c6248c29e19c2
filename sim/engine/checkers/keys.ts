/** The order of keys and ranges, independent of the production comparisons. */

import type { Bytes } from '../../../src/base/bytes.ts'

export const sameBytes = (a: Bytes, b: Bytes): boolean => Buffer.compare(a, b) === 0

/** From `from` up to but excluding `to`. An empty `to` is unbounded. */
interface Range {
  readonly from: Bytes
  readonly to: Bytes
}

export const contains = ({ from, to }: Range, key: Bytes): boolean =>
  Buffer.compare(from, key) <= 0 && (to.length === 0 || Buffer.compare(key, to) < 0)

export const overlap = (a: Range, b: Range): boolean => contains(a, b.from) || contains(b, a.from)
