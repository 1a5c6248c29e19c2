/**
 * Frees the space of dead values in the files of one area. One shard runs the collector, and it
 * collects the files of all writers. `collection-policy.ts` decides when, and which.
 *
 * A *pass* has three steps:
 *
 * 1. It finds the *sealed* files: those to which their writers have stopped appending. No new
 *    pointer to such a file can appear, so a value to which no pointer refers is dead for good.
 * 2. It reads all pointers of the area, and counts the live bytes of each file.
 * 3. It reads the pointers again, copies the live values of the chosen files to a new file, and
 *    removes each file once nothing points to it.
 *
 * Other shards go on writing meanwhile. A pointer is therefore *replaced* only if it is still the
 * one that the pass has read. A plain put could bring back a row that has just been deleted.
 *
 * A crash may interrupt a pass at any point. The garbage counts as collected only at the end, so
 * the pass is then repeated.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { Mark } from '../../base/marks.ts'
import { type Procedure, perform, runProcedure } from '../procedure.ts'
import { DamagedStore, openRecord } from '../record.ts'
import type { SegmentFiles } from '../segments/files.ts'
import { Steps } from '../steps.ts'
import {
  BACKGROUND_PAGE_LIMIT,
  type Callback,
  countWithin,
  DEFAULT_PAGE_LIMIT,
  type KeyRange,
  type Page,
  rangeAfter,
  type SizedStore,
} from '../store.ts'
import type { OpenArea } from './area.ts'
import { type CollectionLimits, chooseFiles, duePass, type FileUse } from './collection-policy.ts'
import { decodePointer, type Pointer } from './pointer.ts'
import {
  collectorOp,
  decodeFileSize,
  decodeWriter,
  fileSizeRange,
  forgetFileOp,
  readCollector,
  readWriter,
  writerRange,
} from './progress.ts'
import type { ValueLog } from './value-log.ts'
import type { MovedValue, ValueWriter } from './value-writer.ts'

export interface CollectorOptions {
  /** The store that has the pointers. */
  readonly store: SizedStore
  readonly files: SegmentFiles
  readonly area: OpenArea
  readonly limits: CollectionLimits & {
    /** The values that one batch moves. */
    readonly moveBytes: number
  }
  /**
   * Returns the free space below which the node rejects writes. A reload of the config can change
   * it.
   */
  requiredFreeBytes?(): number
  mark?(name: Mark): void
}

interface PointerRow {
  readonly key: Bytes
  readonly stored: Bytes
  readonly pointer: Pointer
}

/** The files that are being emptied, each with the bytes that have yet to move. */
type Emptying = Map<number, number>

export class Collector {
  readonly #options: CollectorOptions
  readonly #log: ValueLog
  readonly #writer: ValueWriter
  readonly #passes = new Steps()
  #isChecking = false
  #isClosed = false
  /** The time since the last pass, or since the shard started. */
  #elapsedMs = 0
  #hasRunPass = false

  constructor(options: CollectorOptions, log: ValueLog, writer: ValueWriter) {
    this.#options = options
    this.#log = log
    this.#writer = writer
  }

  /**
   * Runs a pass if one is due. `passedMs` is the time since the last call. `onError` is called only
   * if the pass fails.
   */
  check(passedMs: number, onError: (error: Error) => void): void {
    this.#elapsedMs += passedMs
    if (this.#isChecking) return
    this.#isChecking = true
    this.#passes.add(
      (next) => runProcedure(this.#passIfDue(), next),
      (error) => {
        this.#isChecking = false
        if (error !== undefined && !this.#isClosed) onError(error)
      },
    )
  }

  /** Fails with `DamagedStore` if a file is missing, or is shorter than LevelDB has recorded. */
  checkFiles(done: Callback<void>): void {
    this.#passes.add(
      (next) => runProcedure(this.#checkFiles(), next),
      (error) => done(this.#isClosed ? undefined : error),
    )
  }

  /** Runs a pass that defers nothing. */
  collect(done: Callback<void>): void {
    this.#passes.add((next) => runProcedure(this.#pass(false), next), done)
  }

  /** Interrupts the running pass, and calls back once it has ended. */
  close(done: () => void): void {
    this.#isClosed = true
    this.#passes.close(done)
  }

  *#checkFiles(): Procedure {
    const { store, files, area } = this.#options
    for (let range: KeyRange | undefined = fileSizeRange(area.series); range !== undefined; ) {
      const unread: KeyRange = range
      const page = yield* perform<Page>((done) => store.scan(unread, DEFAULT_PAGE_LIMIT, done))
      // The files are listed after the rows were read, because other shards keep adding both.
      const present = new Set(page.rows.length > 0 ? files.list() : [])
      for (const { segment, bytes } of page.rows.map((row) => decodeFileSize(...row))) {
        const path = files.pathOf(segment)
        if (!present.has(segment)) throw new DamagedStore(`${path} is missing`)
        if (files.sizeOf(segment) < bytes)
          throw new DamagedStore(`${path} has only ${files.sizeOf(segment)} of its ${bytes} bytes`)
      }
      range = page.more ? rangeAfter(unread, page.rows) : undefined
    }
  }

  *#passIfDue(): Procedure {
    const { store, area, limits } = this.#options
    const { countedBytes, ...left } = readCollector(store, area.series)
    const newBytes = (yield* this.#freedBytes()) - countedBytes
    if (newBytes + left.deferredBytes + left.costlyBytes < limits.reclaimBytes) return
    const rowBytes = yield* perform<number>((done) => store.sizeOf(area.range, done))
    const history = { elapsedMs: this.#elapsedMs, isFirst: !this.#hasRunPass }
    const roomBytes = this.#roomBytes()
    const due = duePass({ ...left, ...history, newBytes, rowBytes, roomBytes }, limits)
    if (due !== undefined) yield* this.#pass(due.mayDefer)
  }

  *#pass(mayDefer: boolean): Procedure {
    const { store, area, limits } = this.#options
    yield* perform((done) => this.#writer.seal(done))
    const countedBytes = yield* this.#freedBytes()
    const files = yield* this.#measure(this.#sealedFiles())
    const roomBytes = this.#roomBytes()
    const { chosen, ...left } = chooseFiles(files, { mayDefer, roomBytes }, limits)
    // Rows move in key order, so the files of a round may all stay until its end. On a nearly full
    // disk, a round therefore takes only some of them.
    while (chosen.length > 0) {
      const sizes = chosen.map(({ liveBytes }) => liveBytes)
      const round = chosen.splice(0, countWithin(sizes, store.stats().freeBytes / 2))
      yield* this.#evacuate(new Map(round.map(({ segment, liveBytes }) => [segment, liveBytes])))
    }
    const progress = collectorOp(area.series, { countedBytes, ...left })
    yield* perform((done) => store.commit([progress], done))
    this.#elapsedMs = 0
    this.#hasRunPass = true
  }

  /** Returns the sum of all writers, which never falls. */
  *#freedBytes(): Procedure<number> {
    const { store, area } = this.#options
    const range = writerRange(area.series)
    const { rows } = yield* perform<Page>((done) => store.scan(range, DEFAULT_PAGE_LIMIT, done))
    return rows.reduce((sum, row) => sum + decodeWriter(...row).freedBytes, 0)
  }

  #roomBytes(): number {
    return this.#options.store.stats().freeBytes - (this.#options.requiredFreeBytes?.() ?? 0)
  }

  #sealedFiles(): readonly number[] {
    const { store, files, area } = this.#options
    const heads = Array.from(
      { length: area.writer.count },
      (_, index) => readWriter(store, area.series, index).head,
    )
    return files.list().filter((segment) => segment < (heads[segment % heads.length] as number))
  }

  *#measure(segments: readonly number[]): Procedure<FileUse[]> {
    const liveBytes = new Map<number, number>()
    for (let range = this.#rangeIf(segments.length > 0); range !== undefined; ) {
      const { rows, rest } = yield* this.#readPointers(range)
      for (const { segment, length } of rows.map(({ pointer }) => pointer))
        liveBytes.set(segment, (liveBytes.get(segment) ?? 0) + length)
      range = rest
    }
    return segments.map((segment) => ({
      segment,
      size: this.#options.files.sizeOf(segment),
      liveBytes: liveBytes.get(segment) ?? 0,
    }))
  }

  /** Moves the live values out of these files, and removes each as soon as it has none. */
  *#evacuate(emptying: Emptying): Procedure {
    yield* this.#remove(takeEmpty(emptying))
    const { moveBytes } = this.#options.limits
    // A batch costs two syncs and stops the other shards, so it gathers the rows of many pages.
    const moving: PointerRow[] = []
    let movingBytes = 0
    for (let range = this.#rangeIf(emptying.size > 0); range !== undefined; ) {
      const { rows, rest } = yield* this.#readPointers(range)
      for (const row of rows.filter(({ pointer }) => emptying.has(pointer.segment))) {
        moving.push(row)
        movingBytes += row.pointer.length
      }
      range = rest
      while (movingBytes >= (range === undefined ? 1 : moveBytes)) {
        const sizes = moving.map(({ pointer }) => pointer.length)
        const batch = moving.splice(0, countWithin(sizes, moveBytes))
        yield* this.#move(batch)
        for (const { segment, length } of batch.map(({ pointer }) => pointer)) {
          emptying.set(segment, (emptying.get(segment) as number) - length)
          movingBytes -= length
        }
        yield* this.#remove(takeEmpty(emptying))
      }
    }
    // These files seemed to have more live values, but those were deleted after the count.
    yield* this.#remove([...emptying.keys()])
  }

  #rangeIf(isNeeded: boolean): KeyRange | undefined {
    return isNeeded ? this.#options.area.range : undefined
  }

  *#readPointers(range: KeyRange): Procedure<{ rows: PointerRow[]; rest: KeyRange | undefined }> {
    this.#stopIfClosed()
    const { store } = this.#options
    const page = yield* perform<Page>((done) => store.scan(range, BACKGROUND_PAGE_LIMIT, done))
    const rows: PointerRow[] = []
    for (const [key, stored] of page.rows) {
      const pointer = decodePointer(key, stored)
      if (pointer !== undefined) rows.push({ key, stored, pointer })
    }
    return { rows, rest: page.more ? rangeAfter(range, page.rows) : undefined }
  }

  *#move(rows: readonly PointerRow[]): Procedure {
    this.#stopIfClosed()
    const records: Bytes[] = []
    const pointers = rows.map(({ pointer }) => pointer)
    yield* perform((done) => this.#log.fetch(pointers, records, done))
    const values = rows.map(({ key, stored }, i): MovedValue => {
      const record = records[i] as Bytes
      openRecord(key, record)
      return { key, stored, record }
    })
    this.#options.mark?.('values.moved')
    yield* perform((done) => this.#writer.move(values, done))
  }

  *#remove(segments: readonly number[]): Procedure {
    const { store, area } = this.#options
    // After a crash, a file without a size is only garbage, but a size without a file is damage.
    if (area.recordsSizes && segments.length > 0) {
      const ops = segments.map((segment) => forgetFileOp(area.series, segment))
      yield* perform((done) => store.commit(ops, done))
    }
    for (const segment of segments) {
      this.#stopIfClosed()
      this.#options.mark?.('values.removed')
      yield* perform((done) => this.#options.files.remove(segment, done))
    }
  }

  /** A pass can take minutes, for which a node that stops must not wait. */
  #stopIfClosed(): void {
    if (this.#isClosed) throw new Error('the store is closed')
  }
}

function takeEmpty(emptying: Emptying): number[] {
  const empty = [...emptying.keys()].filter((segment) => emptying.get(segment) === 0)
  for (const segment of empty) emptying.delete(segment)
  return empty
}
