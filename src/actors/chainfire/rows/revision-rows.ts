import { decodeRevisionKey, revisionKey } from './keys.ts'
import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { VersionWrite } from '../../../core/chainfire/kv/applied.ts'
import type { HistoryRow } from '../../../core/chainfire/kv/machine.ts'
import { compareRevisions, type RevisionId } from '../../../core/chainfire/mvcc/revision.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import { readRevisions, revisionsOp, versionBytes } from './revision-block.ts'

/** Maximum size of a row with several versions. Reading such a row takes about 50 µs. */
const ROW_BYTES = 32 * 1024
/** Bounds the I/O of one compaction step: even a few versions can be large. */
const MOST_REWRITTEN = 64

/** A row that contains dead versions. */
export interface DueRow {
  /** The row's key. */
  readonly first: RevisionId
  /** Whether all its versions are dead. */
  readonly dead: boolean
}

/**
 * The in-memory index of a group's revision rows. A version is in the last row that starts at or
 * before it. The index counts each row's dead (compacted) versions until the row is deleted or
 * rewritten.
 */
export class RevisionRows {
  readonly #keys: GroupKeys
  /** The key of each row, ascending. */
  #mains: number[] = []
  #subs: number[] = []
  /** The number of versions in each row, and how many of them are dead. */
  #held: number[] = []
  #dead: number[] = []
  /** No row before this index has dead versions. */
  #clean = 0

  constructor(keys: GroupKeys) {
    this.#keys = keys
  }

  /** Indexes an existing row and returns its versions. Rows must be loaded in order. */
  found(row: Row): readonly HistoryRow[] {
    const versions = readRevisions(this.#keys, ...row)
    this.#add(decodeRevisionKey(this.#keys, row[0]), versions.length)
    return versions
  }

  /** Packs `versions`, which must be ascending, into new rows. */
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

  /** Returns the key of the row that contains a version. */
  keyOf(at: RevisionId): Bytes {
    const row = this.#rowAt(at)
    const { main, sub } = row < 0 ? at : this.#firstOf(row)
    return revisionKey(this.#keys, main, sub)
  }

  /**
   * Returns the rows of revisions `from` to `to`, inclusive. The first row may also contain earlier
   * versions.
   */
  range(from: number, to: number): KeyRange {
    return { from: this.keyOf({ main: from, sub: 0 }), to: revisionKey(this.#keys, to + 1, 0) }
  }

  /** Records that compaction removed these versions from the key index. */
  died(versions: readonly RevisionId[]): void {
    for (const at of versions) {
      const row = this.#rowAt(at)
      assert(row >= 0, 'every version is in a row')
      this.#dead[row] = (this.#dead[row] as number) + 1
      this.#clean = Math.min(this.#clean, row)
    }
  }

  /** Returns the first rows with dead versions, until they contain at least `versions` versions. */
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

  /**
   * Deletes the completely dead rows among `rows`, and rewrites the others without their dead
   * versions. `values` are the stored values of those others.
   */
  clear(
    due: readonly DueRow[],
    found: readonly (Bytes | undefined)[],
    lives: (version: HistoryRow) => boolean,
  ): StoreOp[] {
    let next = 0
    return due.map(({ first, dead }): StoreOp => {
      const key = revisionKey(this.#keys, first.main, first.sub)
      const living = dead ? [] : readRevisions(this.#keys, key, found[next++]).filter(lives)
      const row = this.#rowAt(first)
      this.#held[row] = living.length
      this.#dead[row] = 0
      // `compactable` returns the first such rows, in order.
      this.#clean = row + 1
      if (living.length === 0) return { type: 'delete', key }
      return revisionsOp(this.#keys, first, living.map(written))
    })
  }

  #add(first: RevisionId, versions: number): void {
    const last = this.#firstOf(this.#mains.length - 1)
    assert(compareRevisions(last, first) < 0, 'rows must be added in order')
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

  /** Returns the index of the last row that starts at or before a version, or -1. */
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

/** Returns the exclusive end of the row that starts with `versions[from]`. */
function endOfRow(versions: readonly VersionWrite[], from: number): number {
  let to = from
  let bytes = 0
  do bytes += versionBytes(versions[to++] as VersionWrite)
  while (to < versions.length && bytes + versionBytes(versions[to] as VersionWrite) <= ROW_BYTES)
  return to
}

const written = ({ at, key, kv }: HistoryRow): VersionWrite =>
  kv === undefined ? { row: 'tombstone', at, key } : { row: 'put', at, kv }
