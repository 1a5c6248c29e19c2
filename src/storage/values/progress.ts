/**
 * The rows in which the writers and the collector of an area record their progress. The shards
 * share no memory, so these rows are also how the collector hears from the writers.
 *
 *     n | files/<series>/<index>    a writer:       head (8) | freed bytes (8)
 *     n | files/<series>            the collector:  counted bytes (8) | deferred bytes (8) | costly bytes (8)
 *     n | sizes/<series>/<file>     a file:         file (8) | bytes (8)
 *
 * Plasma 0.5 ignores these rows, so they are written whatever the cluster version is.
 */

import { type Bytes, getUint64, putUint64 } from '../../base/bytes.ts'
import { nodeKey, nodeRange } from '../keyspace.ts'
import { openRecord, sealRecord } from '../record.ts'
import type { KeyRange, PutOp, RowStore, StoreOp } from '../store.ts'

export interface WriterProgress {
  /**
   * The writer's files with lower numbers are *sealed*: they get no more values, and LevelDB has
   * every pointer to them that it will ever have.
   */
  readonly head: number
  /** About how many bytes of values the writer has ever deleted or replaced. */
  readonly freedBytes: number
}

export interface CollectorProgress {
  /** The sum of the writers' `freedBytes` when the last complete pass began. */
  readonly countedBytes: number
  /** The garbage that this pass has left for a later one. */
  readonly deferredBytes: number
  /**
   * The garbage that is worth freeing only on a nearly full disk, because much would have to move.
   */
  readonly costlyBytes: number
}

type Rows = Pick<RowStore, 'get'>

const writerKey = (series: string, index: number): Bytes => nodeKey(`files/${series}/${index}`)
const collectorKey = (series: string): Bytes => nodeKey(`files/${series}`)

export const writerOp = (series: string, index: number, progress: WriterProgress): PutOp =>
  putNumbers(writerKey(series, index), [progress.head, progress.freedBytes])

/** Returns zeros if that writer has never recorded its progress. */
export function readWriter(rows: Rows, series: string, index: number): WriterProgress {
  const key = writerKey(series, index)
  return decodeWriter(key, rows.get(key))
}

/** The rows of all writers, including those of earlier runs that had more shards. */
export const writerRange = (series: string): KeyRange => nodeRange(`files/${series}/`)

export function decodeWriter(key: Bytes, record: Bytes | undefined): WriterProgress {
  const [head = 0, freedBytes = 0] = numbersIn(key, record)
  return { head, freedBytes }
}

export function collectorOp(series: string, progress: CollectorProgress): PutOp {
  const { countedBytes, deferredBytes, costlyBytes } = progress
  return putNumbers(collectorKey(series), [countedBytes, deferredBytes, costlyBytes])
}

export function readCollector(rows: Rows, series: string): CollectorProgress {
  const key = collectorKey(series)
  const [countedBytes = 0, deferredBytes = 0, costlyBytes = 0] = numbersIn(key, rows.get(key))
  return { countedBytes, deferredBytes, costlyBytes }
}

const sizeKey = (series: string, segment: number): Bytes => nodeKey(`sizes/${series}/${segment}`)

/** Records that a file has at least this many durable bytes. */
export const fileSizeOp = (series: string, segment: number, bytes: number): PutOp =>
  putNumbers(sizeKey(series, segment), [segment, bytes])

export const forgetFileOp = (series: string, segment: number): StoreOp => ({
  type: 'delete',
  key: sizeKey(series, segment),
})

export const fileSizeRange = (series: string): KeyRange => nodeRange(`sizes/${series}/`)

export function decodeFileSize(key: Bytes, record: Bytes): { segment: number; bytes: number } {
  const [segment = 0, bytes = 0] = numbersIn(key, record)
  return { segment, bytes }
}

function putNumbers(key: Bytes, numbers: readonly number[]): PutOp {
  const payload = new Uint8Array(8 * numbers.length)
  for (const [i, number] of numbers.entries()) putUint64(payload, 8 * i, number)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

function numbersIn(key: Bytes, record: Bytes | undefined): number[] {
  if (record === undefined) return []
  const payload = openRecord(key, record)
  return Array.from({ length: payload.length / 8 }, (_, i) => getUint64(payload, 8 * i))
}
