/**
 * The interface of a node's storage engine: one ordered map of byte arrays, and the Raft logs.
 *
 * A batch is atomic, and is synced before `commit` calls back. After a crash the store has every
 * acknowledged batch, and may have those that were in flight.
 *
 * Reads do not see batches in flight (see runtime/overlay.ts), and values have no checksum of their
 * own (see record.ts).
 */

import { type Bytes, compareBytes, concatBytes, equalBytes } from '../base/bytes.ts'
import type { RaftLogStore } from './raft-log.ts'

export type PutOp = { readonly type: 'put'; readonly key: Bytes; readonly value: Bytes }
export type StoreOp = (PutOp | { readonly type: 'delete'; readonly key: Bytes }) & {
  /** About how many bytes of data this removes. The store then frees their disk space by itself. */
  readonly frees?: number
}

export type Row = readonly [key: Bytes, value: Bytes]

/** Returns a row whose value a scan with `omitsValues` has cut short by `omittedBytes`. */
export const shortenedRow = (key: Bytes, value: Bytes, omittedBytes: number): Row =>
  Object.assign([key, value] as const, { omittedBytes })

/** Returns undefined unless the row is a `shortenedRow`. */
export const omittedBytesOf = (row: Row): number | undefined =>
  'omittedBytes' in row ? Number(row.omittedBytes) : undefined

/** The size of a row's key and of its whole value. */
export const rowBytes = (row: Row): number =>
  row[0].length + row[1].length + (omittedBytesOf(row) ?? 0)

export const deletionOf = (row: Row): StoreOp => ({
  type: 'delete',
  key: row[0],
  frees: rowBytes(row),
})

/** A put that takes effect only if the key still has the `expected` value. */
export interface Replacement {
  readonly key: Bytes
  readonly expected: Bytes
  readonly value: Bytes
}

/** The keys in [from, to), in byte order, or in descending order if `reverse` is set. */
export interface KeyRange {
  readonly from: Bytes
  readonly to: Bytes
  readonly reverse?: boolean
}

/** The maximum size of one page of a scan. A smaller page need not be the last. */
export interface PageLimit {
  readonly rows: number
  readonly bytes: number
  /**
   * Lets the scan skip the values that are in files, each of which costs a read. Such a row then
   * has a record of only its header (see `values/area.ts`), and must never be written back.
   */
  readonly omitsValues?: boolean | undefined
}

/** The result of a scan. `more` is true if the range continues after the last row. */
export interface Page {
  readonly rows: readonly Row[]
  readonly more: boolean
}

export type Callback<T> = (error: Error | undefined, value?: T) => void

export interface RowStore {
  /**
   * Writes atomically and syncs. An error is fatal. The store may retain the bytes, so do not
   * modify them afterwards. The batches of a shard become durable in the order of the calls.
   */
  commit(ops: readonly StoreOp[], done: Callback<void>): void
  /** Reads one value and blocks the thread meanwhile. Only for applying entries and for startup. */
  get(key: Bytes): Bytes | undefined
  /** Reads values in the background. The value of a missing key is undefined. */
  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void
  /** Reads one page in the background, from a state no older than the call. */
  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void
  /** Reclaims the space of deleted rows in a range. Slow; run only one at a time. */
  compact(range: KeyRange, done: Callback<void>): void
  /** For admission control and metrics. */
  stats(): StoreStats
}

/** What a shard sees. */
export interface Store extends RowStore, RaftLogStore {}

export interface SizedStore extends RowStore {
  /**
   * Writes and syncs those replacements whose keys have the expected values. No batch with one of
   * these keys, of any shard, comes between the comparison and the write.
   */
  replace(replacements: readonly Replacement[], done: Callback<void>): void
  /** The approximate bytes on disk of a range, with its deleted rows. */
  sizeOf(range: KeyRange, done: Callback<number>): void
}

export interface StoreStats {
  /** LevelDB stalls writes when this grows. See `compaction-debt.ts`. */
  readonly levelZeroFiles: number
  /** The bytes of writes that make one file of level 0. */
  readonly writeBufferBytes: number
  /** Free space on the volume. */
  readonly freeBytes: number
}

/** The sizes of LevelDB's caches, which all threads of a node share. */
export interface StoreCaches {
  readonly blockCacheBytes: number
  /** A read from any other table must first load that table's index. */
  readonly openTables: number
}

/** The default page size of scans. */
export const DEFAULT_PAGE_LIMIT: PageLimit = { rows: 1000, bytes: 512 * 1024 }

/**
 * The page of a long scan that runs beside clients' calls. Each step of such a call may have to
 * wait for one page, and a page of the default size can keep its thread busy for 20 ms.
 */
export const BACKGROUND_PAGE_LIMIT: PageLimit = { ...DEFAULT_PAGE_LIMIT, rows: 200 }

/** The part of a forward range that follows a page of its rows. */
export function rangeAfter(range: KeyRange, rows: readonly Row[]): KeyRange {
  const last = rows.at(-1)
  return last === undefined ? range : { ...range, from: concatBytes(last[0], Uint8Array.of(0)) }
}

/** Returns how many of the first sizes fit in `maxBytes`. The first one always does. */
export function countWithin(sizes: readonly number[], maxBytes: number): number {
  let bytes = 0
  for (const [i, size] of sizes.entries()) {
    bytes += size
    if (i > 0 && bytes > maxBytes) return i
  }
  return sizes.length
}

/** Returns the puts of those replacements that find their expected value in `current`. */
export const matchingPuts = (
  replacements: readonly Replacement[],
  current: readonly (Bytes | undefined)[],
): PutOp[] =>
  replacements
    .filter(({ expected }, i) => current[i] !== undefined && equalBytes(current[i], expected))
    .map(({ key, value }) => ({ type: 'put', key, value }))

/** Converts a key to a string that sorts in the same order, for use in maps. */
export const keyToString = (key: Bytes): string =>
  Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1')

export const contains = ({ from, to }: KeyRange, key: Bytes): boolean =>
  compareBytes(from, key) <= 0 && compareBytes(key, to) < 0
