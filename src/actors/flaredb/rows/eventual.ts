/**
 * The disk format of eventual regions: one row per key, and each replica's local state. A row has
 * the same bytes on every replica, including its checksum, so it is replicated verbatim.
 *
 *     key:   'e' | namespace (4) | key
 *     value: ms (6) | counter (2) | writer (6) | flags (1) | expiry (8, optional) | value
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, compareBytes, getUint64, prefixEnd, putUint64 } from '../../../base/bytes.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import {
  type EventualRow,
  type EventualState,
  eventualState,
  type HybridTimestamp,
} from '../../../core/flaredb/eventual/types.ts'
import type { Range } from '../../../core/flaredb/region/descriptor.ts'
import type { NamespaceId } from '../../../core/flaredb/region/types.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import {
  allocateRecord,
  CorruptRecord,
  formatKey,
  openRecord,
  RECORD_HEADER_BYTES,
  recordChecksum,
  sealInPlace,
  sealRecord,
} from '../../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import { eventualStateKey } from './keyspace.ts'
import { decodeOrCorrupt } from './payloads.ts'

const EVENTUAL = 0x65
const PREFIX_BYTES = 5
const TIMESTAMP_BYTES = 14
const EXPIRY_BYTES = 8
const TOMBSTONE = 0x01
const HAS_EXPIRY = 0x02
const KNOWN_FLAGS = TOMBSTONE | HAS_EXPIRY
const TWO_32 = 0x1_0000_0000

/** Builds the storage keys of one namespace's eventual rows. */
export class EventualKeys {
  readonly #prefix: Bytes

  constructor(namespace: NamespaceId) {
    assert(namespace >= 0 && namespace <= 0xffff_ffff, 'a namespace id must fit in four bytes')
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
    assert(end !== undefined, 'the namespace prefix has a successor')
    return { from: this.row(range.from), to: range.to.length === 0 ? end : this.row(range.to) }
  }

  contains({ from, to }: KeyRange, row: Bytes): boolean {
    return compareBytes(row, from) >= 0 && compareBytes(row, to) < 0
  }
}

/** Returns the user key, which aliases the storage key. */
export const eventualKeyOf = (row: Bytes): Bytes => row.subarray(PREFIX_BYTES)

/** The eventual rows of all namespaces, for tests and tools. */
export const ALL_EVENTUAL: KeyRange = {
  from: Uint8Array.of(EVENTUAL),
  to: Uint8Array.of(EVENTUAL + 1),
}

export function eventualRow(keys: EventualKeys, row: EventualRow): Row {
  const key = keys.row(row.key)
  const expires = row.expiryMs !== 0
  const headerBytes = TIMESTAMP_BYTES + 1 + (expires ? EXPIRY_BYTES : 0)
  const record = allocateRecord(headerBytes + row.value.length)
  putTimestamp(record, RECORD_HEADER_BYTES, row.timestamp)
  const offset = RECORD_HEADER_BYTES + TIMESTAMP_BYTES
  record[offset] = (row.kind === 'tombstone' ? TOMBSTONE : 0) | (expires ? HAS_EXPIRY : 0)
  if (expires) putUint64(record, offset + 1, row.expiryMs)
  record.set(row.value, RECORD_HEADER_BYTES + headerBytes)
  return [key, sealInPlace(key, record)]
}

/** The key and value alias the row. Throws `CorruptRecord`. */
export function readEventualRow([key, record]: Row): EventualRow {
  const payload = openRecord(key, record)
  const flags = payload[TIMESTAMP_BYTES]
  if (flags === undefined || (flags & ~KNOWN_FLAGS) !== 0) throw malformed(key)
  const expires = (flags & HAS_EXPIRY) !== 0
  const headerBytes = TIMESTAMP_BYTES + 1 + (expires ? EXPIRY_BYTES : 0)
  if (key.length < PREFIX_BYTES || payload.length < headerBytes) throw malformed(key)
  return {
    key: eventualKeyOf(key),
    timestamp: getTimestamp(payload, 0),
    kind: (flags & TOMBSTONE) === 0 ? 'put' : 'tombstone',
    expiryMs: expires ? getUint64(payload, TIMESTAMP_BYTES + 1) : 0,
    value: payload.subarray(headerBytes),
  }
}

/** Reads the timestamp of a record whose checksum has been verified. */
export const recordTimestamp = (record: Bytes): HybridTimestamp =>
  getTimestamp(record, RECORD_HEADER_BYTES)

/** Records of the same key are considered equal if their checksums are. */
export const checksumOf = recordChecksum

function putTimestamp(
  buffer: Bytes,
  offset: number,
  { ms, counter, writer }: HybridTimestamp,
): void {
  putUint48(buffer, offset, ms)
  buffer[offset + 6] = counter >>> 8
  buffer[offset + 7] = counter
  putUint48(buffer, offset + 8, writer)
}

function getTimestamp(buffer: Bytes, offset: number): HybridTimestamp {
  return {
    ms: getUint48(buffer, offset),
    counter: ((buffer[offset + 6] as number) << 8) | (buffer[offset + 7] as number),
    writer: getUint48(buffer, offset + 8),
  }
}

function putUint48(buffer: Bytes, offset: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  const low = value >>> 0
  buffer[offset] = high >>> 8
  buffer[offset + 1] = high
  buffer[offset + 2] = low >>> 24
  buffer[offset + 3] = low >>> 16
  buffer[offset + 4] = low >>> 8
  buffer[offset + 5] = low
}

function getUint48(buffer: Bytes, offset: number): number {
  const high = ((buffer[offset] as number) << 8) | (buffer[offset + 1] as number)
  const [a = 0, b = 0, c = 0, d = 0] = buffer.subarray(offset + 2, offset + 6)
  return high * TWO_32 + (((a << 24) | (b << 16) | (c << 8) | d) >>> 0)
}

/** The checksum matched, so a bug or another format version wrote this row. */
const malformed = (key: Bytes): CorruptRecord =>
  new CorruptRecord(`malformed record under ${formatKey(key)}`)

export function putEventualState(keys: GroupKeys, state: EventualState): StoreOp {
  const key = eventualStateKey(keys)
  return { type: 'put', key, value: sealRecord(key, pack(eventualState.encode(state))) }
}

export function readEventualState(keys: GroupKeys, record: Uint8Array): EventualState {
  const key = eventualStateKey(keys)
  return decodeOrCorrupt(key, () => eventualState.decode(unpack(openRecord(key, record))))
}
