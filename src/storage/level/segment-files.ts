/**
 * `SegmentFiles` on the file system. The files are in LevelDB's directory, which ignores them, so they
 * are measured, copied and moved together with it.
 */

import {
  closeSync,
  constants,
  fdatasync,
  fsyncSync,
  ftruncateSync,
  openSync,
  read,
  readdirSync,
  readSync,
  statSync,
  unlink,
  write,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { must } from '../../base/assert.ts'
import type { Bytes } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import { CorruptRecord } from '../record.ts'
import type { SegmentFiles, Series } from '../segments/files.ts'
import type { Callback } from '../store.ts'
import type { LevelStoreOptions } from './level-store.ts'

const FILE_NAME = /^(?:raft-(\d+)|values)-(\d{16})\.seg$/

/**
 * With `O_DSYNC` an append takes one trip to the thread pool instead of two. On macOS it would not
 * flush the drive's cache, and Windows lacks it.
 */
const WRITES_CAN_SYNC = process.platform === 'linux'

/** One request may need values from hundreds of files. Further reads wait. */
export const MAX_READ_FILES = 32

/** The segment files of all series, oldest first within each. */
export function listSegments(directory: string): { series: Series; segment: number }[] {
  return readdirSync(directory)
    .sort()
    .flatMap((name) => {
      const [, shard, segment] = FILE_NAME.exec(name) ?? []
      if (segment === undefined) return []
      return [{ series: shard === undefined ? 'values' : Number(shard), segment: Number(segment) }]
    })
}

export class DiskSegmentFiles implements SegmentFiles {
  readonly #options: LevelStoreOptions
  readonly #series: Series
  /** A file is open for reading only while reads of it are in flight. */
  readonly #reading = new Map<number, { readonly fd: number; reads: number }>()
  /** Background reads, and the removals that must not overtake them. */
  readonly #waiting = new Fifo<() => void>()
  #writing: { readonly segment: number; readonly fd: number } | undefined

  constructor(options: LevelStoreOptions, series: Series) {
    this.#options = options
    this.#series = series
  }

  list(): readonly number[] {
    const all = listSegments(this.#options.directory)
    return all.filter(({ series }) => series === this.#series).map(({ segment }) => segment)
  }

  pathOf(segment: number): string {
    const prefix = this.#series === 'values' ? 'values' : `raft-${this.#series}`
    return join(this.#options.directory, `${prefix}-${String(segment).padStart(16, '0')}.seg`)
  }

  sizeOf(segment: number): number {
    return statSync(this.pathOf(segment)).size
  }

  read(segment: number, offset: number, length: number): Bytes {
    const bytes = Buffer.allocUnsafeSlow(length)
    const fd = this.#startRead(segment)
    try {
      if (readSync(fd, bytes, 0, length, offset) < length) throw this.#lostEnd(segment)
      return bytes
    } finally {
      this.#endRead(segment)
    }
  }

  fetch(segment: number, offset: number, length: number, done: Callback<Bytes>): void {
    this.#waiting.push(() => {
      const bytes = Buffer.allocUnsafeSlow(length)
      try {
        read(this.#startRead(segment), bytes, 0, length, offset, (error, count) => {
          this.#endRead(segment)
          this.#startWaiting()
          if (error === null && count === length) done(undefined, bytes)
          else done(error ?? this.#lostEnd(segment))
        })
      } catch (error) {
        queueMicrotask(() => done(error as Error))
      }
    })
    this.#startWaiting()
  }

  truncate(segment: number, length: number): void {
    const fd = this.#openForWriting(segment)
    ftruncateSync(fd, length)
    if (this.#options.sync) fsyncSync(fd)
    if (!this.#syncsDirectory) return
    const directory = openSync(this.#options.directory, 'r')
    try {
      fsyncSync(directory)
    } finally {
      closeSync(directory)
    }
  }

  append(segment: number, offset: number, bytes: Bytes, done: Callback<void>): void {
    let fd: number
    try {
      fd = this.#openForWriting(segment)
    } catch (error) {
      queueMicrotask(() => done(error as Error))
      return
    }
    const onSynced = (error: Error | null): void => {
      if (error !== null || offset > 0 || !this.#syncsDirectory) done(error ?? undefined)
      else syncDirectory(this.#options.directory).then(() => done(undefined), done)
    }
    const writeFrom = (start: number): void =>
      write(fd, bytes, start, bytes.length - start, offset + start, (error, written) => {
        if (error !== null) done(error)
        else if (start + written < bytes.length) writeFrom(start + written)
        else if (this.#options.sync && !WRITES_CAN_SYNC) fdatasync(fd, onSynced)
        else onSynced(null)
      })
    writeFrom(0)
  }

  remove(segment: number, done: Callback<void>): void {
    if (this.#writing?.segment === segment) this.close()
    this.#waiting.push(() => unlink(this.pathOf(segment), (error) => done(error ?? undefined)))
    this.#startWaiting()
  }

  /** No append may be in flight. */
  close(): void {
    const fd = this.#writing?.fd
    this.#writing = undefined
    if (fd !== undefined) closeSync(fd)
  }

  /** Windows cannot sync a directory, and does not need to. */
  get #syncsDirectory(): boolean {
    return this.#options.sync && process.platform !== 'win32'
  }

  #openForWriting(segment: number): number {
    if (this.#writing?.segment !== segment) {
      this.close()
      const sync = this.#options.sync && WRITES_CAN_SYNC ? constants.O_DSYNC : 0
      const flags = constants.O_WRONLY | constants.O_CREAT | sync
      this.#writing = { segment, fd: openSync(this.pathOf(segment), flags, 0o600) }
    }
    return this.#writing.fd
  }

  #startWaiting(): void {
    while (this.#waiting.size > 0 && this.#reading.size < MAX_READ_FILES) this.#waiting.shift()?.()
  }

  #startRead(segment: number): number {
    const file = this.#reading.get(segment) ?? { fd: this.#openForReading(segment), reads: 0 }
    this.#reading.set(segment, file)
    file.reads++
    return file.fd
  }

  #endRead(segment: number): void {
    const file = must(this.#reading.get(segment), 'a read is in flight')
    if (--file.reads > 0) return
    this.#reading.delete(segment)
    closeSync(file.fd)
  }

  #openForReading(segment: number): number {
    try {
      return openSync(this.pathOf(segment), 'r')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      throw new CorruptRecord(`${this.pathOf(segment)} is missing`)
    }
  }

  #lostEnd(segment: number): CorruptRecord {
    return new CorruptRecord(`${this.pathOf(segment)} has lost its end`)
  }
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
