import { decodeRevisionKey, revisionKey } from './keys.ts'
import { ByteReader } from '../../../base/byte-reader.ts'
import { ByteWriter } from '../../../base/byte-writer.ts'
import { type Bytes, ownBytes } from '../../../base/bytes.ts'
import { MalformedMessage } from '../../../base/schema.ts'
import type { VersionWrite } from '../../../core/chainfire/kv/applied.ts'
import type { HistoryRow } from '../../../core/chainfire/kv/machine.ts'
import type { KeyValue } from '../../../core/chainfire/kv/types.ts'
import type { RevisionId } from '../../../core/chainfire/mvcc/revision.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import {
  CorruptRecord,
  openRecord,
  RECORD_HEADER_BYTES,
  allocateRecord,
  sealInPlace,
} from '../../../storage/record.ts'
import type { StoreOp } from '../../../storage/store.ts'

/** Size of a version without its key and value. */
const HEAD_BYTES = 40
const TOMBSTONE_HEAD = new Uint8Array(24)
const NO_VALUE = 0

/** Returns the encoded size of a version. */
export const versionBytes = (write: VersionWrite): number =>
  write.row === 'put'
    ? HEAD_BYTES + write.kv.key.length + write.kv.value.length
    : HEAD_BYTES + write.key.length

/** Encodes `versions[from..to)` as the row with key `first`. No version may precede `first`. */
export function revisionsOp(
  keys: GroupKeys,
  first: RevisionId,
  versions: readonly VersionWrite[],
  from = 0,
  to = versions.length,
): StoreOp {
  let bytes = 0
  for (let i = from; i < to; i++) bytes += versionBytes(versions[i] as VersionWrite)
  const key = revisionKey(keys, first.main, first.sub)
  const record = allocateRecord(bytes)
  const into = new ByteWriter(record, RECORD_HEADER_BYTES)
  for (let i = from; i < to; i++) writeVersion(into, versions[i] as VersionWrite, first.main)
  return { type: 'put', key, value: sealInPlace(key, into.end()) }
}

/**
 * Decodes a row. Keys and values are views of `value`. Throws `CorruptRecord` if it is damaged or
 * missing.
 */
export function readRevisions(keys: GroupKeys, key: Bytes, value: Bytes | undefined): HistoryRow[] {
  const { main } = decodeRevisionKey(keys, key)
  if (value === undefined) throw new CorruptRecord(`the row of revision ${main} is missing`)
  const from = new ByteReader(openRecord(key, value))
  const versions: HistoryRow[] = []
  try {
    while (from.remaining > 0) versions.push(readVersion(from, main))
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`the row of revision ${main} is malformed`)
  }
  return versions
}

/**
 * Returns a copy of one version of a row. Throws `CorruptRecord` if it is missing or a tombstone.
 */
export function pairAmong(versions: readonly HistoryRow[], { main, sub }: RevisionId): KeyValue {
  const version = versions.find(({ at }) => at.main === main && at.sub === sub)
  if (version?.kv === undefined) throw new CorruptRecord(`version ${main}.${sub} is missing`)
  return ownVersion(version).kv as KeyValue
}

/** Copies a version, so that keeping it does not retain its whole row. */
export function ownVersion({ at, key: viewed, kv }: HistoryRow): HistoryRow {
  const key = ownBytes(viewed)
  return { at, key, kv: kv && { ...kv, key, value: ownBytes(kv.value) } }
}

function writeVersion(into: ByteWriter, write: VersionWrite, begin: number): void {
  into.uint32(write.at.main - begin)
  into.uint32(write.at.sub)
  if (write.row === 'tombstone') {
    into.bytes(TOMBSTONE_HEAD)
    into.sized(write.key)
    into.uint32(NO_VALUE)
    return
  }
  const { kv } = write
  into.count(kv.createRevision)
  into.count(kv.version)
  into.uint64(kv.lease)
  into.sized(kv.key)
  into.sized(kv.value)
}

function readVersion(from: ByteReader, begin: number): HistoryRow {
  const at = { main: begin + from.uint32(), sub: from.uint32() }
  const createRevision = from.count()
  const version = from.count()
  const lease = BigInt.asIntN(64, from.uint64())
  const key = from.sized()
  const value = from.sized()
  if (version === 0) return { at, key, kv: undefined }
  return { at, key, kv: { key, value, createRevision, modRevision: at.main, version, lease } }
}
