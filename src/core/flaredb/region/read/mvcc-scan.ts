/**
 * A forward or reverse MVCC scan: returns each key's newest put at or below a timestamp, unless it
 * is deleted or expired. It consumes pages of versions and seeks past irrelevant ones between
 * pages.
 */

import { type Bytes, EMPTY, equalBytes } from '../../../../base/bytes.ts'
import { keyAfter, type Range } from '../descriptor.ts'
import { MAX_PAGE_BYTES, MAX_PAGE_ROWS, MAX_PAGE_VERSIONS } from '../limits.ts'
import type { Position, VersionRow, VersionSpan } from '../rows.ts'
import { MAX_TS } from '../timestamps.ts'
import { type ResultRow, type Timestamp, timestamp } from '../types.ts'

export interface ScanOptions extends Range {
  readonly readTs: Timestamp
  /** Values that expire at or before this time on the oracle's clock are skipped. */
  readonly nowMs: number
  readonly reverse: boolean
  readonly keysOnly: boolean
  /** The maximum number of rows. */
  readonly limit: number
  /** Below `MAX_PAGE_BYTES`. */
  readonly maxBytes?: number | undefined
}

/** The initial estimate for sizing reads. Later reads use the observed ratio. */
const VERSIONS_PER_ROW = 17 / 16
const SPARE_VERSIONS = 3
const MAX_SPAN_ROWS = 1024

export class MvccScan {
  readonly #options: ScanOptions
  #from: Position
  #to: Position | undefined
  /** The key of the last row, and whether its visible version has been found. */
  #key: Bytes | undefined
  #decided = false
  /** In a reverse scan, the newest eligible version of the current key so far. */
  #candidate: VersionRow | undefined
  #rows: ResultRow[] = []
  /** Includes the rows that were taken. */
  #found = 0
  #bytes = 0
  #versions = 0
  #done = false
  /**
   * The start of the caller's next page (its end, in reverse), or undefined if the range is
   * complete.
   */
  next: Bytes | undefined

  constructor(options: ScanOptions) {
    this.#options = { ...options, limit: Math.min(Math.max(1, options.limit), MAX_PAGE_ROWS) }
    this.#from = { key: options.from, commitTs: MAX_TS }
    this.#to = options.to.length === 0 ? undefined : { key: options.to, commitTs: MAX_TS }
  }

  get done(): boolean {
    return this.#done
  }

  /** Returns and clears the rows found so far. */
  take(): readonly ResultRow[] {
    const rows = this.#rows
    this.#rows = []
    return rows
  }

  span(): VersionSpan {
    const found = this.#found
    // While nothing is found, as in a run of tombstones, the reads double in size.
    const versionsPerRow = Math.max(VERSIONS_PER_ROW, this.#versions / Math.max(1, found))
    const wanted = Math.floor((this.#options.limit - found) * versionsPerRow) + SPARE_VERSIONS
    const rows = Math.min(MAX_SPAN_ROWS, wanted)
    return { from: this.#from, to: this.#to, reverse: this.#options.reverse, rows }
  }

  add(rows: readonly VersionRow[], more: boolean): void {
    for (const row of rows) {
      if (this.#done) return
      this.#versions++
      if (this.#options.reverse) this.#backward(row)
      else this.#forward(row)
    }
    if (this.#done) return
    if (!more) {
      this.#flush()
      this.#done = true
    } else if (rows.length > 0) {
      this.#seek(rows.at(-1) as VersionRow)
    }
  }

  #forward(row: VersionRow): void {
    if (!this.#sameKey(row)) {
      if (this.#scannedTooMany()) this.#end(row.key)
      this.#key = row.key
      this.#decided = false
    }
    if (this.#done || this.#decided || !this.#isEligible(row)) return
    this.#decided = true
    this.#emit(row)
    if (this.#isFull()) this.#end(keyAfter(row.key))
  }

  #backward(row: VersionRow): void {
    if (!this.#sameKey(row)) {
      this.#flush()
      if (this.#key !== undefined && this.#scannedTooMany()) this.#end(this.#key)
      if (this.#done) return
      this.#key = row.key
    }
    if (this.#isEligible(row)) this.#candidate = row
  }

  /** Emits the candidate once a reverse scan has seen all versions of its key. */
  #flush(): void {
    const row = this.#candidate
    if (row === undefined) return
    this.#candidate = undefined
    this.#emit(row)
    if (this.#isFull()) this.#end(row.key)
  }

  #seek(last: VersionRow): void {
    if (this.#options.reverse) this.#seekBackward(last)
    else this.#seekForward(last)
  }

  #seekForward({ key, commitTs }: VersionRow): void {
    const { readTs } = this.#options
    if (this.#decided) this.#from = { key: keyAfter(key), commitTs: MAX_TS }
    else this.#from = { key, commitTs: readTs < commitTs ? readTs : timestamp(commitTs - 1n) }
  }

  #seekBackward({ key, commitTs }: VersionRow): void {
    const keyComplete = commitTs > this.#options.readTs
    if (keyComplete) this.#flush()
    if (this.#done) return
    this.#to = { key, commitTs: keyComplete ? MAX_TS : commitTs }
  }

  #isEligible(row: VersionRow): boolean {
    return row.commitTs <= this.#options.readTs && (row.kind === 'put' || row.kind === 'delete')
  }

  #emit(row: VersionRow): void {
    if (!isVisible(row, this.#options.nowMs)) return
    const value = this.#options.keysOnly ? EMPTY : row.value
    this.#rows.push({ key: row.key, value, version: row.commitTs, expiryMs: row.expiryMs })
    this.#found++
    this.#bytes += row.key.length + value.length
  }

  #sameKey(row: VersionRow): boolean {
    return this.#key !== undefined && equalBytes(this.#key, row.key)
  }

  #isFull(): boolean {
    const { limit, maxBytes = MAX_PAGE_BYTES } = this.#options
    return this.#found >= limit || this.#bytes >= Math.min(maxBytes, MAX_PAGE_BYTES)
  }

  #scannedTooMany(): boolean {
    return this.#versions - this.#found > MAX_PAGE_VERSIONS
  }

  #end(next: Bytes): void {
    this.#done = true
    this.next = next
  }
}

export const isVisible = (row: VersionRow, nowMs: number): boolean =>
  row.kind === 'put' && (row.expiryMs === 0 || row.expiryMs > nowMs)
