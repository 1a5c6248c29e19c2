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
  readdirSync,
  readFileSync,
  readSync,
  unlink,
  write,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { Bytes } from '../../base/bytes.ts'
import type { SegmentFiles } from '../segments/segment-log.ts'
import type { Callback } from '../store.ts'
import type { LevelStoreOptions } from './level-store.ts'

const FILE_NAME = /^raft-(\d+)-(\d{16})\.seg$/

/**
 * With `O_DSYNC` an append takes one trip to the thread pool instead of two. On macOS it would not
 * flush the drive's cache, and Windows lacks it.
 */
const WRITES_CAN_SYNC = process.platform === 'linux'

/** The segment files of all shards, oldest first within a shard. */
export function listSegments(directory: string): { shard: number; segment: number }[] {
  return readdirSync(directory)
    .sort()
    .flatMap((name) => {
      const match = FILE_NAME.exec(name)
      return match ? [{ shard: Number(match[1]), segment: Number(match[2]) }] : []
    })
}

/** Keeps the most recently used segment open. */
class OpenFile {
  segment: number | undefined
  #fd = -1

  descriptor(segment: number, openFile: () => number): number {
    if (segment !== this.segment) {
      this.close()
      this.#fd = openFile()
      this.segment = segment
    }
    return this.#fd
  }

  close(): void {
    if (this.segment === undefined) return
    this.segment = undefined
    closeSync(this.#fd)
  }
}

export class DiskSegmentFiles implements SegmentFiles {
  readonly #options: LevelStoreOptions
  readonly #shard: number
  readonly #reading = new OpenFile()
  readonly #writing = new OpenFile()

  constructor(options: LevelStoreOptions, shard: number) {
    this.#options = options
    this.#shard = shard
  }

  list(): readonly number[] {
    const own = listSegments(this.#options.directory).filter(({ shard }) => shard === this.#shard)
    return own.map(({ segment }) => segment)
  }

  pathOf(segment: number): string {
    const name = `raft-${this.#shard}-${String(segment).padStart(16, '0')}.seg`
    return join(this.#options.directory, name)
  }

  readAll(segment: number): Bytes {
    return readFileSync(this.pathOf(segment))
  }

  read(segment: number, offset: number, length: number): Bytes {
    const fd = this.#reading.descriptor(segment, () => openSync(this.pathOf(segment), 'r'))
    const bytes = new Uint8Array(length)
    if (readSync(fd, bytes, 0, length, offset) === length) return bytes
    throw new Error(`${this.pathOf(segment)} has lost its end; start with --rejoin`)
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
    for (const file of [this.#reading, this.#writing]) if (file.segment === segment) file.close()
    unlink(this.pathOf(segment), (error) => done(error ?? undefined))
  }

  /** No append may be in flight. */
  close(): void {
    this.#reading.close()
    this.#writing.close()
  }

  /** Windows cannot sync a directory, and does not need to. */
  get #syncsDirectory(): boolean {
    return this.#options.sync && process.platform !== 'win32'
  }

  #openForWriting(segment: number): number {
    const sync = this.#options.sync && WRITES_CAN_SYNC ? constants.O_DSYNC : 0
    return this.#writing.descriptor(segment, () =>
      openSync(this.pathOf(segment), constants.O_WRONLY | constants.O_CREAT | sync, 0o600),
    )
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
