/**
 * One comparison of all rows of a range with another replica, as its asker sees it: a page of own rows becomes hashes of
 * ranges, the answer says what the other has where they differ, rows go both ways, and so on behind what was looked at.
 *
 * Promises: when it is done, each side has all that either had when it began, or something newer. It holds one page at
 * a time. Leaves to others: reading, sending, taking in; giving up when the other does not answer.
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { keyAfter, type Range } from '../region/descriptor.ts'
import { BLOCK_BYTES_MAX, BLOCK_ROWS_MAX, FETCH_KEYS_MAX } from './limits.ts'
import { below, compareListings, cutRanges } from './ranges.ts'
import type { RangeHash, RowMark } from './types.ts'

/** A row as the asker reads it. */
export interface ReadRow<R> extends RowMark {
  readonly row: R
  readonly bytes: number
}

/** What the other said of some of the ranges: all its rows of those that differ, as far as it looked. */
export interface Compared {
  readonly differ: readonly { readonly range: number; readonly marks: readonly RowMark[] }[]
  readonly through: Bytes | undefined
}

export type Wish<R> =
  | { readonly wish: 'page'; readonly from: Bytes }
  | { readonly wish: 'compare'; readonly ranges: readonly RangeHash[] }
  | { readonly wish: 'give'; readonly rows: readonly R[] }
  | { readonly wish: 'fetch'; readonly keys: readonly Bytes[] }
  | { readonly wish: 'done' }

export class Comparison<R> {
  readonly #to: Bytes
  /** Only what the other lacks is of interest. */
  readonly #giving: boolean
  /** All before it is compared. */
  #from: Bytes
  #page: readonly ReadRow<R>[] = []
  #ranges: readonly RangeHash[] = []
  #give: ReadRow<R>[] = []
  #want: Bytes[] = []
  #looked: 'nothing' | 'some' | 'all' = 'nothing'
  /** Rows that went either way. */
  moved = 0

  constructor({ from, to }: Range, giving = false) {
    this.#from = from
    this.#to = to
    this.#giving = giving
  }

  /** Rows in order, without those that are buried; `more`: there are others behind the last that was read. */
  page(rows: readonly ReadRow<R>[], lastRead: Bytes | undefined, more: boolean): Wish<R> {
    const to = more && lastRead !== undefined ? keyAfter(lastRead) : this.#to
    this.#page = rows
    this.#ranges = cutRanges(rows, { from: this.#from, to })
    return { wish: 'compare', ranges: this.#ranges }
  }

  compared({ differ, through }: Compared): Wish<R> {
    const end = through ?? (this.#ranges.at(-1) as RangeHash).to
    for (const { range, marks } of differ) this.#differs(this.#ranges[range], marks, through)
    const all = through === undefined && equalBytes(end, this.#to)
    this.#looked = all ? 'all' : 'some'
    this.#from = end
    return this.next()
  }

  /** What was given or fetched last is in its place. */
  next(): Wish<R> {
    if (this.#give.length > 0) return { wish: 'give', rows: this.#takeBlock() }
    if (this.#want.length > 0) {
      const keys = this.#want.slice(0, FETCH_KEYS_MAX)
      return { wish: 'fetch', keys }
    }
    if (this.#looked === 'all') return { wish: 'done' }
    return { wish: 'page', from: this.#from }
  }

  /** So many of the keys asked for last were looked up. */
  fetched(looked: number): Wish<R> {
    assert(looked > 0, 'at least one row is looked up at a time')
    const done = Math.min(looked, this.#want.length)
    this.moved += done
    this.#want.splice(0, done)
    return this.next()
  }

  #differs(
    range: RangeHash | undefined,
    marks: readonly RowMark[],
    through: Bytes | undefined,
  ): void {
    if (range === undefined) return
    let own = below(this.#page, range.to)
    // Nothing lies below an empty start; an empty end is behind all.
    if (range.from.length > 0) own = own.slice(below(own, range.from).length)
    if (through !== undefined) own = below(own, through)
    const { give, want } = compareListings(own, marks)
    this.#give.push(...give)
    if (!this.#giving) this.#want.push(...want)
  }

  #takeBlock(): readonly R[] {
    let bytes = 0
    let count = 0
    for (const row of this.#give) {
      bytes += row.bytes
      if (count > 0 && (bytes > BLOCK_BYTES_MAX || count >= BLOCK_ROWS_MAX)) break
      count += 1
    }
    this.moved += count
    return this.#give.splice(0, count).map(({ row }) => row)
  }
}
