/**
 * The rows of a page as the bytes in which clients get them: they are packed once, by the region that has read them,
 * and whoever hands them on never looks at one.
 *
 *     each: 0x0a, sized | 0x0a, key, sized | 0x12, value, sized | 0x18, version | 0x20, expiry, if any      (field `rows` of `ScanResponse`)
 */

import { type Bytes, EMPTY } from '../../../base/bytes.ts'
import {
  putVarint,
  putVarint64,
  VarintReader,
  varint64Bytes,
  varintBytes,
} from '../../../base/varint.ts'
import { type FoundRow, type PackedRows, timestamp } from './types.ts'

const ROW = 0x0a
const KEY = 0x0a
const VALUE = 0x12
const VERSION = 0x18
const EXPIRY = 0x20

export const NO_ROWS: PackedRows = { count: 0, parts: [] }

export function packRows(rows: readonly FoundRow[]): PackedRows {
  if (rows.length === 0) return NO_ROWS
  let length = 0
  for (const row of rows) length += sized(rowBytes(row))
  const into = new Uint8Array(length)
  let at = 0
  for (const row of rows) at = putRow(into, at, row)
  return { count: rows.length, parts: [into] }
}

/** Keys and values are views of the parts. */
export function unpackRows({ parts }: PackedRows): FoundRow[] {
  const rows: FoundRow[] = []
  for (const part of parts) {
    const reader = new VarintReader(part)
    while (reader.left > 0) rows.push(readRow(reader))
  }
  return rows
}

const sized = (length: number): number => 1 + varintBytes(length) + length

/** An empty one is not written at all. */
const fieldBytes = ({ length }: Bytes): number => (length === 0 ? 0 : sized(length))

const rowBytes = ({ key, value, version, expiryMs }: FoundRow): number =>
  fieldBytes(key) +
  fieldBytes(value) +
  1 +
  varint64Bytes(version) +
  (expiryMs === 0 ? 0 : 1 + varint64Bytes(BigInt(expiryMs)))

function putRow(into: Bytes, start: number, row: FoundRow): number {
  into[start] = ROW
  let at = putVarint(into, start + 1, rowBytes(row))
  at = putField(into, at, KEY, row.key)
  at = putField(into, at, VALUE, row.value)
  into[at] = VERSION
  at = putVarint64(into, at + 1, row.version)
  if (row.expiryMs === 0) return at
  into[at] = EXPIRY
  return putVarint64(into, at + 1, BigInt(row.expiryMs))
}

function putField(into: Bytes, start: number, tag: number, bytes: Bytes): number {
  if (bytes.length === 0) return start
  into[start] = tag
  const at = putVarint(into, start + 1, bytes.length)
  into.set(bytes, at)
  return at + bytes.length
}

function readRow(reader: VarintReader): FoundRow {
  reader.number()
  const end = reader.number() + reader.at
  let key = EMPTY
  let value = EMPTY
  let version = timestamp(0n)
  let expiryMs = 0
  while (reader.at < end) {
    const tag = reader.number()
    if (tag === KEY) key = reader.bytes(reader.number())
    else if (tag === VALUE) value = reader.bytes(reader.number())
    else if (tag === EXPIRY) expiryMs = Number(reader.big())
    else version = timestamp(reader.big())
  }
  return { key, value, version, expiryMs }
}
