/**
 * The changes of a range as they lie on disk, read backwards: the last key first, of each key the oldest first. So a
 * page may end anywhere, and no key's versions need to be held together.
 */

import type { Range } from '../descriptor.ts'
import { FEED_BYTES_MAX, FEED_ROWS_MAX, PAGE_VERSIONS_MAX } from '../limits.ts'
import type { Position, VersionRow, VersionSpan } from '../rows.ts'
import { LATEST } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import { isChange } from './ring.ts'

const SPAN_ROWS = 1024

export class History {
  readonly #rows: VersionRow[] = []
  readonly #from: Position
  readonly #since: Timestamp
  readonly #until: Timestamp
  #to: Position | undefined
  #bytes = 0
  #seen = 0
  #done = false
  #end: Position | undefined

  /** `before`: what lies there, and behind, was told. */
  constructor(range: Range, since: Timestamp, until: Timestamp, before: Position | undefined) {
    this.#from = { key: range.from, at: LATEST }
    this.#to = before ?? (range.to.length === 0 ? undefined : { key: range.to, at: LATEST })
    this.#since = since
    this.#until = until
  }

  get done(): boolean {
    return this.#done
  }

  get told() {
    return { rows: this.#rows, since: this.#since, until: this.#until, end: this.#end }
  }

  span(): VersionSpan {
    return { from: this.#from, to: this.#to, reverse: true, rows: SPAN_ROWS }
  }

  add(rows: readonly VersionRow[], more: boolean): void {
    for (const row of rows) {
      this.#seen++
      this.#to = { key: row.key, at: row.commit }
      if (this.#counts(row)) this.#take(row)
      if (this.#full()) {
        this.#done = true
        this.#end = this.#to
        return
      }
    }
    this.#done = !more
  }

  #counts(row: VersionRow): boolean {
    return row.commit > this.#since && row.commit <= this.#until && isChange(row)
  }

  #take(row: VersionRow): void {
    this.#rows.push(row)
    this.#bytes += row.key.length + row.value.length
  }

  #full(): boolean {
    const { length } = this.#rows
    if (length >= FEED_ROWS_MAX || this.#bytes >= FEED_BYTES_MAX) return true
    return this.#seen >= PAGE_VERSIONS_MAX
  }
}
