/**
 * A shard's segments, and the index of their live rows. A row is live until a later record or a
 * LevelDB batch writes its key.
 *
 * LevelDB holds two kinds of rows about the segments. One has the range of records that must exist.
 * The others list the segment rows that LevelDB batches have made obsolete, and are written in those
 * batches. Recovery replays the segments and leaves out these rows.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts'
import { type Bytes, keyBytes } from '../../base/bytes.ts'
import { OrderedMap } from '../../base/ordered-map.ts'
import type { Log } from '../../base/ports.ts'
import { obsoleteRowsKey, segmentRangeKey } from '../keyspace.ts'
import { DamagedStore, openRecord, sealRecord } from '../record.ts'
import { type Callback, keyToString, type PutOp, type Store, type StoreOp } from '../store.ts'
import { batchOf, encodeRecord, parseSegment, rowsOf } from './format.ts'

export interface Segment {
  /** The number of its first record. */
  readonly id: number
  bytes: number
  rows: number
  readonly live: Set<LiveRow>
  /** The number of LevelDB rows that list its obsolete rows. */
  obsoleteLists: number
}

export interface LiveRow {
  /** The key, converted by `keyToString`. */
  readonly name: string
  readonly segment: Segment
  /** The position of the value in the file. */
  readonly offset: number
  readonly length: number
}

export class SegmentLog {
  readonly index = new OrderedMap<LiveRow>()
  /** Oldest first. */
  readonly segments: Segment[] = []
  readonly #files: SegmentFiles
  readonly #shard: number
  /** All records before this one are durable. */
  #nextRecord = 0

  constructor(files: SegmentFiles, shard: number) {
    this.#files = files
    this.#shard = shard
  }

  /**
   * Replays the segments and discards a torn last record. `lastBatch` is the shard's last batch in
   * `store`. Returns the retired segments whose files remain. Throws `DamagedStore` or `CorruptRecord`.
   */
  recover(store: Store, lastBatch: number, log: Log): readonly number[] {
    const [first = 0, end = 0] = readNumbers(store, segmentRangeKey(this.#shard)) ?? []
    const ids = this.#files.list()
    this.#nextRecord = first
    let tail: { readonly id: number; readonly length: number; readonly torn: boolean } | undefined
    for (const id of ids.filter((each) => each >= first)) {
      if (id !== this.#nextRecord) throw this.#missingRecord()
      const file = this.#files.readAll(id)
      const { records, length, damaged } = parseSegment(file)
      tail = { id, length, torn: length < file.length }
      const wasSynced = id !== ids.at(-1) || id + records.length < end
      if (damaged || (tail.torn && wasSynced)) {
        throw new DamagedStore(`${this.#files.pathOf(id)} has a damaged record at byte ${length}`)
      }
      this.#replay(id, records, store, lastBatch)
    }
    if (this.#nextRecord < end) throw this.#missingRecord()
    if (tail?.torn) {
      log.warn(
        { file: this.#files.pathOf(tail.id), at: tail.length },
        'dropping a torn write at the end of the log, probably after a power failure',
      )
    }
    // This also syncs a complete last record, which may only be in the page cache.
    if (tail !== undefined) this.#files.truncate(tail.id, tail.length)
    return ids.filter((id) => id < first)
  }

  startSegment(): Segment {
    const id = this.#nextRecord
    const segment = { id, bytes: 0, rows: 0, live: new Set<LiveRow>(), obsoleteLists: 0 }
    this.segments.push(segment)
    return segment
  }

  /** Appends one record to the last segment. One append may be in flight. */
  append(ops: readonly PutOp[], lastBatch: number, done: Callback<void>): void {
    const segment = this.segments.at(-1) as Segment
    const record = encodeRecord(ops, segment.bytes, lastBatch)
    this.#files.append(segment.id, segment.bytes, record, (error) => {
      if (error === undefined) this.#addRecord(segment, record)
      done(error)
    })
  }

  /** Reads a row, and blocks the thread meanwhile. */
  read({ name, segment, offset, length }: LiveRow): PutOp {
    return { type: 'put', key: keyBytes(name), value: this.#files.read(segment.id, offset, length) }
  }

  /**
   * Returns the operations that record, in a LevelDB batch, that it replaces these live rows. Call
   * `forget` once it is durable.
   */
  obsoleteOps(rows: readonly LiveRow[]): StoreOp[] {
    return [...Map.groupBy(rows, (row) => row.segment)].map(([segment, obsolete]) => {
      const key = obsoleteRowsKey(this.#shard, segment.id, segment.obsoleteLists++)
      const offsets = obsolete.map((row) => row.offset)
      return numbersOp(key, offsets)
    })
  }

  /** Removes rows from the index, unless a later record has replaced them. */
  forget(rows: readonly LiveRow[]): void {
    for (const row of rows) if (row.segment.live.delete(row)) this.index.delete(row.name)
  }

  /** The operation that records which records must exist. Every LevelDB batch includes it. */
  rangeOp(): StoreOp {
    const first = this.segments[0]?.id ?? this.#nextRecord
    return numbersOp(segmentRangeKey(this.#shard), [first, this.#nextRecord])
  }

  /**
   * Drops the oldest segment, which must have no live rows. Returns operations for the next LevelDB
   * batch. Remove the file once that is durable.
   */
  dropOldest(): StoreOp[] {
    const { id, obsoleteLists } = this.segments.shift() as Segment
    return Array.from({ length: obsoleteLists }, (_, n) => ({
      type: 'delete',
      key: obsoleteRowsKey(this.#shard, id, n),
    }))
  }

  #replay(id: number, records: readonly Bytes[], store: Store, lastBatch: number): void {
    const segment = this.startSegment()
    for (const record of records) {
      if (batchOf(record) > lastBatch) {
        const problem = `batch ${batchOf(record)} is not on disk, but a later write is`
        throw new DamagedStore(`shard ${this.#shard} lost writes: ${problem}`)
      }
      this.#addRecord(segment, record)
    }
    const obsolete = new Set<number>()
    for (; ; segment.obsoleteLists++) {
      const offsets = readNumbers(store, obsoleteRowsKey(this.#shard, id, segment.obsoleteLists))
      if (offsets === undefined) break
      for (const offset of offsets) obsolete.add(offset)
    }
    this.forget([...segment.live].filter((row) => obsolete.has(row.offset)))
  }

  #addRecord(segment: Segment, record: Bytes): void {
    for (const { key, offset, length } of rowsOf(record)) {
      const row = { name: keyToString(key), segment, offset, length }
      const replaced = this.index.get(row.name)
      replaced?.segment.live.delete(replaced)
      this.index.set(row.name, row)
      segment.live.add(row)
      segment.rows++
    }
    segment.bytes += record.length
    this.#nextRecord++
  }

  #missingRecord(): DamagedStore {
    const previous = this.segments.at(-1)
    const problem = `${this.#files.pathOf(this.#nextRecord)} is missing`
    const cut = previous ? `, or ${this.#files.pathOf(previous.id)} has lost its end` : ''
    return new DamagedStore(`shard ${this.#shard} lost writes: ${problem}${cut}`)
  }
}

function numbersOp(key: Bytes, numbers: readonly number[]): StoreOp {
  const writer = new ByteWriter(new Uint8Array(8 * numbers.length))
  for (const number of numbers) writer.varint(number)
  return { type: 'put', key, value: sealRecord(key, writer.written) }
}

function readNumbers(store: Store, key: Bytes): number[] | undefined {
  const value = store.get(key)
  if (value === undefined) return undefined
  const reader = new ByteReader(openRecord(key, value))
  const numbers: number[] = []
  while (reader.remaining > 0) numbers.push(reader.varint())
  return numbers
}

/**
 * The interface of one shard's segment files. The shard's records are numbered consecutively, and a
 * segment is identified by the number of its first record. Methods without a callback block the
 * thread, and throw if they fail.
 */
export interface SegmentFiles {
  /** The existing segments, ascending. */
  list(): readonly number[]
  /** For messages. */
  pathOf(segment: number): string
  readAll(segment: number): Bytes
  read(segment: number, offset: number, length: number): Bytes
  /** Cuts a file to `length` bytes, and makes it and its name durable. Only for recovery. */
  truncate(segment: number, length: number): void
  /** Writes at the end of a file, which is at `offset`, and syncs. Creates the file if needed. */
  append(segment: number, offset: number, bytes: Bytes, done: Callback<void>): void
  /** The file may reappear after a crash. */
  remove(segment: number, done: Callback<void>): void
}
