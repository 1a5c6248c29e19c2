import type { Range } from '../descriptor.ts'
import { MAX_FEED_BYTES, MAX_FEED_ROWS, MAX_PAGE_VERSIONS } from '../limits.ts'
import type { Position, VersionRow, VersionSpan } from '../rows.ts'
import { MAX_TS } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import { isChange } from './ring.ts'

const SPAN_ROWS = 1024

/**
 * Scans changes from disk in reverse: last key first, and each key's oldest version first. A page
 * can therefore end anywhere without reordering a key's changes.
 */
export class ChangeScan {
  readonly #rows: VersionRow[] = []
  readonly #from: Position
  readonly #since: Timestamp
  readonly #until: Timestamp
  #to: Position | undefined
  #bytes = 0
  #scanned = 0
  #done = false
  #end: Position | undefined

  /** Resumes before the position `before`, if given. */
  constructor(range: Range, since: Timestamp, until: Timestamp, before: Position | undefined) {
    this.#from = { key: range.from, at: MAX_TS }
    this.#to = before ?? (range.to.length === 0 ? undefined : { key: range.to, at: MAX_TS })
    this.#since = since
    this.#until = until
  }

  get done(): boolean {
    return this.#done
  }

  get result() {
    return { rows: this.#rows, since: this.#since, until: this.#until, end: this.#end }
  }

  span(): VersionSpan {
    return { from: this.#from, to: this.#to, reverse: true, rows: SPAN_ROWS }
  }

  add(rows: readonly VersionRow[], more: boolean): void {
    for (const row of rows) {
      this.#scanned++
      this.#to = { key: row.key, at: row.commitTs }
      if (this.#matches(row)) this.#collect(row)
      if (this.#isFull()) {
        this.#done = true
        this.#end = this.#to
        return
      }
    }
    this.#done = !more
  }

  #matches(row: VersionRow): boolean {
    return row.commitTs > this.#since && row.commitTs <= this.#until && isChange(row)
  }

  #collect(row: VersionRow): void {
    this.#rows.push(row)
    this.#bytes += row.key.length + row.value.length
  }

  #isFull(): boolean {
    const { length } = this.#rows
    if (length >= MAX_FEED_ROWS || this.#bytes >= MAX_FEED_BYTES) return true
    return this.#scanned >= MAX_PAGE_VERSIONS
  }
}
