/**
 * The `Store` implementation on LevelDB, through classic-level.
 *
 * Several threads open the same directory (`multithreading`). The main thread must open it first
 * and close it last, or the process crashes.
 */

import { statfsSync } from 'node:fs'
import { ClassicLevel, type Iterator as LevelIterator } from 'classic-level'
import type { Bytes } from '../../base/bytes.ts'
import {
  type Callback,
  contains,
  type KeyRange,
  matchingPuts,
  type Page,
  type PageLimit,
  type Replacement,
  type SizedStore,
  type StoreCaches,
  type StoreOp,
  type StoreStats,
} from '../store.ts'
import { withLock } from './thread-lock.ts'

/** Tuned on the put benchmark. */
const TUNING = {
  // Each compaction also rewrites the file that holds the often changed rows, so files stay small.
  maxFileSize: 2 * 1024 * 1024,
  // A random read decompresses a whole block. Blocks of 16 KiB would save 10% of a flush's work.
  blockSize: 4 * 1024,
  // Snappy, per table block. Nothing else compresses data on disk.
  compression: true,
} as const

/** For tools that open the store of a stopped node. See `file-limit.ts` for the descriptors. */
const DEFAULT_CACHES: StoreCaches = { blockCacheBytes: 32 * 1024 * 1024, openTables: 4096 }

/**
 * A page of up to this many rows looks up one key, and its blocks are worth caching. Those of a
 * longer scan would only evict them.
 */
const MAX_CACHED_PAGE_ROWS = 16

/**
 * A larger buffer saves compactions. Each rewrites several buffers, which must fit in the disk's
 * reserve.
 */
const writeBufferBytes = (minFreeBytes = 0): number =>
  Math.min(Math.max(Math.floor(minFreeBytes / 32), 16 * 1024 * 1024), 64 * 1024 * 1024)

/** Rows per native iterator call: enough for the largest page plus one row of lookahead. */
const ROWS_PER_CALL = 1025

/**
 * A closed iterator keeps a native copy of its last rows, which only a full garbage collection
 * frees.
 */
const MAX_RETAINED_BYTES = 64 * 1024

/** Sorts after every key in the store. */
const MAX_KEY = new Uint8Array(8).fill(0xff)

/** Statistics are cached, because every write asks for them and they take a system call. */
const STATS_TTL_MS = 100

export interface LevelStoreOptions {
  readonly directory: string
  /** False only with `unsafe.noSync`, where a power failure may lose acknowledged writes. */
  readonly sync: boolean
  /** The free space that clients' writes may not use. */
  readonly minFreeBytes?: number
  /** Only those of the thread that opens the store first take effect. */
  readonly caches?: StoreCaches
  /** The keys that one thread may `replace` while another writes them. */
  readonly sharedRanges?: readonly KeyRange[]
  /** How many files of large values each series keeps open in this thread. */
  readonly readFiles?: number | undefined
}

export class StoreOpenError extends Error {
  override readonly name = 'StoreOpenError'
}

type Database = ClassicLevel<Bytes, Bytes>

/** Opens or creates the database. Throws `StoreOpenError`. */
export async function openLevelStore(options: LevelStoreOptions): Promise<LevelStore> {
  const { blockCacheBytes, openTables } = options.caches ?? DEFAULT_CACHES
  const database: Database = new ClassicLevel(options.directory, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    multithreading: true,
    writeBufferSize: writeBufferBytes(options.minFreeBytes),
    // classic-level reads this size as a 32-bit number.
    cacheSize: Math.min(blockCacheBytes, 2 ** 32 - 1),
    maxOpenFiles: openTables,
    ...TUNING,
  })
  try {
    await database.open()
  } catch (error) {
    throw new StoreOpenError(explainOpenError(options.directory, error))
  }
  return new LevelStore(database, options)
}

export class LevelStore implements SizedStore {
  readonly #database: Database
  readonly #directory: string
  readonly #sync: boolean
  readonly #sharedRanges: readonly KeyRange[]
  #statsTimeMs = Number.NEGATIVE_INFINITY
  #stats: StoreStats

  constructor(database: Database, options: LevelStoreOptions) {
    this.#database = database
    this.#directory = options.directory
    this.#sync = options.sync
    this.#sharedRanges = options.sharedRanges ?? []
    const bufferBytes = writeBufferBytes(options.minFreeBytes)
    this.#stats = { levelZeroFiles: 0, writeBufferBytes: bufferBytes, freeBytes: 0 }
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.#guard(ops, 'shared', () => this.#write(ops)).then(() => done(undefined), done)
  }

  /** LevelDB has no conditional write, so other threads' batches in the shared ranges must wait. */
  replace(replacements: readonly Replacement[], done: Callback<void>): void {
    const compareAndWrite = async (): Promise<void> => {
      const keys = replacements.map(({ key }) => key)
      const current = await this.#database.getMany(keys, { fillCache: false })
      await this.#write(matchingPuts(replacements, current))
    }
    this.#guard(replacements, 'exclusive', compareAndWrite).then(() => done(undefined), done)
  }

  get(key: Bytes): Bytes | undefined {
    return this.#database.getSync(key)
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    this.#database.getMany([...keys]).then((values) => done(undefined, values), done)
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    this.#readPage(range, limit).then((readPage) => done(undefined, readPage), done)
  }

  /**
   * The threads take turns, or their compactions could occupy the whole pool that also syncs
   * writes.
   */
  compact({ from, to }: KeyRange, done: Callback<void>): void {
    const compact = () => this.#database.compactRange(from, to)
    withLock(`compact ${this.#directory}`, 'exclusive', compact).then(() => done(undefined), done)
  }

  sizeOf({ from, to }: KeyRange, done: Callback<number>): void {
    this.#database.approximateSize(from, to).then((bytes) => done(undefined, bytes), done)
  }

  stats(): StoreStats {
    const nowMs = performance.now()
    if (nowMs - this.#statsTimeMs >= STATS_TTL_MS) {
      this.#statsTimeMs = nowMs
      try {
        this.#stats = this.#collectStats()
      } catch {
        // The database is closing, or its directory was moved. Keep the previous statistics.
      }
    }
    return this.#stats
  }

  /** No operation may be in flight. The main thread must close last. */
  close(): Promise<void> {
    return this.#database.close()
  }

  /** A thread that hangs with the lock stops all that need it, so no other write takes it. */
  #guard(
    ops: readonly { readonly key: Bytes }[],
    mode: 'shared' | 'exclusive',
    write: () => Promise<void>,
  ): Promise<void> {
    const isShared = this.#sharedRanges.some((range) => ops.some(({ key }) => contains(range, key)))
    return isShared ? withLock(`write ${this.#directory}`, mode, write) : write()
  }

  #write(ops: readonly StoreOp[]): Promise<void> {
    return this.#database.batch(ops.map(toLevelOp), { sync: this.#sync })
  }

  #collectStats(): StoreStats {
    const volume = statfsSync(this.#directory)
    return {
      ...this.#stats,
      levelZeroFiles: Number(this.#database.getProperty('leveldb.num-files-at-level0')) || 0,
      freeBytes: volume.bavail * volume.bsize,
    }
  }

  /** Moves everything in LevelDB's write-ahead log into tables. No write may be in flight. */
  async flush(): Promise<void> {
    // LevelDB flushes the memtable before it compacts any range, even an empty one.
    await this.#database.compactRange(MAX_KEY, MAX_KEY)
  }

  async #readPage(range: KeyRange, limit: PageLimit): Promise<Page> {
    const iterator = this.#database.iterator({
      gte: range.from,
      lt: range.to,
      reverse: range.reverse ?? false,
      fillCache: limit.rows <= MAX_CACHED_PAGE_ROWS,
      highWaterMarkBytes: limit.bytes,
    })
    const rows: [Bytes, Bytes][] = []
    let bytes = 0
    try {
      for (;;) {
        // One extra row shows whether the range continues.
        const batch = await iterator.nextv(Math.min(ROWS_PER_CALL, limit.rows + 1 - rows.length))
        if (batch.length === 0) return { rows, more: false }
        for (const row of batch) {
          bytes += row[0].length + row[1].length
          if (rows.length === limit.rows || (rows.length > 0 && bytes > limit.bytes)) {
            return { rows, more: true }
          }
          rows.push(row)
        }
      }
    } finally {
      // The caller gets the page at once, and does not wait for these further trips to the thread
      // pool.
      void release(iterator, bytes > MAX_RETAINED_BYTES ? range.to : undefined).catch(() => {
        // The database is closing, and closes its iterators itself.
      })
    }
  }
}

/**
 * Closes an iterator. If `end` is given, it first reads at that end of the range. That read finds
 * nothing, and so frees the iterator's native copy of its last rows.
 */
async function release(
  iterator: LevelIterator<Database, Bytes, Bytes>,
  end: Bytes | undefined,
): Promise<void> {
  try {
    if (end === undefined) return
    iterator.seek(end)
    await iterator.nextv(1)
  } finally {
    await iterator.close()
  }
}

const toLevelOp = (op: StoreOp) =>
  op.type === 'put' ? op : ({ type: 'del', key: op.key } as const)

function explainOpenError(directory: string, error: unknown): string {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : ''
  const text = cause instanceof Error ? cause.message : String(cause)
  if (code === 'LEVEL_LOCKED') {
    return `the store in ${directory} is in use by another process; stop that one first`
  }
  if (code === 'LEVEL_CORRUPTION') {
    return `the store in ${directory} is damaged (${text}); move it aside and rejoin with --rejoin`
  }
  return `the store in ${directory} cannot be opened (${text}); check the disk and the permissions, and if a file is missing or damaged, move the store aside and rejoin with --rejoin`
}
