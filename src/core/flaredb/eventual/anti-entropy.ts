/**
 * The anti-entropy algorithm, without I/O. The initiator hashes a page of its rows in ranges, the
 * responder lists its rows in the ranges that differ, and the newer rows are copied in both
 * directions. This repeats page by page.
 *
 * At the end, each replica has every row that either had at the start, or a newer version.
 */

import { assert } from '../../../base/assert.ts'
import { binarySearch } from '../../../base/binary-search.ts'
import { type Bytes, compareBytes, equalBytes } from '../../../base/bytes.ts'
import { keyAfter, type Range } from '../region/descriptor.ts'
import { compareTimestamps } from './hybrid-clock.ts'
import { MAX_BLOCK_BYTES, MAX_BLOCK_ROWS, MAX_FETCH_KEYS, RANGE_ROWS } from './limits.ts'
import type { RangeHash, RowDigest } from './types.ts'

const TWO_32 = 0x1_0000_0000

/** An order-independent 64-bit hash of a set of rows. It is not cryptographic. */
export class RowSetHash {
  #low = 0
  #high = 0
  rows = 0

  get value(): bigint {
    return (BigInt(this.#high) << 32n) | BigInt(this.#low)
  }

  /** The checksum covers the row's key, timestamp and value. */
  add({ timestamp, checksum }: Pick<RowDigest, 'timestamp' | 'checksum'>): void {
    const { ms, counter, writer } = timestamp
    const low = mix(checksum ^ Math.imul(counter + 1, 0x9e3779b1))
    const high = mix(low ^ (ms >>> 0) ^ Math.imul(writer >>> 0, 0x85ebca6b))
    const sum = this.#low + low
    this.#low = sum >>> 0
    this.#high = (this.#high + high + (sum >= TWO_32 ? 1 : 0)) >>> 0
    this.rows += 1
  }
}

function mix(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

/** Partitions a range into adjacent ranges of `RANGE_ROWS` of its sorted rows, and hashes each. */
function hashRanges(rows: readonly RowDigest[], { from, to }: Range): readonly RangeHash[] {
  const ranges: RangeHash[] = []
  let start = from
  for (let i = 0; i < rows.length || ranges.length === 0; i += RANGE_ROWS) {
    const part = rows.slice(i, i + RANGE_ROWS)
    const last = part.at(-1)
    const isLast = i + RANGE_ROWS >= rows.length || last === undefined
    const end = isLast ? to : keyAfter(last.key)
    ranges.push({ from: start, to: end, ...hashOf(part) })
    start = end
  }
  return ranges
}

function hashOf(rows: readonly RowDigest[]): Pick<RangeHash, 'rows' | 'hash'> {
  const hash = new RowSetHash()
  for (const row of rows) hash.add(row)
  return { rows: hash.rows, hash: hash.value }
}

/** Returns the sorted rows whose keys are below `to`. An empty `to` is unbounded. */
function rowsBelow<R extends Pick<RowDigest, 'key'>>(rows: readonly R[], to: Bytes): readonly R[] {
  if (to.length === 0) return rows
  const end = binarySearch(rows.length, (i) => compareBytes((rows[i] as R).key, to) >= 0)
  return rows.slice(0, end)
}

interface RowDiff<R> {
  /** Local rows that the other replica lacks, or has in an older version. */
  readonly toPush: readonly R[]
  /** Keys of which the other replica has a newer version. */
  readonly toFetch: readonly Bytes[]
}

/**
 * Compares two lists in key order. Different rows with the same timestamp are exchanged in both
 * directions, and `laterRow` picks the winner.
 */
function diffRows<R extends RowDigest>(
  local: readonly R[],
  remote: readonly RowDigest[],
): RowDiff<R> {
  const toPush: R[] = []
  const toFetch: Bytes[] = []
  let i = 0
  let j = 0
  while (i < local.length || j < remote.length) {
    const localRow = local[i]
    const remoteRow = remote[j]
    const order = keyOrder(localRow, remoteRow)
    const newer =
      order !== 0
        ? -order
        : compareTimestamps((localRow as R).timestamp, (remoteRow as RowDigest).timestamp)
    const same = order === 0 && newer === 0 && localRow?.checksum === remoteRow?.checksum
    if (!same && newer >= 0) toPush.push(localRow as R)
    if (!same && newer <= 0) toFetch.push((remoteRow as RowDigest).key)
    if (order <= 0) i += 1
    if (order >= 0) j += 1
  }
  return { toPush, toFetch }
}

/** A missing row sorts last. */
function keyOrder(a: RowDigest | undefined, b: RowDigest | undefined): number {
  if (a === undefined) return 1
  return b === undefined ? -1 : compareBytes(a.key, b.key)
}

/** A row of the initiator, with its stored form and size. */
export interface LocalRow<R> extends RowDigest {
  readonly row: R
  readonly bytes: number
}

/** The responder's rows in each range that differs. `resumeKey` is set if it stopped early. */
export interface RangeDiff {
  readonly differences: readonly {
    readonly range: number
    readonly digests: readonly RowDigest[]
  }[]
  readonly resumeKey: Bytes | undefined
}

export type ComparisonStep<R> =
  | { readonly type: 'page'; readonly from: Bytes }
  | { readonly type: 'compare'; readonly ranges: readonly RangeHash[] }
  | { readonly type: 'push'; readonly rows: readonly R[] }
  | { readonly type: 'fetch'; readonly keys: readonly Bytes[] }
  | { readonly type: 'done' }

/** The initiator's state machine. It holds one page at a time. */
export class Comparison<R> {
  readonly #to: Bytes
  readonly #pushOnly: boolean
  /** All keys below this one have been compared. */
  #from: Bytes
  #page: readonly LocalRow<R>[] = []
  #ranges: readonly RangeHash[] = []
  #toPush: LocalRow<R>[] = []
  #toFetch: Bytes[] = []
  #reachedEnd = false
  /** The number of rows pushed or fetched. */
  transferred = 0

  constructor({ from, to }: Range, pushOnly = false) {
    this.#from = from
    this.#to = to
    this.#pushOnly = pushOnly
  }

  /** Accepts a page of local rows. The parameters are those of `diffRanges`. */
  page(
    rows: readonly LocalRow<R>[],
    lastRead: Bytes | undefined,
    more: boolean,
  ): ComparisonStep<R> {
    const to = more && lastRead !== undefined ? keyAfter(lastRead) : this.#to
    this.#page = rows
    this.#ranges = hashRanges(rows, { from: this.#from, to })
    return { type: 'compare', ranges: this.#ranges }
  }

  onDiff({ differences, resumeKey }: RangeDiff): ComparisonStep<R> {
    const end = resumeKey ?? (this.#ranges.at(-1) as RangeHash).to
    for (const { range, digests } of differences)
      this.#queueDifferences(this.#ranges[range], digests, resumeKey)
    this.#reachedEnd = resumeKey === undefined && equalBytes(end, this.#to)
    this.#from = end
    return this.next()
  }

  /** Returns the next step. Call it once the previous push or fetch has completed. */
  next(): ComparisonStep<R> {
    if (this.#toPush.length > 0) return { type: 'push', rows: this.#takeBlock() }
    if (this.#toFetch.length > 0) {
      const keys = this.#toFetch.slice(0, MAX_FETCH_KEYS)
      return { type: 'fetch', keys }
    }
    if (this.#reachedEnd) return { type: 'done' }
    return { type: 'page', from: this.#from }
  }

  /** Reports that the first `keysRead` keys of the last fetch have been read and merged. */
  onFetched(keysRead: number): ComparisonStep<R> {
    assert(keysRead > 0, 'a fetch reads at least one key')
    const done = Math.min(keysRead, this.#toFetch.length)
    this.transferred += done
    this.#toFetch.splice(0, done)
    return this.next()
  }

  #queueDifferences(
    range: RangeHash | undefined,
    digests: readonly RowDigest[],
    resumeKey: Bytes | undefined,
  ): void {
    if (range === undefined) return
    let local = rowsBelow(this.#page, range.to)
    // `rowsBelow` would treat an empty start key as unbounded.
    if (range.from.length > 0) local = local.slice(rowsBelow(local, range.from).length)
    if (resumeKey !== undefined) local = rowsBelow(local, resumeKey)
    const { toPush, toFetch } = diffRows(local, digests)
    this.#toPush.push(...toPush)
    if (!this.#pushOnly) this.#toFetch.push(...toFetch)
  }

  #takeBlock(): readonly R[] {
    let bytes = 0
    let count = 0
    for (const row of this.#toPush) {
      bytes += row.bytes
      if (count > 0 && (bytes > MAX_BLOCK_BYTES || count >= MAX_BLOCK_ROWS)) break
      count += 1
    }
    this.transferred += count
    return this.#toPush.splice(0, count).map(({ row }) => row)
  }
}

/**
 * The responder's side of a comparison: lists its rows in each range whose hash differs.
 * @param rows One page in key order from the first range's start, without purgeable rows.
 * @param lastRead The last key of that page, including purgeable rows.
 * @param more Whether rows follow the page.
 */
export function diffRanges(
  ranges: readonly RangeHash[],
  rows: readonly RowDigest[],
  lastRead: Bytes | undefined,
  more: boolean,
): RangeDiff {
  const resumeKey = more && lastRead !== undefined ? keyAfter(lastRead) : undefined
  const differences: { range: number; digests: readonly RowDigest[] }[] = []
  let remaining = rows
  for (const [index, range] of ranges.entries()) {
    if (resumeKey !== undefined && compareBytes(range.from, resumeKey) >= 0) break
    const local = rowsBelow(remaining, range.to)
    remaining = remaining.slice(local.length)
    const truncated = resumeKey !== undefined && !endsBefore(range.to, resumeKey)
    const { rows: count, hash } = hashOf(local)
    if (truncated || count !== range.rows || hash !== range.hash)
      differences.push({ range: index, digests: local })
  }
  return { differences, resumeKey }
}

/** An empty `to` is unbounded. */
const endsBefore = (to: Bytes, resumeKey: Bytes): boolean =>
  to.length > 0 && compareBytes(to, resumeKey) <= 0
