/**
 * The bytes of a region's log entry. Made once, by the leader; log, links and every replica carry the same.
 *
 *     version (1) | kind (1) | body
 *     data: epoch's version (8) | flags (1) | answers, safe point, freed, each if flagged | rows (4) | each row
 *     answers: how many (4) | each: session (8), sequence (8), answered below (8), version (8)
 *     a row: kind (1) | key, sized | version: commit (8), payload, sized | drop: commit (8) | lock: payload, sized |
 *            carried: version (8), expiry (8), value, sized
 *
 * What comes seldom is a msgpack tuple with a schema. Bytes that do not decode are a bug or a broken disk:
 * `MalformedMessage`, which the caller treats as fatal.
 */

import { ByteReader } from '../../../base/byte-reader.ts'
import { ByteWriter } from '../../../base/byte-writer.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import {
  count,
  encodeChecked,
  list,
  MalformedMessage,
  oneOf,
  type Schema,
  struct,
  union,
} from '../../../base/schema.ts'
import { Slab } from '../../../base/slab.ts'
import type {
  DataEntry,
  RegionEntry,
  SessionAnswer,
  Size,
} from '../../../core/flaredb/region/entry.ts'
import type { RegionWrite } from '../../../core/flaredb/region/rows.ts'
import { timestamp } from '../../../core/flaredb/region/types.ts'
import { mode } from '../placement-driver/schemas.ts'
import {
  lockPayloadBytes,
  readLockPayload,
  readVersion,
  versionPayloadBytes,
  writeLockPayload,
  writeVersionPayload,
} from '../rows/values.ts'
import { descriptor, epoch, key, regionPeer, splitIds, timestamp as stamp } from '../schemas.ts'

const VERSION = 1
const DATA = 0
const OTHER = 1
const HEAD_BYTES = 2
const PARTS = 256

const ANSWERS = 0x01
const SAFE_POINT = 0x02
const FREED = 0x04
const FLAGS_KNOWN = ANSWERS | SAFE_POINT | FREED
const DATA_HEAD_BYTES = HEAD_BYTES + 8 + 1 + 4
const ANSWER_BYTES = 32
const SAFE_POINT_BYTES = 8
const FREED_BYTES = 16

const ROWS = ['version', 'drop', 'lock', 'unlock', 'carried'] as const
/** The least a row takes: kind and length of an empty key. */
const ROW_MIN_BYTES = 5

type OtherEntry = Exclude<RegionEntry, DataEntry>

const size: Schema<Size> = struct({ rows: count, bytes: count })
const other: Schema<OtherEntry> = union('type', {
  split: struct({
    epoch,
    driverEpoch: count,
    keys: list(key, PARTS),
    children: list(splitIds, PARTS),
    sizes: list(size, PARTS),
  }),
  announce: struct({ epoch, driverEpoch: count, peer: regionPeer }),
  driver: struct({ driverEpoch: count }),
  digest: struct({ version: count, at: stamp }),
  'prepare-merge': struct({ epoch, driverEpoch: count, target: descriptor }),
  'commit-merge': struct({ epoch, driverEpoch: count, source: descriptor }),
  'refuse-merge': struct({ epoch, driverEpoch: count }),
  'rollback-merge': struct({ epoch, driverEpoch: count }),
  mode: struct({
    version: count,
    driverEpoch: count,
    step: oneOf('seal', 'unseal', 'carry', 'switch'),
    mode,
    modeEpoch: count,
    at: stamp,
    size,
  }),
})

/** Entries live as long as the log's tail is in memory. */
const slab = new Slab()

/** Throws `MalformedMessage` for an entry that replicas could not decode. */
export function encodeRegionEntry(entry: RegionEntry): Bytes {
  if (entry.type === 'data') return encodeData(entry)
  const bytes = pack(encodeChecked(other, entry), HEAD_BYTES)
  bytes[0] = VERSION
  bytes[1] = OTHER
  return bytes
}

/** Keys and values are views of `bytes`, which must not change afterwards. */
export function decodeRegionEntry(bytes: Bytes): RegionEntry {
  const from = new ByteReader(bytes)
  const version = from.byte()
  if (version !== VERSION) throw new MalformedMessage('version', `${VERSION}, not ${version}`)
  const kind = from.byte()
  if (kind === DATA) return decodeData(from)
  if (kind !== OTHER) throw new MalformedMessage('kind', 'one of this version')
  return other.decode(unpack(bytes, HEAD_BYTES))
}

function encodeData(entry: DataEntry): Bytes {
  const { answers, safePoint, freed, writes } = entry
  const hasFreed = freed.rows > 0 || freed.bytes > 0
  let length = DATA_HEAD_BYTES
  if (answers.length > 0) length += 4 + answers.length * ANSWER_BYTES
  if (safePoint !== undefined) length += SAFE_POINT_BYTES
  if (hasFreed) length += FREED_BYTES
  for (const write of writes) length += rowBytes(write)

  const into = new ByteWriter(slab.take(length))
  into.byte(VERSION)
  into.byte(DATA)
  into.count(entry.version)
  into.byte(
    (answers.length === 0 ? 0 : ANSWERS) |
      (safePoint === undefined ? 0 : SAFE_POINT) |
      (hasFreed ? FREED : 0),
  )
  if (answers.length > 0) {
    into.uint32(answers.length)
    for (const answer of answers) writeAnswer(into, answer)
  }
  if (safePoint !== undefined) into.uint64(safePoint)
  if (hasFreed) {
    into.count(freed.rows)
    into.count(freed.bytes)
  }
  into.uint32(writes.length)
  for (const write of writes) writeRow(into, write)
  return into.end()
}

function decodeData(from: ByteReader): DataEntry {
  const version = from.count()
  const flags = from.byte()
  if ((flags & ~FLAGS_KNOWN) !== 0) throw new MalformedMessage('flags', 'known ones')
  const answers = (flags & ANSWERS) === 0 ? [] : readAnswers(from)
  const safePoint = (flags & SAFE_POINT) === 0 ? undefined : timestamp(from.uint64())
  const freed =
    (flags & FREED) === 0 ? { rows: 0, bytes: 0 } : { rows: from.count(), bytes: from.count() }
  const rows = from.uint32()
  if (rows * ROW_MIN_BYTES > from.left) throw new MalformedMessage('rows', 'as many as counted')
  const writes: RegionWrite[] = []
  for (let i = 0; i < rows; i++) writes.push(readRow(from))
  from.end()
  return { type: 'data', version, writes, freed, answers, safePoint }
}

function writeAnswer(into: ByteWriter, { mark, version }: SessionAnswer): void {
  into.uint64(mark.session)
  into.count(mark.sequence)
  into.count(mark.answeredBelow)
  into.uint64(version)
}

function readAnswers(from: ByteReader): SessionAnswer[] {
  const count = from.uint32()
  if (count * ANSWER_BYTES > from.left) throw new MalformedMessage('answers', 'as many as counted')
  return Array.from({ length: count }, () => readAnswer(from))
}

function readAnswer(from: ByteReader): SessionAnswer {
  const session = timestamp(from.uint64())
  const mark = { session, sequence: from.count(), answeredBelow: from.count() }
  return { mark, version: timestamp(from.uint64()) }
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
    case 'carried':
      return ROW_MIN_BYTES + write.carried.key.length + 20 + write.carried.value.length
  }
}

function writeRow(into: ByteWriter, write: RegionWrite): void {
  into.byte(ROWS.indexOf(write.row))
  switch (write.row) {
    case 'version':
      into.sized(write.version.key)
      into.uint64(write.version.commit)
      into.uint32(versionPayloadBytes(write.version))
      writeVersionPayload(into, write.version)
      break
    case 'drop':
      into.sized(write.key)
      into.uint64(write.commit)
      break
    case 'lock':
      into.sized(write.lock.key)
      into.uint32(lockPayloadBytes(write.lock))
      writeLockPayload(into, write.lock)
      break
    case 'unlock':
      into.sized(write.key)
      break
    case 'carried':
      into.sized(write.carried.key)
      into.uint64(write.carried.version)
      into.count(write.carried.expiryMs)
      into.sized(write.carried.value)
      break
  }
}

function readRow(from: ByteReader): RegionWrite {
  const row = ROWS[from.byte()]
  const key = from.sized()
  switch (row) {
    case 'version': {
      const commit = timestamp(from.uint64())
      return { row, version: readVersion(from, key, commit, from.uint32()) }
    }
    case 'drop':
      return { row, key, commit: timestamp(from.uint64()) }
    case 'lock':
      return { row, lock: readLockPayload(key, from.sized()) }
    case 'unlock':
      return { row, key }
    case 'carried': {
      const version = timestamp(from.uint64())
      return { row, carried: { key, version, expiryMs: from.count(), value: from.sized() } }
    }
    default:
      throw new MalformedMessage('row', `one of ${ROWS.join(', ')}`)
  }
}
