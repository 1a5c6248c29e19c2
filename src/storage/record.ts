/**
 * Checksummed values. Each value on disk has a CRC-32 over its key and payload, so a torn, corrupt
 * or misplaced value is detected when it is read.
 *
 * Layout: format (1 byte) | CRC-32 of key and payload (4 bytes, big-endian) | payload.
 */

import { crc32 } from '@node-rs/crc32'
import { type Bytes, getUint32, putUint32 } from '../base/bytes.ts'
import { Slab } from '../base/slab.ts'

const FORMAT = 1
export const RECORD_HEADER_BYTES = 5

/** Records have similar lifetimes: each is retained until it is durable. */
const slab = new Slab()

/** A stored value differs from the one that was written. */
export class CorruptRecord extends Error {
  override readonly name = 'CorruptRecord'
}

/** The files of the store have lost or changed data that was acknowledged. */
export class DamagedStore extends Error {
  override readonly name = 'DamagedStore'
}

/** The message of an error of the store, with the remedy if data is damaged. */
export const explainStoreError = (error: Error): string =>
  error instanceof CorruptRecord || error instanceof DamagedStore
    ? `${error.message}; start with --rejoin to resynchronize from the other nodes`
    : error.message

/** Allocates a record. The caller writes the payload after the header and calls `sealInPlace`. */
export const allocateRecord = (payloadBytes: number): Bytes =>
  slab.allocate(RECORD_HEADER_BYTES + payloadBytes)

/** Builds a record from the concatenation of `payload`. */
export function sealRecord(key: Bytes, ...payload: readonly Bytes[]): Bytes {
  let length = 0
  for (const piece of payload) length += piece.length
  const record = allocateRecord(length)
  let offset = RECORD_HEADER_BYTES
  for (const piece of payload) {
    record.set(piece, offset)
    offset += piece.length
  }
  return sealInPlace(key, record)
}

/** Writes the header of a record whose payload is already in place, which saves a copy. */
export function sealInPlace(key: Bytes, record: Bytes): Bytes {
  record[0] = FORMAT
  putUint32(record, 1, checksum(key, record.subarray(RECORD_HEADER_BYTES)))
  return record
}

/** Verifies a record and returns a view of its payload. Throws `CorruptRecord`. */
export function openRecord(key: Bytes, record: Bytes): Bytes {
  if (record.length < RECORD_HEADER_BYTES) throw corrupt(key, `it has only ${record.length} bytes`)
  const [format] = record
  if (format !== FORMAT) throw corrupt(key, `format ${format} is unknown to this version`)
  const payload = record.subarray(RECORD_HEADER_BYTES)
  if (getUint32(record, 1) !== checksum(key, payload)) throw corrupt(key, 'the checksum differs')
  return payload
}

/** The stored checksum of a record that has already been verified. */
export const recordChecksum = (record: Bytes): number => getUint32(record, 1)

function checksum(key: Bytes, payload: Bytes): number {
  return crc32(payload, crc32(key))
}

function corrupt(key: Bytes, problem: string): CorruptRecord {
  return new CorruptRecord(`corrupt record under ${formatKey(key)}: ${problem}`)
}

/** Formats a key for messages, with \xx escapes for bytes that are not printable ASCII. */
export function formatKey(key: Bytes): string {
  let text = ''
  for (const byte of key) {
    const printable = byte >= 0x21 && byte <= 0x7e && byte !== 0x5c
    text += printable ? String.fromCharCode(byte) : `\\${byte.toString(16).padStart(2, '0')}`
  }
  return text
}
