/** Says which rows keep their large values in files, and which shards write them. */

import { type Bytes, compareBytes } from '../../base/bytes.ts'
import type { KeyRange } from '../store.ts'

/**
 * A range of keys whose large values are in one series of files. Each area has its own files, so
 * collecting the garbage of one never reads the rows of another.
 */
export interface ValueArea {
  /** The start of the files' names, in lower-case letters. */
  readonly series: string
  /** All values in it must be records. */
  readonly range: KeyRange
  /** Returns how many bytes at the start of a value's payload are also kept in its pointer. */
  headerBytesOf(payload: Bytes): number
  /**
   * Whether a background read may block the thread while the files seem to be cached. That is much
   * cheaper, but the first read from a disk that has stalled then stalls the thread too.
   */
  readonly mayBlock: boolean
  /**
   * Whether LevelDB records the size of each file, so that a start notices one that is missing or
   * cut short. A key-value group needs no such rows, and Plasma 0.5 would not keep them current.
   */
  readonly recordsSizes: boolean
  /**
   * Whether a put in the range goes to a file. Reads look only at the stored row, so this rule may
   * change at any time.
   */
  belongsInFile(key: Bytes, record: Bytes): boolean
}

/**
 * One of the shards that write an area. Each appends to files of its own: those whose number has
 * the remainder `index` when it is divided by `count`. The last writer collects the garbage of all.
 */
export interface Writer {
  readonly index: number
  readonly count: number
}

export const SOLE_WRITER: Writer = { index: 0, count: 1 }

/** An area as one shard opens it. */
export interface OpenArea extends ValueArea {
  readonly writer: Writer
}

/** Returns the area of a key-value group, which only the shard that runs the group may open. */
export const groupArea = (range: KeyRange, largeBytes: number): OpenArea => ({
  series: 'values',
  range,
  headerBytesOf: () => 0,
  mayBlock: false,
  recordsSizes: false,
  belongsInFile: (_, record) => record.length > largeBytes,
  writer: SOLE_WRITER,
})

export const overlap = (a: KeyRange, b: KeyRange): boolean =>
  compareBytes(a.from, b.to) < 0 && compareBytes(b.from, a.to) < 0
