/**
 * The encoding of a region's log entries. The leader encodes an entry once, and the same bytes are
 * stored and replicated.
 *
 *     entry:   format version (1) | kind (1) | body
 *     data:    epoch version (8) | flags (1) | if flagged: results, safe point, freed, found, watermarks | count (4) | rows
 *     results: count (4) | each: session (8) | sequence (8) | ackedBelow (8) | version (8) | if flagged: span
 *     span:    from (4) | to (4), both 0 for a result that has none
 *     row:     kind (1) | length, key | fields of that kind (see `writeRow`)
 *
 * Watermarks and other entries are rare, and use msgpack. Decoding throws `MalformedMessage`, which
 * means a bug or disk corruption and is fatal.
 */

import { ByteReader, ByteWriter } from '../../../base/binary.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import { encodeChecked, MalformedMessage } from '../../../base/schema.ts'
import { Slab } from '../../../base/slab.ts'
import {
  adminEntry,
  type DataEntry,
  type RegionEntry,
  type SessionResult,
} from '../../../core/flaredb/region/entry.ts'
import type { RegionWrite } from '../../../core/flaredb/region/rows.ts'
import { timestamp } from '../../../core/flaredb/region/types.ts'
import { watermarks } from '../../../core/flaredb/region/watermarks.ts'
import {
  lockPayloadBytes,
  readLockPayload,
  readVersion,
  versionPayloadBytes,
  writeLockPayload,
  writeVersionPayload,
} from '../rows/payloads.ts'

const VERSION = 1
const DATA = 0
const ADMIN = 1
const HEADER_BYTES = 2

const HAS_RESULTS = 0x01
const HAS_SAFE_POINT = 0x02
const HAS_FREED = 0x04
const HAS_WATERMARKS = 0x08
/**
 * Routers send spans only from cluster version 25 on, so an older replica never meets this flag.
 */
const HAS_SPANS = 0x10
/** A leader sets this flag only from cluster version 25 on. */
const HAS_FOUND = 0x20
const KNOWN_FLAGS =
  HAS_RESULTS | HAS_SAFE_POINT | HAS_FREED | HAS_WATERMARKS | HAS_SPANS | HAS_FOUND
const DATA_HEADER_BYTES = HEADER_BYTES + 8 + 1 + 4
const RESULT_BYTES = 32
const SPAN_BYTES = 8
const SAFE_POINT_BYTES = 8
const SIZE_BYTES = 16

const ROWS = ['version', 'drop', 'lock', 'unlock', 'converted'] as const
/** The kind and the key length. */
const ROW_MIN_BYTES = 5

/** Entries share a lifetime: they are retained while in the log's in-memory tail. */
const slab = new Slab()

/** Throws `MalformedMessage` for an entry that replicas could not decode. */
export function encodeRegionEntry(entry: RegionEntry): Bytes {
  if (entry.type === 'data') return encodeData(entry)
  const bytes = pack(encodeChecked(adminEntry, entry), HEADER_BYTES)
  bytes[0] = VERSION
  bytes[1] = ADMIN
  return bytes
}

/** Keys and values alias `bytes`, which must not be modified afterwards. */
export function decodeRegionEntry(bytes: Bytes): RegionEntry {
  const reader = new ByteReader(bytes)
  const version = reader.byte()
  if (version !== VERSION) throw new MalformedMessage('version', `${VERSION}, not ${version}`)
  const kind = reader.byte()
  if (kind === DATA) return decodeData(reader)
  if (kind !== ADMIN) throw new MalformedMessage('kind', 'a known entry kind')
  return adminEntry.decode(unpack(bytes, HEADER_BYTES))
}

function encodeData(entry: DataEntry): Bytes {
  const { sessionResults, safePoint, freed, found, writes } = entry
  const hasFreed = freed.rows > 0 || freed.bytes > 0
  const packed = entry.watermarks && pack(encodeChecked(watermarks, entry.watermarks))
  const hasSpans = sessionResults.some(({ idempotencyKey }) => idempotencyKey.span !== undefined)
  let length = DATA_HEADER_BYTES
  if (sessionResults.length > 0) length += 4 + sessionResults.length * RESULT_BYTES
  if (hasSpans) length += sessionResults.length * SPAN_BYTES
  if (safePoint !== undefined) length += SAFE_POINT_BYTES
  if (hasFreed) length += SIZE_BYTES
  if (found !== undefined) length += SIZE_BYTES
  if (packed !== undefined) length += 4 + packed.length
  for (const write of writes) length += rowBytes(write)

  const writer = new ByteWriter(slab.allocate(length))
  writer.byte(VERSION)
  writer.byte(DATA)
  writer.count(entry.version)
  writer.byte(
    (sessionResults.length === 0 ? 0 : HAS_RESULTS) |
      (safePoint === undefined ? 0 : HAS_SAFE_POINT) |
      (hasFreed ? HAS_FREED : 0) |
      (found === undefined ? 0 : HAS_FOUND) |
      (packed === undefined ? 0 : HAS_WATERMARKS) |
      (hasSpans ? HAS_SPANS : 0),
  )
  if (sessionResults.length > 0) {
    writer.uint32(sessionResults.length)
    for (const result of sessionResults) writeResult(writer, result, hasSpans)
  }
  if (safePoint !== undefined) writer.uint64(safePoint)
  if (hasFreed) {
    writer.count(freed.rows)
    writer.count(freed.bytes)
  }
  if (found !== undefined) {
    writer.count(found.rows)
    writer.count(found.bytes)
  }
  if (packed !== undefined) writer.lengthPrefixed(packed)
  writer.uint32(writes.length)
  for (const write of writes) writeRow(writer, write)
  return writer.end()
}

function decodeData(reader: ByteReader): DataEntry {
  const version = reader.count()
  const flags = reader.byte()
  if ((flags & ~KNOWN_FLAGS) !== 0) throw new MalformedMessage('flags', 'known flags')
  const sessionResults =
    (flags & HAS_RESULTS) === 0 ? [] : readResults(reader, (flags & HAS_SPANS) !== 0)
  const safePoint = (flags & HAS_SAFE_POINT) === 0 ? undefined : timestamp(reader.uint64())
  const freed =
    (flags & HAS_FREED) === 0
      ? { rows: 0, bytes: 0 }
      : { rows: reader.count(), bytes: reader.count() }
  const found = (flags & HAS_FOUND) !== 0 && {
    found: { rows: reader.count(), bytes: reader.count() },
  }
  const added = (flags & HAS_WATERMARKS) !== 0 && {
    watermarks: watermarks.decode(unpack(reader.lengthPrefixed())),
  }
  const rows = reader.uint32()
  if (rows * ROW_MIN_BYTES > reader.remaining)
    throw new MalformedMessage('rows', 'a list of the declared length')
  const writes: RegionWrite[] = []
  for (let i = 0; i < rows; i++) writes.push(readRow(reader))
  reader.end()
  return { type: 'data', version, writes, freed, sessionResults, safePoint, ...found, ...added }
}

function writeResult(
  writer: ByteWriter,
  { idempotencyKey, version }: SessionResult,
  hasSpans: boolean,
): void {
  writer.uint64(idempotencyKey.session)
  writer.count(idempotencyKey.sequence)
  writer.count(idempotencyKey.ackedBelow)
  writer.uint64(version)
  if (!hasSpans) return
  writer.uint32(idempotencyKey.span?.from ?? 0)
  writer.uint32(idempotencyKey.span?.to ?? 0)
}

function readResults(reader: ByteReader, hasSpans: boolean): SessionResult[] {
  const count = reader.uint32()
  if (count * RESULT_BYTES > reader.remaining)
    throw new MalformedMessage('results', 'a list of the declared length')
  return Array.from({ length: count }, () => readResult(reader, hasSpans))
}

function readResult(reader: ByteReader, hasSpans: boolean): SessionResult {
  const session = timestamp(reader.uint64())
  const idempotencyKey = { session, sequence: reader.count(), ackedBelow: reader.count() }
  const version = timestamp(reader.uint64())
  if (!hasSpans) return { idempotencyKey, version }
  const span = { from: reader.uint32(), to: reader.uint32() }
  return { idempotencyKey: span.to === 0 ? idempotencyKey : { ...idempotencyKey, span }, version }
}

function rowBytes(write: RegionWrite): number {
  switch (write.row) {
    case 'version':
      return ROW_MIN_BYTES + write.version.key.length + 12 + versionPayloadBytes(write.version)
    case 'drop':
      return ROW_MIN_BYTES + write.key.length + 8
    case 'lock':
      return ROW_MIN_BYTES + write.lock.key.length + 4 + lockPayloadBytes(write.lock)
    case 'unlock':
      return ROW_MIN_BYTES + write.key.length
    case 'converted':
      return ROW_MIN_BYTES + write.converted.key.length + 20 + write.converted.value.length
  }
}

function writeRow(writer: ByteWriter, write: RegionWrite): void {
  writer.byte(ROWS.indexOf(write.row))
  switch (write.row) {
    case 'version':
      writer.lengthPrefixed(write.version.key)
      writer.uint64(write.version.commitTs)
      writer.uint32(versionPayloadBytes(write.version))
      writeVersionPayload(writer, write.version)
      break
    case 'drop':
      writer.lengthPrefixed(write.key)
      writer.uint64(write.commitTs)
      break
    case 'lock':
      writer.lengthPrefixed(write.lock.key)
      writer.uint32(lockPayloadBytes(write.lock))
      writeLockPayload(writer, write.lock)
      break
    case 'unlock':
      writer.lengthPrefixed(write.key)
      break
    case 'converted':
      writer.lengthPrefixed(write.converted.key)
      writer.uint64(write.converted.version)
      writer.count(write.converted.expiryMs)
      writer.lengthPrefixed(write.converted.value)
      break
  }
}

function readRow(reader: ByteReader): RegionWrite {
  const row = ROWS[reader.byte()]
  const key = reader.lengthPrefixed()
  switch (row) {
    case 'version': {
      const commitTs = timestamp(reader.uint64())
      return { row, version: readVersion(reader, key, commitTs, reader.uint32()) }
    }
    case 'drop':
      return { row, key, commitTs: timestamp(reader.uint64()) }
    case 'lock':
      return { row, lock: readLockPayload(key, reader.lengthPrefixed()) }
    case 'unlock':
      return { row, key }
    case 'converted': {
      const version = timestamp(reader.uint64())
      return {
        row,
        converted: { key, version, expiryMs: reader.count(), value: reader.lengthPrefixed() },
      }
    }
    default:
      throw new MalformedMessage('row', `one of ${ROWS.join(', ')}`)
  }
}
