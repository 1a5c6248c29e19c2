/**
 * The revisions table of a group as rows: versions written together share one, since a row of its own for
 * each takes LevelDB three times as long.
 *
 * Promises: a version lies in the last row that begins at or before it. Those that no reader can reach any
 * more are counted, until their rows are cleared. Leaves to others: when to write, and when to clear.
 */

import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { VersionWrite } from '../../../core/chainfire/kv/applied.ts'
import type { HistoryRow } from '../../../core/chainfire/kv/machine.ts'
import { compareRevisions, type RevisionId } from '../../../core/chainfire/mvcc/revision.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import { readRevisions, revisionsOp, versionBytes } from './revision-block.ts'

/**
 * A row holds at most so many bytes, or one version. So rows cost little beside
 * their bytes, and whoever reads one version has not much more to read: 50 µs.
 */
const ROW_BYTES = 32 * 1024
/** Rows that are read and written anew in one go: few versions may be many bytes. */
const MOST_REWRITTEN = 64

/** A row in which versions died. */
export interface DueRow {
  /** Under which it lies. */
  readonly first: RevisionId
  /** Nothing in it lives. */
  readonly dead: boolean
}

export class RevisionRows {
  readonly #keys: GroupKeys
  /** The version under which each row lies, ascending. */
  #mains: number[] = []
  #subs: number[] = []
  /** How many versions each row has, and how many of them are dead. */
  #held: number[] = []
  #dead: number[] = []
  /** No row before this one has dead versions. */
  #clean = 0

  constructor(keys: GroupKeys) {
    this.#keys = keys
  }

  /** The versions of a row that is there already, behind all that were found. */
  found(row: Row): readonly HistoryRow[] {
    const versions = readRevisions(this.#keys, ...row)
    this.#add(this.#keys.revisionIn(row[0]), versions.length)
    return versions
  }

  /** New rows behind all others, with `versions` in their order. */
  append(versions: readonly VersionWrite[]): StoreOp[] {
    const ops: StoreOp[] = []
    for (let from = 0; from < versions.length; ) {
      const { at } = versions[from] as VersionWrite
      const to = endOfRow(versions, from)
      this.#add(at, to - from)
      ops.push(revisionsOp(this.#keys, at, versions, from, to))
      from = to
    }
    return ops
  }

  /** The key of the row in which a version lies. */
  keyOf(at: RevisionId): Bytes {
    const row = this.#rowAt(at)
    const { main, sub } = row < 0 ? at : this.#firstOf(row)
    return this.#keys.revision(main, sub)
  }

  /** The rows of all versions between two revisions, both inclusive; the first may hold earlier ones, too. */
  range(from: number, to: number): KeyRange {
    return { from: this.keyOf({ main: from, sub: 0 }), to: this.#keys.revision(to + 1, 0) }
  }

  /** Nobody can reach these any more. */
  died(versions: readonly RevisionId[]): void {
    for (const at of versions) {
      const row = this.#rowAt(at)
      assert(row >= 0, 'every version lies in a row')
      this.#dead[row] = (this.#dead[row] as number) + 1
      this.#clean = Math.min(this.#clean, row)
    }
  }

  /** The first rows with dead versions, in order: at most as many as hold `versions`, and one at least if there is any. */
  due(versions: number): readonly DueRow[] {
    const due: DueRow[] = []
    let held = 0
    let rewritten = 0
    for (let row = this.#clean; row < this.#mains.length && held < versions; row++) {
      if (this.#dead[row] === 0) continue
      const dead = this.#dead[row] === this.#held[row]
      if (!dead && ++rewritten > MOST_REWRITTEN) break
      due.push({ first: this.#firstOf(row), dead })
      held += this.#held[row] as number
    }
    if (due.length === 0) this.#forgetGone()
    return due
  }

  /** Drops rows in which nothing lives, and writes the others anew without their dead; `found` holds those others. */
  clear(
    due: readonly DueRow[],
    found: readonly (Bytes | undefined)[],
    lives: (version: HistoryRow) => boolean,
  ): StoreOp[] {
    let next = 0
    return due.map(({ first, dead }): StoreOp => {
      const key = this.#keys.revision(first.main, first.sub)
      const living = dead ? [] : readRevisions(this.#keys, key, found[next++]).filter(lives)
      const row = this.#rowAt(first)
      this.#held[row] = living.length
      this.#dead[row] = 0
      // Those due are the first ones, in order.
      this.#clean = row + 1
      if (living.length === 0) return { type: 'delete', key }
      return revisionsOp(this.#keys, first, living.map(written))
    })
  }

  #add(first: RevisionId, versions: number): void {
    const last = this.#firstOf(this.#mains.length - 1)
    assert(compareRevisions(last, first) < 0, 'rows follow each other')
    this.#mains.push(first.main)
    this.#subs.push(first.sub)
    this.#held.push(versions)
    this.#dead.push(0)
  }

  #forgetGone(): void {
    const kept = (_: number, row: number): boolean => this.#held[row] !== 0
    this.#mains = this.#mains.filter(kept)
    this.#subs = this.#subs.filter(kept)
    this.#dead = this.#dead.filter(kept)
    this.#held = this.#held.filter(kept)
    this.#clean = this.#held.length
  }

  #firstOf(row: number): RevisionId {
    return { main: this.#mains[row] ?? 0, sub: this.#subs[row] ?? 0 }
  }

  /** The last row that begins at or before a version; -1 when all begin behind it. */
  #rowAt({ main, sub }: RevisionId): number {
    let low = 0
    let high = this.#mains.length
    while (low < high) {
      const middle = (low + high) >>> 1
      const there = this.#mains[middle] as number
      if (there < main || (there === main && (this.#subs[middle] as number) <= sub)) {
        low = middle + 1
      } else high = middle
    }
    return low - 1
  }
}

/** Where the row ends that begins with a version of a list. */
function endOfRow(versions: readonly VersionWrite[], from: number): number {
  let to = from
  let bytes = 0
  do bytes += versionBytes(versions[to++] as VersionWrite)
  while (to < versions.length && bytes + versionBytes(versions[to] as VersionWrite) <= ROW_BYTES)
  return to
}

const written = ({ at, key, kv }: HistoryRow): VersionWrite =>
  kv === undefined ? { row: 'tombstone', at, key } : { row: 'put', at, kv }
