/**
 * What an eventual region keeps on disk: one row for each key, the same bytes on every replica, checksum and all, so that
 * what travels is what lies here; and what one replica knows of its rows.
 *
 *     e | namespace (4) | key      ms (6) | counter (2) | writer (6) | flags (1) | expiry (8), if any | value
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, compareBytes, getUint64, prefixEnd, putUint64 } from '../../../base/bytes.ts'
import type { EventualRow, Stamp } from '../../../core/flaredb/eventual/types.ts'
import type { Range } from '../../../core/flaredb/region/descriptor.ts'
import type { NamespaceId } from '../../../core/flaredb/region/types.ts'
import {
  CorruptRecord,
  formatKey,
  openRecord,
  RECORD_HEAD_BYTES,
  recordChecksum,
  roomForRecord,
  sealInPlace,
} from '../../../storage/record.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'

const EVENTUAL = 0x65
const PREFIX_BYTES = 5
const STAMP_BYTES = 14
const EXPIRY_BYTES = 8
const TOMBSTONE = 0x01
const HAS_EXPIRY = 0x02
const FLAGS_KNOWN = TOMBSTONE | HAS_EXPIRY
const TWO_32 = 0x1_0000_0000

/** The keys of one namespace's rows. */
export class EventualKeys {
  readonly #prefix: Bytes

  constructor(namespace: NamespaceId) {
    assert(namespace >= 0 && namespace <= 0xffff_ffff, 'a namespace has four bytes')
    this.#prefix = new Uint8Array(PREFIX_BYTES)
    this.#prefix[0] = EVENTUAL
    new DataView(this.#prefix.buffer).setUint32(1, namespace)
  }

  row(key: Bytes): Bytes {
    const row = new Uint8Array(PREFIX_BYTES + key.length)
    row.set(this.#prefix)
    row.set(key, PREFIX_BYTES)
    return row
  }

  range(range: Range): KeyRange {
    const end = prefixEnd(this.#prefix)
    assert(end !== undefined, 'every namespace has an end')
    return { from: this.row(range.from), to: range.to.length === 0 ? end : this.row(range.to) }
  }

  /** Whether a row lies in a range of this namespace. */
  holds({ from, to }: KeyRange, row: Bytes): boolean {
    return compareBytes(row, from) >= 0 && compareBytes(row, to) < 0
  }
}

/** The key of a row: a view. */
export const eventualKeyOf = (row: Bytes): Bytes => row.subarray(PREFIX_BYTES)

/** Every eventual row of any namespace here: for tests and tools. */
export const ALL_EVENTUAL: KeyRange = {
  from: Uint8Array.of(EVENTUAL),
  to: Uint8Array.of(EVENTUAL + 1),
}

export function eventualRow(keys: EventualKeys, row: EventualRow): Row {
  const key = keys.row(row.key)
  const expires = row.expiryMs !== 0
  const head = STAMP_BYTES + 1 + (expires ? EXPIRY_BYTES : 0)
  const record = roomForRecord(head + row.value.length)
  putStamp(record, RECORD_HEAD_BYTES, row.stamp)
  const at = RECORD_HEAD_BYTES + STAMP_BYTES
  record[at] = (row.kind === 'tombstone' ? TOMBSTONE : 0) | (expires ? HAS_EXPIRY : 0)
  if (expires) putUint64(record, at + 1, row.expiryMs)
  record.set(row.value, RECORD_HEAD_BYTES + head)
  return [key, sealInPlace(key, record)]
}

/** Key and value are views of the row. Throws `CorruptRecord`. */
export function readEventualRow([key, record]: Row): EventualRow {
  const payload = openRecord(key, record)
  const flags = payload[STAMP_BYTES]
  if (flags === undefined || (flags & ~FLAGS_KNOWN) !== 0) throw malformed(key)
  const expires = (flags & HAS_EXPIRY) !== 0
  const head = STAMP_BYTES + 1 + (expires ? EXPIRY_BYTES : 0)
  if (key.length < PREFIX_BYTES || payload.length < head) throw malformed(key)
  return {
    key: eventualKeyOf(key),
    stamp: getStamp(payload, 0),
    kind: (flags & TOMBSTONE) === 0 ? 'put' : 'tombstone',
    expiryMs: expires ? getUint64(payload, STAMP_BYTES + 1) : 0,
    value: payload.subarray(head),
  }
}

/** The stamp of a record that was checked already. */
export const stampIn = (record: Bytes): Stamp => getStamp(record, RECORD_HEAD_BYTES)

/** Two records of one key are the same if these are. */
export const checksumIn = recordChecksum

function putStamp(into: Bytes, at: number, { ms, counter, writer }: Stamp): void {
  putUint48(into, at, ms)
  into[at + 6] = counter >>> 8
  into[at + 7] = counter
  putUint48(into, at + 8, writer)
}

function getStamp(from: Bytes, at: number): Stamp {
  return {
    ms: getUint48(from, at),
    counter: ((from[at + 6] as number) << 8) | (from[at + 7] as number),
    writer: getUint48(from, at + 8),
  }
}

function putUint48(into: Bytes, at: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  const low = value >>> 0
  into[at] = high >>> 8
  into[at + 1] = high
  into[at + 2] = low >>> 24
  into[at + 3] = low >>> 16
  into[at + 4] = low >>> 8
  into[at + 5] = low
}

function getUint48(from: Bytes, at: number): number {
  const high = ((from[at] as number) << 8) | (from[at + 1] as number)
  const [a = 0, b = 0, c = 0, d = 0] = from.subarray(at + 2, at + 6)
  return high * TWO_32 + (((a << 24) | (b << 16) | (c << 8) | d) >>> 0)
}

/** The checksum was right, so the row was written so: a bug, or another version of this program. */
const malformed = (key: Bytes): CorruptRecord =>
  new CorruptRecord(`malformed record under ${formatKey(key)}`)
