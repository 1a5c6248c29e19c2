/**
 * The payloads of versions and locks, shared by log entries and disk records. Fields that are part
 * of the storage key are omitted.
 *
 *     version: flags (1) | startTs (8, unless equal to commitTs) | expiry (8, optional) | value
 *     lock:    action (1) | startTs (8) | minCommitTs (8) | TTL (8) | primary namespace (8) | length, primary | value
 */

import { ByteReader, type ByteWriter } from '../../../base/binary.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { MalformedMessage } from '../../../base/schema.ts'
import type { LockRow, VersionKind, VersionRow } from '../../../core/flaredb/region/rows.ts'
import { namespaceId, type Timestamp, timestamp } from '../../../core/flaredb/region/types.ts'
import { CorruptRecord, formatKey } from '../../../storage/record.ts'

const KINDS = ['put', 'delete', 'lock', 'rollback'] as const satisfies readonly VersionKind[]
const KIND_MASK = 0x03
const OVERLAPPED = 0x04
const HAS_START = 0x08
const HAS_EXPIRY = 0x10
const PRIMARY = 0x20
const KNOWN_FLAGS = KIND_MASK | OVERLAPPED | HAS_START | HAS_EXPIRY | PRIMARY

const ACTIONS = ['put', 'delete', 'lock'] as const satisfies readonly LockRow['action'][]
const LOCK_HEADER_BYTES = 37

/** Returns how many bytes of a version's payload come before its value, given its first byte. */
export const versionHeaderBytes = (flags: number): number =>
  1 + ((flags & HAS_START) === 0 ? 0 : 8) + ((flags & HAS_EXPIRY) === 0 ? 0 : 8)

export function versionPayloadBytes(version: VersionRow): number {
  const startTs = version.startTs === version.commitTs ? 0 : 8
  return 1 + startTs + (version.expiryMs === 0 ? 0 : 8) + version.value.length
}

export function writeVersionPayload(writer: ByteWriter, version: VersionRow): void {
  const { kind, overlapped, isPrimary, startTs, commitTs, expiryMs, value } = version
  const hasStart = startTs !== commitTs
  writer.byte(
    KINDS.indexOf(kind) |
      (overlapped ? OVERLAPPED : 0) |
      (isPrimary ? PRIMARY : 0) |
      (hasStart ? HAS_START : 0) |
      (expiryMs === 0 ? 0 : HAS_EXPIRY),
  )
  if (hasStart) writer.uint64(startTs)
  if (expiryMs !== 0) writer.count(expiryMs)
  writer.bytes(value)
}

/** The value aliases `payload`. */
export const readVersionPayload = (key: Bytes, commitTs: Timestamp, payload: Bytes): VersionRow =>
  readVersion(new ByteReader(payload), key, commitTs, payload.length)

/** Decodes the next `length` bytes, which the value aliases. */
export function readVersion(
  reader: ByteReader,
  key: Bytes,
  commitTs: Timestamp,
  length: number,
): VersionRow {
  const end = reader.remaining - length
  const flags = reader.byte()
  if ((flags & ~KNOWN_FLAGS) !== 0)
    throw new MalformedMessage('version', 'a payload with known flags')
  const startTs = (flags & HAS_START) === 0 ? commitTs : timestamp(reader.uint64())
  const expiryMs = (flags & HAS_EXPIRY) === 0 ? 0 : reader.count()
  if (reader.remaining < end)
    throw new MalformedMessage('version', 'a payload of the declared length')
  return {
    key,
    commitTs,
    startTs,
    kind: KINDS[flags & KIND_MASK] as VersionKind,
    overlapped: (flags & OVERLAPPED) !== 0,
    isPrimary: (flags & PRIMARY) !== 0,
    expiryMs,
    value: reader.bytes(reader.remaining - end),
  }
}

export const lockPayloadBytes = (lock: LockRow): number =>
  LOCK_HEADER_BYTES + lock.primary.length + lock.value.length

export function writeLockPayload(writer: ByteWriter, lock: LockRow): void {
  writer.byte(ACTIONS.indexOf(lock.action))
  writer.uint64(lock.startTs)
  writer.uint64(lock.minCommitTs)
  writer.count(lock.ttlMs)
  writer.count(lock.primaryNamespace)
  writer.lengthPrefixed(lock.primary)
  writer.bytes(lock.value)
}

/** The primary key and value alias `payload`. */
export function readLockPayload(key: Bytes, payload: Bytes): LockRow {
  const reader = new ByteReader(payload)
  const action = ACTIONS[reader.byte()]
  if (action === undefined) throw new MalformedMessage('lock', 'a payload with a known action')
  return {
    key,
    action,
    startTs: timestamp(reader.uint64()),
    minCommitTs: timestamp(reader.uint64()),
    ttlMs: reader.count(),
    primaryNamespace: namespaceId(reader.count()),
    primary: reader.lengthPrefixed(),
    value: reader.rest(),
  }
}

/** The checksum matched, so a bug or another format version wrote a malformed row. */
export function decodeOrCorrupt<T>(key: Bytes, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`malformed record under ${formatKey(key)}: ${error.message}`)
  }
}
