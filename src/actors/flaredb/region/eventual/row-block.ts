/**
 * Rows packed into one byte string, as they lie on disk: what replicas of eventual regions send each other.
 *
 *     each: key, sized (4) | record, sized (4)
 */

import { ByteReader } from '../../../../base/byte-reader.ts'
import { ByteWriter } from '../../../../base/byte-writer.ts'
import type { Bytes } from '../../../../base/bytes.ts'

type Row = readonly [key: Bytes, record: Bytes]

/** Of the two sizes of a row. */
export const SIZES_BYTES = 8

export const rowBytes = ([key, record]: Row): number => SIZES_BYTES + key.length + record.length

export function packRows(rows: readonly Row[]): Bytes {
  let bytes = 0
  for (const row of rows) bytes += rowBytes(row)
  const writer = new ByteWriter(new Uint8Array(bytes))
  for (const [key, record] of rows) {
    writer.sized(key)
    writer.sized(record)
  }
  return writer.end()
}

/** Views of the block. Throws `MalformedMessage`. */
export function unpackRows(block: Bytes): readonly Row[] {
  const reader = new ByteReader(block)
  const rows: Row[] = []
  while (reader.remaining > 0) rows.push([reader.sized(), reader.sized()])
  return rows
}
