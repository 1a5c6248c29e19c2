/**
 * Executes a region's queries: checks for blocking locks, then reads the visible versions page by
 * page.
 */

import { type Bytes, EMPTY } from '../../../../base/bytes.ts'
import { intersect, keyAfter, type Range } from '../descriptor.ts'
import { MAX_PAGE_BYTES, MAX_PAGE_ROWS } from '../limits.ts'
import type { LockTable } from '../lock-table.ts'
import { NO_ROWS, packRows } from '../packed-rows.ts'
import type { VersionRow } from '../rows.ts'
import type { FoundRow, QueryResult, Timestamp } from '../types.ts'
import { type DataQuery, locksOnKeys, type RangeQuery, readableRange } from './locks.ts'
import type { PageReader, PageRequest } from './page-reader.ts'
import { RowHash } from './row-hash.ts'
import { MvccScan } from './visible-scan.ts'

/** The snapshot timestamp of a read, and the time at which it evaluates expiry. */
export interface ReadPoint {
  readonly at: Timestamp
  readonly nowMs: number
}

const MAX_CONCURRENT_GETS = 32

export type ReadStart =
  | { readonly type: 'reader'; readonly reader: PageReader }
  | { readonly type: 'answer'; readonly answer: QueryResult }

/** Starts a query, limited to the region's range. */
export function beginRead(
  query: DataQuery,
  region: Range,
  locks: LockTable,
  readPoint: ReadPoint,
): ReadStart {
  if (query.op === 'get') {
    const blocking = locksOnKeys(locks, query)
    if (blocking.length > 0) return immediate({ op: 'locked', locks: blocking })
    return { type: 'reader', reader: new GetReader(query.keys, readPoint) }
  }
  const range = intersect(query, region)
  if (range === undefined) return immediate(emptyResult(query))
  const unblocked = readableRange(locks, query, range)
  if (unblocked.readable === undefined) return immediate({ op: 'locked', locks: unblocked.locks })
  return { type: 'reader', reader: rangeReader(query, unblocked.readable, unblocked.next, readPoint) }
}

function rangeReader(
  query: RangeQuery,
  range: Range,
  next: Bytes | undefined,
  readPoint: ReadPoint,
): PageReader {
  if (query.op === 'scan') {
    const { limit, reverse, keysOnly } = query
    return new ScanReader(new MvccScan({ ...range, ...readPoint, limit, reverse, keysOnly }), next)
  }
  const all = { limit: MAX_PAGE_ROWS, reverse: false, keysOnly: false }
  return new ChecksumReader(new MvccScan({ ...range, ...readPoint, ...all }), next)
}

const immediate = (answer: QueryResult): ReadStart => ({ type: 'answer', answer })

const emptyResult = ({ op }: RangeQuery): QueryResult =>
  op === 'scan'
    ? { op, rows: NO_ROWS, next: undefined }
    : { op, rows: 0, bytes: 0, hash: 0n, next: undefined }

/** Reads one range with one page in flight at a time. */
abstract class RangeReader implements PageReader {
  protected readonly scan: MvccScan
  readonly #end: Bytes | undefined
  #readInFlight = false

  /** `end` is the resume key to report if the scan reaches the end of its range. */
  constructor(scan: MvccScan, end: Bytes | undefined) {
    this.scan = scan
    this.#end = end
  }

  protected get next(): Bytes | undefined {
    return this.scan.next ?? this.#end
  }

  get done(): boolean {
    return this.scan.done
  }

  nextReads(): readonly PageRequest[] {
    if (this.#readInFlight || this.done) return []
    this.#readInFlight = true
    return [{ readId: 0, span: this.scan.span() }]
  }

  onRead(_readId: number, rows: readonly VersionRow[], more: boolean): void {
    this.#readInFlight = false
    this.scan.add(rows, more)
    this.consumeRows()
  }

  protected consumeRows(): void {}

  abstract result(): QueryResult
}

class ScanReader extends RangeReader {
  override result(): QueryResult {
    return { op: 'scan', rows: packRows(this.scan.take()), next: this.next }
  }
}

class ChecksumReader extends RangeReader {
  readonly #hash = new RowHash()
  #rows = 0
  #bytes = 0

  protected override consumeRows(): void {
    for (const row of this.scan.take()) {
      this.#hash.add(row)
      this.#rows += 1
      this.#bytes += row.key.length + row.value.length
    }
  }

  override result(): QueryResult {
    const { next } = this
    return { op: 'checksum', rows: this.#rows, bytes: this.#bytes, hash: this.#hash.value, next }
  }
}

/** Looks up keys concurrently until the result reaches the page size. */
class GetReader implements PageReader {
  readonly #keys: readonly Bytes[]
  readonly #moment: ReadPoint
  readonly #found: (FoundRow | undefined)[]
  readonly #scans = new Map<number, MvccScan>()
  readonly #pendingReads: number[] = []
  #started = 0
  #bytes = 0

  constructor(keys: readonly Bytes[], readPoint: ReadPoint) {
    this.#keys = keys
    this.#moment = readPoint
    this.#found = new Array(keys.length)
  }

  get done(): boolean {
    return this.#scans.size === 0 && !this.#hasMoreKeys()
  }

  nextReads(): readonly PageRequest[] {
    while (this.#hasMoreKeys() && this.#scans.size < MAX_CONCURRENT_GETS) this.#startLookup()
    return this.#pendingReads.splice(0).map((readId) => ({
      readId,
      span: (this.#scans.get(readId) as MvccScan).span(),
    }))
  }

  onRead(readId: number, rows: readonly VersionRow[], more: boolean): void {
    const scan = this.#scans.get(readId)
    if (scan === undefined) return
    scan.add(rows, more)
    if (!scan.done) {
      this.#pendingReads.push(readId)
      return
    }
    this.#scans.delete(readId)
    const [row] = scan.take()
    this.#found[readId] = row
    this.#bytes += row === undefined ? 0 : row.key.length + row.value.length
  }

  result(): QueryResult {
    const rows = this.#found.filter((row) => row !== undefined)
    return { op: 'get', rows, processedKeys: this.#started }
  }

  #hasMoreKeys(): boolean {
    return this.#started < this.#keys.length && this.#bytes < MAX_PAGE_BYTES
  }

  #startLookup(): void {
    const key = this.#keys[this.#started] ?? EMPTY
    const range = { from: key, to: keyAfter(key) }
    const single = { limit: 1, reverse: false, keysOnly: false }
    this.#scans.set(this.#started, new MvccScan({ ...range, ...this.#moment, ...single }))
    this.#pendingReads.push(this.#started)
    this.#started += 1
  }
}
