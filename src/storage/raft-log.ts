/**
 * Stores a group's Raft state: the hard state, the log base and the log entries.
 *
 * Entries that are persisted together share a row, keyed by the index of the first, so a large
 * batch needs few puts and few deletes. Rows have no gaps or overlaps: a truncation inside a row
 * rewrites its remaining prefix. Compaction deletes only complete rows, and not all at once, so the first
 * rows may start before the log does.
 */

import { binarySearch } from '../base/binary-search.ts'
import { type Bytes, getUint64, putUint64 } from '../base/bytes.ts'
import { type PeerId, peerId } from '../base/ids.ts'
import { decodeEntries, encodedEntryBytes, encodeEntriesInto } from '../core/raft/entry-block.ts'
import type { Entry, HardState, SnapshotMeta } from '../core/raft/types.ts'
import type { GroupKeys } from './keyspace.ts'
import {
  allocateRecord,
  CorruptRecord,
  openRecord,
  RECORD_HEADER_BYTES,
  sealInPlace,
  sealRecord,
} from './record.ts'
import type { KeyRange, Row, StoreOp } from './store.ts'

/** Peer IDs start at 1. */
const NO_VOTE = 0

/** Writes only the log base. For bootstrap and snapshot installation. */
export function baseOp(keys: GroupKeys, base: SnapshotMeta): StoreOp {
  return putRow(keys.logBase(), packBase(base))
}

export function hardStateOp(keys: GroupKeys, state: HardState): StoreOp {
  return putRow(keys.hardState(), packHardState(state))
}

export function readHardState(keys: GroupKeys, value: Bytes): HardState {
  const key = keys.hardState()
  const payload = openRecord(key, value)
  if (payload.length !== 24)
    throw new CorruptRecord(`hard state has ${payload.length} bytes, not 24`)
  const vote = getUint64(payload, 8)
  return {
    term: getUint64(payload, 0),
    vote: vote === NO_VOTE ? undefined : peerId(vote),
    commit: getUint64(payload, 16),
  }
}

export function readBase(keys: GroupKeys, value: Bytes): SnapshotMeta {
  const payload = openRecord(keys.logBase(), value)
  return JSON.parse(new TextDecoder().decode(payload)) as SnapshotMeta
}

function putRow(key: Bytes, payload: Bytes): StoreOp {
  return { type: 'put', key, value: sealRecord(key, payload) }
}

function packHardState(state: HardState): Bytes {
  const payload = new Uint8Array(24)
  putUint64(payload, 0, state.term)
  putUint64(payload, 8, state.vote ?? (NO_VOTE as PeerId))
  putUint64(payload, 16, state.commit)
  return payload
}

/** JSON, because the row is small and rarely written. */
function packBase(base: SnapshotMeta): Bytes {
  return new TextEncoder().encode(JSON.stringify(base))
}

/**
 * The maximum size of a row with several entries. It bounds read amplification for slow followers.
 */
const ROW_BYTES = 16 * 1024

/** The contents of Raft's `persist` effect. */
interface LogUpdate {
  readonly hardState: HardState | undefined
  /** The inclusive range of conflicting entries to delete. */
  readonly truncate: { readonly from: number; readonly to: number } | undefined
  /** Appended after the truncation. */
  readonly entries: readonly Entry[]
}

/** Reads a value, including writes that are not durable yet. */
type ReadValue = (key: Bytes) => Bytes | undefined

interface LogRow {
  /** The index of its first entry. */
  readonly first: number
  readonly bytes: number
}

export class LogRows {
  readonly #keys: GroupKeys
  /** In ascending order. */
  #rows: LogRow[]

  constructor(keys: GroupKeys, existing: readonly LogRow[] = []) {
    this.#keys = keys
    this.#rows = [...existing]
  }

  /** Returns the operations for a `persist` effect. They must be written atomically. */
  persist({ truncate, entries, hardState }: LogUpdate, read: ReadValue): StoreOp[] {
    const ops = truncate === undefined ? [] : this.#truncate(truncate.from, read)
    this.#append(entries, ops)
    if (hardState) ops.push(hardStateOp(this.#keys, hardState))
    return ops
  }

  /** The number of rows that have no entry after `base`. The last row always stays. */
  obsoleteRows(base: SnapshotMeta): number {
    return Math.max(0, this.#rowAt(base.index + 1))
  }

  /** Records the new log base, and deletes the first `maxRows` of the obsolete rows. */
  compact(base: SnapshotMeta, maxRows = Number.POSITIVE_INFINITY): StoreOp[] {
    const obsolete = Math.min(maxRows, this.obsoleteRows(base))
    const ops = this.#rows.splice(0, obsolete).map((row) => this.#delete(row))
    ops.push(baseOp(this.#keys, base))
    return ops
  }

  /** The key range of the rows that contain entries `from` to `to`, inclusive. */
  range(from: number, to: number): KeyRange {
    const first = this.#rows[this.#rowAt(from)]?.first ?? from
    return { from: this.#keys.entry(first), to: this.#keys.entry(to + 1) }
  }

  /** Forgets all rows, after a snapshot has replaced the log. */
  clear(): void {
    this.#rows = []
  }

  #truncate(from: number, read: ReadValue): StoreOp[] {
    const row = this.#rowAt(from)
    const first = this.#rows[row]?.first
    if (first === undefined) return []
    const ops = this.#rows.splice(row).map((each) => this.#delete(each))
    if (first < from) this.#append(this.#readPrefix(first, from, read), ops)
    return ops
  }

  /** Reads the entries of a row whose index is below `end`. */
  #readPrefix(first: number, end: number, read: ReadValue): readonly Entry[] {
    const key = this.#keys.entry(first)
    const value = read(key)
    if (value === undefined) throw new CorruptRecord(`log entries from ${first} are missing`)
    return readEntries(this.#keys, [key, value]).filter((entry) => entry.index < end)
  }

  #append(entries: readonly Entry[], ops: StoreOp[]): void {
    for (let from = 0; from < entries.length; ) {
      let to = from
      let bytes = 0
      do bytes += encodedEntryBytes(entries[to++] as Entry)
      while (to < entries.length && bytes + encodedEntryBytes(entries[to] as Entry) <= ROW_BYTES)
      ops.push(this.#put(entries, from, to, bytes))
      from = to
    }
  }

  #put(entries: readonly Entry[], from: number, to: number, bytes: number): StoreOp {
    const { index } = entries[from] as Entry
    const key = this.#keys.entry(index)
    const record = allocateRecord(bytes)
    encodeEntriesInto(record, RECORD_HEADER_BYTES, entries, from, to)
    this.#rows.push({ first: index, bytes })
    return { type: 'put', key, value: sealInPlace(key, record) }
  }

  #delete({ first, bytes }: LogRow): StoreOp {
    return { type: 'delete', key: this.#keys.entry(first), frees: bytes }
  }

  /** The position of the last row that starts at or before `index`, or -1. */
  #rowAt(index: number): number {
    const rows = this.#rows
    return binarySearch(rows.length, (i) => (rows[i] as LogRow).first > index) - 1
  }
}

/** Decodes one log row. Throws `CorruptRecord`. */
export function readEntries(keys: GroupKeys, row: Row): readonly Entry[] {
  const [key, value] = row
  const entries = decodeEntries(openRecord(key, value), keys.entryIndex(key))
  if (entries === undefined) throw new CorruptRecord('a log row cannot be decoded')
  return entries
}

/** Rebuilds the log from its rows, in key order. Throws `CorruptRecord` on a gap or an overlap. */
export class RaftLogReader {
  readonly #keys: GroupKeys
  readonly #base: SnapshotMeta
  readonly #entries: Entry[] = []
  readonly #rows: LogRow[] = []

  constructor(keys: GroupKeys, base: SnapshotMeta) {
    this.#keys = keys
    this.#base = base
  }

  /** Skips entries at or before the base, which the first rows may still contain. */
  add(rows: readonly Row[]): void {
    for (const row of rows) {
      this.#rows.push({ first: this.#keys.entryIndex(row[0]), bytes: row[1].length })
      for (const entry of readEntries(this.#keys, row)) this.#addEntry(entry)
    }
  }

  /** Returns the log after the base. Throws if it ends before the applied index. */
  finish(applied: number): { readonly entries: readonly Entry[]; readonly rows: LogRows } {
    const last = this.#base.index + this.#entries.length
    if (last < applied) {
      throw new CorruptRecord(`the log ends at ${last}, but ${applied} was already applied`)
    }
    return { entries: this.#entries, rows: new LogRows(this.#keys, this.#rows) }
  }

  #addEntry(entry: Entry): void {
    if (entry.index <= this.#base.index) return
    const expected = this.#base.index + this.#entries.length + 1
    if (entry.index !== expected) {
      const problem =
        entry.index < expected
          ? `log entry ${entry.index} is duplicated`
          : `log entries ${expected} to ${entry.index - 1} are missing`
      throw new CorruptRecord(problem)
    }
    this.#entries.push(entry)
  }
}
