/**
 * A region's most recent changes, kept in memory while it has change feed subscribers.
 *
 * RING-I1: the buffer holds every put and delete above the floor, by ascending commit timestamp and
 * then by descending key, like a reverse scan.
 */

import { assert } from '../../../base/assert.ts'
import { binarySearch } from '../../../base/binary-search.ts'
import { compareBytes, copyBytes } from '../../../base/bytes.ts'
import { containsKey, type Range } from './descriptor.ts'
import { MAX_BUFFERED_CHANGE_BYTES, MAX_BUFFERED_CHANGES } from './limits.ts'
import { isPutOrDelete, type RegionWrite, type VersionRow, versionBytes } from './rows.ts'
import { laterTs } from './timestamps.ts'
import type { Timestamp } from './types.ts'

export class ChangeBuffer {
  /** The region's epoch version. The buffer is invalid for any other key range. */
  version: number
  #floor: Timestamp
  readonly #rows: VersionRow[] = []
  #bytes = 0

  /** `floor` must be at least the highest applied commit timestamp. */
  constructor(floor: Timestamp, version: number) {
    this.#floor = floor
    this.version = version
  }

  /** Changes at or below this may be missing. */
  get floor(): Timestamp {
    return this.#floor
  }

  get rows(): number {
    return this.#rows.length
  }

  /** Adds the changes among an entry's writes, and returns them. */
  add(writes: readonly RegionWrite[]): readonly VersionRow[] {
    const added: VersionRow[] = []
    for (const write of writes) {
      if (write.row !== 'version') continue
      const { version } = write
      // An overlapped rollback rewrites a version that was already added.
      if (!isPutOrDelete(version) || version.overlapped) continue
      // Copy, so as not to retain the entry's buffer.
      const row = { ...version, key: copyBytes(version.key), value: copyBytes(version.value) }
      this.#bytes += versionBytes(row)
      added.push(row)
    }
    this.#merge(added.toSorted(compareChanges))
    this.#trim()
    return added
  }

  /** Returns the changes in (since, until]. `since` must not be below the floor. */
  within(range: Range, since: Timestamp, until: Timestamp): VersionRow[] {
    const found: VersionRow[] = []
    for (let index = this.#firstAbove(since); index < this.#rows.length; index++) {
      const row = this.#rows[index] as VersionRow
      if (row.commitTs > until) break
      if (containsKey(range, row.key)) found.push(row)
    }
    return found
  }

  /** Returns the lowest commit timestamp above `since` in the range. */
  lowest(range: Range, since: Timestamp): Timestamp | undefined {
    for (let index = this.#firstAbove(since); index < this.#rows.length; index++) {
      const row = this.#rows[index] as VersionRow
      if (containsKey(range, row.key)) return row.commitTs
    }
    return undefined
  }

  /** Checks RING-I1. */
  checkInvariants(): void {
    let bytes = 0
    for (const [index, row] of this.#rows.entries()) {
      const previous = this.#rows[index - 1]
      assert(
        previous === undefined || compareChanges(previous, row) < 0,
        'RING-I1: rows must be sorted',
      )
      bytes += versionBytes(row)
    }
    assert(bytes === this.#bytes, 'RING-I1: the byte count must match the rows')
  }

  #trim(): void {
    let evicted = 0
    for (const row of this.#rows) {
      if (
        this.#rows.length - evicted <= MAX_BUFFERED_CHANGES &&
        this.#bytes <= MAX_BUFFERED_CHANGE_BYTES
      )
        break
      this.#bytes -= versionBytes(row)
      this.#floor = laterTs(this.#floor, row.commitTs)
      evicted++
    }
    if (evicted > 0) this.#rows.splice(0, evicted)
  }

  /** Merges from the end, where most rows belong. */
  #merge(sorted: readonly VersionRow[]): void {
    const rows = this.#rows
    let old = rows.length
    for (const row of sorted) rows.push(row)
    for (let next = sorted.length; next > 0; next--) {
      const row = sorted[next - 1] as VersionRow
      for (; old > 0 && compareChanges(rows[old - 1] as VersionRow, row) > 0; old--) {
        rows[old + next - 1] = rows[old - 1] as VersionRow
      }
      rows[old + next - 1] = row
    }
  }

  #firstAbove(since: Timestamp): number {
    return binarySearch(this.#rows.length, (i) => (this.#rows[i] as VersionRow).commitTs > since)
  }
}

function compareChanges(a: VersionRow, b: VersionRow): number {
  if (a.commitTs !== b.commitTs) return a.commitTs < b.commitTs ? -1 : 1
  return compareBytes(b.key, a.key)
}
