/**
 * A file of the journal: batches one behind the other, then zeros, or what it held before.
 *
 * The file grows ahead of what is written, and is used again: then a synced write costs the disk its bytes alone, and not
 * the file's new length besides.
 */

import { closeSync, constants, openSync, readSync, renameSync, write, writev } from 'node:fs'
import type { Bytes } from '../../base/bytes.ts'
import { type JournalOp, packBatch, recordBytes } from './batch-record.ts'

const { O_CREAT, O_DSYNC, O_EXCL, O_RDWR } = constants
const AHEAD = new Uint8Array(256 * 1024)

/** Where a batch lies that was written. */
export interface Written {
  readonly segment: Segment
  readonly at: number
  readonly ops: readonly JournalOp[]
}

export class Segment {
  readonly #file: number
  #path: string
  #sign: Bytes
  #end = 0
  #length = 0

  constructor(path: string, sign: Bytes) {
    this.#path = path
    this.#sign = sign
    this.#file = openSync(path, O_CREAT | O_EXCL | O_RDWR | O_DSYNC, 0o600)
  }

  /** What is written of it. */
  get bytes(): number {
    return this.#end
  }

  /** Resolves once the batch is on disk. One at a time; it is packed in `room`, if it fits. */
  append(ops: readonly JournalOp[], room: Bytes): Promise<Written> {
    const bytes = recordBytes(ops)
    const record = bytes <= room.length ? room.subarray(0, bytes) : new Uint8Array(bytes)
    packBatch(record, this.#sign, ops)
    const at = this.#end
    const end = at + record.length
    return new Promise((resolve, reject) => {
      const done = (error: Error | null, written: number): void => {
        if (error) reject(error)
        else if (written < record.length)
          reject(new Error(`short write to ${this.#path}; free some disk space`))
        else {
          this.#end = end
          this.#length = Math.max(this.#length, at + written)
          resolve({ segment: this, at, ops })
        }
      }
      if (end <= this.#length) write(this.#file, record, 0, record.length, at, done)
      else writev(this.#file, [record, AHEAD.subarray(end % AHEAD.length)], at, done)
    })
  }

  read(at: number, length: number): Bytes {
    const bytes = new Uint8Array(length)
    for (let read = 0; read < length; ) {
      const more = readSync(this.#file, bytes, read, length - read, at + read)
      if (more === 0) throw new Error(`${this.#path} ends at ${at + read}`)
      read += more
    }
    return bytes
  }

  /** It is written from its beginning again, under another name and sign. */
  renew(path: string, sign: Bytes): this {
    this.rename(path)
    this.#sign = sign
    this.#end = 0
    return this
  }

  rename(path: string): void {
    renameSync(this.#path, path)
    this.#path = path
  }

  close(): void {
    closeSync(this.#file)
  }
}
