/**
 * Writes one shard's batches to an area: first the large values to a file, and then the rows, with
 * pointers in place of those values. So a value is durable before its pointer.
 *
 * The writer does one thing at a time. When it begins a new file, LevelDB therefore has all
 * pointers to its earlier ones, and its next batch can tell the collector that they are sealed.
 */

import type { Bytes } from '../../base/bytes.ts'
import { RECORD_HEADER_BYTES } from '../record.ts'
import { Steps } from '../steps.ts'
import { type Callback, contains, type PutOp, type SizedStore, type StoreOp } from '../store.ts'
import type { OpenArea } from './area.ts'
import { encodePointer, type Pointer } from './pointer.ts'
import { fileSizeOp, type WriterProgress, writerOp } from './progress.ts'
import type { ValueLog } from './value-log.ts'

export interface MovedValue {
  readonly key: Bytes
  /** The old pointer, as LevelDB had it. */
  readonly stored: Bytes
  readonly record: Bytes
}

export class ValueWriter {
  readonly #store: SizedStore
  readonly #area: OpenArea
  readonly #log: ValueLog
  readonly #steps = new Steps()
  /** As the last batch has recorded it. */
  #progress: WriterProgress

  constructor(store: SizedStore, area: OpenArea, log: ValueLog, progress: WriterProgress) {
    this.#store = store
    this.#area = area
    this.#log = log
    this.#progress = progress
  }

  get freedBytes(): number {
    return this.#progress.freedBytes
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.#steps.add((next) => this.#write(ops, next), done)
  }

  /** Ends the current file, and records that all files of this writer are sealed. */
  seal(done: Callback<void>): void {
    this.#steps.add((next) => {
      this.#log.seal()
      if (this.#log.head === this.#progress.head) next(undefined)
      else this.#store.commit([this.#progressOp(0)], next)
    }, done)
  }

  /**
   * Copies values to the current file. Each row that still has its old pointer gets the new one.
   */
  move(values: readonly MovedValue[], done: Callback<void>): void {
    const records = values.map(({ record }) => record)
    const step = (next: Callback<void>): void =>
      this.#log.append(records, (error, pointers = []) => {
        if (error !== undefined) return next(error)
        const replacements = values.map(({ key, stored, record }, i) => ({
          key,
          expected: stored,
          value: this.#encode(key, record, pointers[i] as Pointer),
        }))
        const replace = (error?: Error): void =>
          error === undefined ? this.#store.replace(replacements, next) : next(error)
        const sizeOps = this.#sizeOps(pointers)
        if (sizeOps.length > 0) this.#store.commit(sizeOps, replace)
        else replace()
      })
    this.#steps.add(step, done)
  }

  /** Calls back once nothing is in flight. Later writes fail. */
  close(done: () => void): void {
    this.#steps.close(done)
  }

  #write(ops: readonly StoreOp[], done: Callback<void>): void {
    const area = this.#area
    const large: PutOp[] = []
    let freedBytes = 0
    for (const op of ops) {
      if (!contains(area.range, op.key)) continue
      freedBytes += op.frees ?? 0
      if (op.type === 'put' && area.belongsInFile(op.key, op.value)) large.push(op)
    }
    if (large.length === 0) {
      this.#store.commit(freedBytes > 0 ? [...ops, this.#progressOp(freedBytes)] : ops, done)
      return
    }
    const records = large.map(({ value }) => value)
    this.#log.append(records, (error, pointers = []) => {
      if (error !== undefined) return done(error)
      let next = 0
      const withPointers = ops.map((op): StoreOp => {
        if (op !== large[next]) return op
        const value = this.#encode(op.key, op.value, pointers[next++] as Pointer)
        return { type: 'put', key: op.key, value }
      })
      withPointers.push(this.#progressOp(freedBytes), ...this.#sizeOps(pointers))
      this.#store.commit(withPointers, done)
    })
  }

  #encode(key: Bytes, record: Bytes, pointer: Pointer): Bytes {
    const payload = record.subarray(RECORD_HEADER_BYTES)
    return encodePointer(key, pointer, payload.subarray(0, this.#area.headerBytesOf(payload)))
  }

  /** `pointers` are those of one append, which goes to one file. */
  #sizeOps(pointers: readonly Pointer[]): StoreOp[] {
    const { series, recordsSizes } = this.#area
    const last = pointers.at(-1)
    return recordsSizes && last ? [fileSizeOp(series, last.segment, last.offset + last.length)] : []
  }

  #progressOp(newlyFreedBytes: number): StoreOp {
    const freedBytes = this.#progress.freedBytes + Math.round(newlyFreedBytes)
    this.#progress = { head: this.#log.head, freedBytes }
    return writerOp(this.#area.series, this.#area.writer.index, this.#progress)
  }
}
