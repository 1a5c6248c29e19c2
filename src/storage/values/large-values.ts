/**
 * A store that keeps the large values of one *area* of keys in append-only files, and pointers to
 * them in LevelDB, which would otherwise log, compress and rewrite them. See Lu et al., "WiscKey",
 * FAST 2016.
 *
 * Each shard that uses the area has such a store. This file has the reads. `value-writer.ts` has
 * the writes, and `collector.ts` frees the space of values that were deleted or replaced.
 *
 * The collector may run on another thread, and may remove a file just after a read has found a
 * pointer to it. By then the row has a new pointer, or is gone. So a read that misses a file reads
 * its rows again, and reports damage only if it then needs the same files.
 */

import type { Bytes } from '../../base/bytes.ts'
import { CorruptRecord } from '../record.ts'
import {
  type Callback,
  contains,
  countWithin,
  type KeyRange,
  omittedBytesOf,
  type Page,
  type PageLimit,
  type Replacement,
  type Row,
  type SizedStore,
  type StoreOp,
  type StoreStats,
  shortenedRow,
} from '../store.ts'
import { overlap } from './area.ts'
import { Collector, type CollectorOptions } from './collector.ts'
import { decodePointer, headerRecordOf, type Pointer } from './pointer.ts'
import { readWriter } from './progress.ts'
import { ValueLog } from './value-log.ts'
import { ValueWriter } from './value-writer.ts'

export type ValueLimits = CollectorOptions['limits']

type Pointers = readonly (Pointer | undefined)[]

/** The rows from which `sizeOf` estimates how much of a range is in files. */
const SAMPLE_LIMIT: PageLimit = { rows: 64, bytes: 64 * 1024 }

export class LargeValues implements SizedStore {
  readonly #options: CollectorOptions
  readonly #store: SizedStore
  readonly #log: ValueLog
  readonly #writer: ValueWriter
  /** Only the area's last writer has one. */
  readonly #collector: Collector | undefined
  /** The writer's `freedBytes` at the last check. */
  #checkedBytes: number
  /** The bytes in files per row of the last page. */
  #fileBytesPerRow = 0
  /** Caches the number of files until the next check, because counting lists the directory. */
  #fileCount: number | undefined

  /** Throws `CorruptRecord`. */
  constructor(options: CollectorOptions) {
    const { store, files, area, limits } = options
    const { index, count } = area.writer
    const progress = readWriter(store, area.series, index)
    this.#options = options
    this.#store = store
    this.#log = new ValueLog(files, limits.segmentBytes, area, progress.head)
    this.#writer = new ValueWriter(store, area, this.#log, progress)
    if (index === count - 1) this.#collector = new Collector(options, this.#log, this.#writer)
    this.#checkedBytes = progress.freedBytes
  }

  /** Tells the collector that the files of earlier runs get no more values from this shard. */
  sealEarlierFiles(done: Callback<void>): void {
    if (this.#options.files.list().length > 0) this.#writer.seal(done)
  }

  /** On the shard that collects, fails if a file is missing or cut short. */
  checkFiles(done: Callback<void>): void {
    if (this.#collector && this.#options.area.recordsSizes) this.#collector.checkFiles(done)
    else done(undefined)
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.#writer.commit(ops, done)
  }

  /** The stores of a shard's areas wrap each other, so this passes on another area's call. */
  replace(replacements: readonly Replacement[], done: Callback<void>): void {
    this.#store.replace(replacements, done)
  }

  get(key: Bytes): Bytes | undefined {
    for (let failed: Pointers = []; ; ) {
      const stored = this.#store.get(key)
      const pointer = this.#pointerOf(key, stored)
      try {
        return pointer === undefined ? stored : this.#log.read(pointer)
      } catch (error) {
        if (!this.#mayHaveMoved(error, [pointer], failed)) throw error
        failed = [pointer]
      }
    }
  }

  getMany(
    keys: readonly Bytes[],
    done: Callback<readonly (Bytes | undefined)[]>,
    failed: Pointers = [],
  ): void {
    this.#store.getMany(keys, (error, stored = []) => {
      if (error !== undefined) return done(error)
      const pointers = orFail(done, () => keys.map((key, i) => this.#pointerOf(key, stored[i])))
      if (pointers === undefined) return
      const values = [...stored]
      this.#log.fetch(pointers, values, (error) => {
        if (this.#mayHaveMoved(error, pointers, failed)) this.getMany(keys, done, pointers)
        else done(error, values)
      })
    })
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    if (!overlap(range, this.#options.area.range)) this.#store.scan(range, limit, done)
    else if (limit.omitsValues) this.#scanHeaders(range, limit, done)
    else this.#scanValues(range, limit, done, [])
  }

  /** On the shard that collects, it also collects the files of the whole area. */
  compact(range: KeyRange, done: Callback<void>): void {
    const compactRows = (error?: Error): void =>
      error === undefined ? this.#store.compact(range, done) : done(error)
    if (this.#collector && overlap(range, this.#options.area.range))
      this.#collector.collect(compactRows)
    else compactRows()
  }

  /**
   * Starts a collection if one is due. `passedMs` is the time since the last call. `onError` is
   * called if the collection fails.
   */
  check(passedMs: number, onError: (error: Error) => void): void {
    this.#fileCount = undefined
    this.#checkedBytes = this.#writer.freedBytes
    this.#collector?.check(passedMs, onError)
  }

  /** Whether this shard has freed so much that the next check should not wait for its time. */
  get needsCheck(): boolean {
    return this.#writer.freedBytes - this.#checkedBytes >= this.#options.limits.reclaimBytes
  }

  /** Includes the range's values in files, which it estimates from the first rows. */
  sizeOf(range: KeyRange, done: Callback<number>): void {
    this.#store.sizeOf(range, (error, rowBytes = 0) => {
      if (error !== undefined || !overlap(range, this.#options.area.range))
        return done(error, rowBytes)
      this.#scanHeaders(range, SAMPLE_LIMIT, (error, sample) =>
        done(error, rowBytes + this.#estimateFileBytes(sample?.rows ?? [], rowBytes)),
      )
    })
  }

  stats(): StoreStats {
    return this.#store.stats()
  }

  /** Calls back once nothing is in flight. A running collection is interrupted. */
  close(done: () => void): void {
    const closeWriter = (): void => this.#writer.close(done)
    if (this.#collector === undefined) closeWriter()
    else this.#collector.close(closeWriter)
  }

  #scanValues(range: KeyRange, limit: PageLimit, done: Callback<Page>, failed: Pointers): void {
    // LevelDB would fill the page with pointers, of which only a few have room for their values.
    const fitting = Math.ceil((limit.bytes + 1) / this.#fileBytesPerRow)
    const rowLimit = { rows: Math.min(limit.rows, fitting), bytes: limit.bytes }
    this.#store.scan(range, rowLimit, (error, stored = { rows: [], more: false }) => {
      if (error !== undefined) return done(error)
      const { rows, more } = stored
      const all = orFail(done, () => rows.map(([key, value]) => this.#pointerOf(key, value)))
      if (all === undefined) return
      const fileBytes = all.reduce((sum, pointer) => sum + (pointer?.length ?? 0), 0)
      this.#fileBytesPerRow = fileBytes / Math.max(1, rows.length)
      if (fileBytes === 0) return done(undefined, stored)
      const sizes = rows.map(([key, value], i) => key.length + (all[i] ?? value).length)
      const page = rows.slice(0, countWithin(sizes, limit.bytes))
      const pointers = all.slice(0, page.length)
      const values = page.map(([, value]) => value)
      this.#log.fetch(pointers, values, (error) => {
        if (this.#mayHaveMoved(error, pointers, failed))
          return this.#scanValues(range, limit, done, pointers)
        done(error, {
          rows: page.map(([key], i) => [key, values[i] as Bytes]),
          more: more || page.length < rows.length,
        })
      })
    })
  }

  #scanHeaders(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    const withHeader = (row: Row): Row => {
      const [key, stored] = row
      const pointer = this.#pointerOf(key, stored)
      if (pointer === undefined) return row
      const record = headerRecordOf(key, stored)
      return shortenedRow(key, record, pointer.length - record.length)
    }
    this.#store.scan(range, limit, (error, page = { rows: [], more: false }) => {
      if (error !== undefined) return done(error)
      const rows = orFail(done, () => page.rows.map(withHeader))
      if (rows !== undefined) done(undefined, { rows, more: page.more })
    })
  }

  #estimateFileBytes(sample: readonly Row[], rowBytes: number): number {
    const sampled = sample.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    const omitted = sample.reduce((sum, row) => sum + (omittedBytesOf(row) ?? 0), 0)
    if (omitted === 0) return 0
    const { files, limits } = this.#options
    this.#fileCount ??= files.list().length
    // The size of all files caps the estimate, because one huge value in the sample would make a
    // range of small rows look huge.
    return Math.min((rowBytes * omitted) / sampled, this.#fileCount * limits.segmentBytes)
  }

  /** Whether a read of `pointers` should be repeated. `failed` are those of its last attempt. */
  #mayHaveMoved(error: unknown, pointers: Pointers, failed: Pointers): boolean {
    if (!(error instanceof CorruptRecord)) return false
    const filesOf = (all: Pointers) => new Set(all.map((pointer) => pointer?.segment))
    const hasMoved = filesOf(pointers).symmetricDifference(filesOf(failed)).size > 0
    if (hasMoved) this.#options.mark?.('values.read-again')
    return hasMoved
  }

  #pointerOf(key: Bytes, stored: Bytes | undefined): Pointer | undefined {
    return contains(this.#options.area.range, key) ? decodePointer(key, stored) : undefined
  }
}

/** If `compute` throws, calls `fail` and returns undefined. */
function orFail<T>(fail: (error: Error) => void, compute: () => T): T | undefined {
  try {
    return compute()
  } catch (error) {
    fail(error as Error)
    return undefined
  }
}
