/**
 * The latest changes of a region, in memory while somebody listens to it.
 *
 * RING-I1: every put and delete above the floor that was applied since it was made is here, in the order of commits;
 * of one commit the last key first, as in a page that is read backwards.
 */

import { assert } from '../../../../base/assert.ts'
import { compareBytes } from '../../../../base/bytes.ts'
import { holdsKey, type Range } from '../descriptor.ts'
import { RING_BYTES_MAX, RING_ROWS_MAX } from '../limits.ts'
import { type RegionWrite, type VersionRow, versionBytes } from '../rows.ts'
import { later } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'

export class FeedRing {
  /** Of the region's epoch: another range needs another ring. */
  version: number
  #floor: Timestamp
  readonly #rows: VersionRow[] = []
  #bytes = 0

  /** `floor`: at least the highest commit that is applied already. */
  constructor(floor: Timestamp, version: number) {
    this.#floor = floor
    this.version = version
  }

  /** Changes at or below may be missing. */
  get floor(): Timestamp {
    return this.#floor
  }

  get rows(): number {
    return this.#rows.length
  }

  /** What an entry wrote. Gives the changes among it. */
  add(writes: readonly RegionWrite[]): readonly VersionRow[] {
    const added: VersionRow[] = []
    for (const write of writes) {
      if (write.row !== 'version') continue
      const { version } = write
      // One that is only marked by a rollback at its timestamp was told before.
      if (!isChange(version) || version.overlapped) continue
      // Copies: what it is given is part of a big buffer.
      const row = { ...version, key: version.key.slice(), value: version.value.slice() }
      this.#rows.splice(this.#above(row), 0, row)
      this.#bytes += versionBytes(row)
      added.push(row)
    }
    this.#trim()
    return added
  }

  /** Above `since` and at or below `until`; `since` is not below the floor. */
  within(range: Range, since: Timestamp, until: Timestamp): VersionRow[] {
    const found: VersionRow[] = []
    for (let at = this.#firstAbove(since); at < this.#rows.length; at++) {
      const row = this.#rows[at] as VersionRow
      if (row.commit > until) break
      if (holdsKey(range, row.key)) found.push(row)
    }
    return found
  }

  /** The first commit above `since` in a range. */
  lowest(range: Range, since: Timestamp): Timestamp | undefined {
    for (let at = this.#firstAbove(since); at < this.#rows.length; at++) {
      const row = this.#rows[at] as VersionRow
      if (holdsKey(range, row.key)) return row.commit
    }
    return undefined
  }

  /** Throws when the invariant above is broken. */
  audit(): void {
    let bytes = 0
    for (const [at, row] of this.#rows.entries()) {
      const before = this.#rows[at - 1]
      assert(before === undefined || inOrder(before, row) < 0, 'RING-I1: out of order')
      bytes += versionBytes(row)
    }
    assert(bytes === this.#bytes, 'RING-I1: the bytes are wrong')
  }

  #trim(): void {
    let gone = 0
    for (const row of this.#rows) {
      if (this.#rows.length - gone <= RING_ROWS_MAX && this.#bytes <= RING_BYTES_MAX) break
      this.#bytes -= versionBytes(row)
      this.#floor = later(this.#floor, row.commit)
      gone++
    }
    if (gone > 0) this.#rows.splice(0, gone)
  }

  /** Mostly at the end. */
  #above(row: VersionRow): number {
    let at = this.#rows.length
    while (at > 0 && inOrder(this.#rows[at - 1] as VersionRow, row) > 0) at--
    return at
  }

  #firstAbove(since: Timestamp): number {
    let low = 0
    let high = this.#rows.length
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.#rows[middle] as VersionRow).commit > since) high = middle
      else low = middle + 1
    }
    return low
  }
}

/** Rollbacks, and locks that wrote nothing, change nothing. */
export const isChange = ({ kind }: VersionRow): boolean => kind === 'put' || kind === 'delete'

function inOrder(a: VersionRow, b: VersionRow): number {
  if (a.commit !== b.commit) return a.commit < b.commit ? -1 : 1
  return compareBytes(b.key, a.key)
}
