import { leaseKey } from './keys.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { getUint64, putUint64 } from '../../../base/bytes.ts'
import type {
  KvMeta,
  KvWrite,
  LeaseRecord,
  VersionWrite,
} from '../../../core/chainfire/kv/applied.ts'
import { keyBytes, keyText } from '../../../core/chainfire/mvcc/key-text.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import { CorruptRecord, openRecord, sealRecord } from '../../../storage/record.ts'
import type { Row, StoreOp } from '../../../storage/store.ts'
import type { RevisionRows } from './revision-rows.ts'

/** The fixed part of a lease row. The owner follows, one byte per character. */
const LEASE_BYTES = 24
const META_BYTES = 48

/** Encodes the writes of consecutive commands. The operations must be committed atomically. */
export function kvOps(
  keys: GroupKeys,
  revisions: RevisionRows,
  writes: readonly KvWrite[],
): StoreOp[] {
  const versions: VersionWrite[] = []
  const others: StoreOp[] = []
  for (const write of writes) {
    if (write.row === 'put' || write.row === 'tombstone') versions.push(write)
    else others.push(kvOp(keys, write))
  }
  return [...revisions.append(versions), ...others]
}

/** Encodes a lease or the applied state. */
export function kvOp(keys: GroupKeys, write: Exclude<KvWrite, VersionWrite>): StoreOp {
  switch (write.row) {
    case 'lease':
      return putLease(leaseKey(keys, write.lease.id), write.lease)
    case 'lease-drop':
      return { type: 'delete', key: leaseKey(keys, write.id) }
    case 'meta':
      return putMeta(keys.applied(), write.meta)
  }
}

export function readLease(keys: GroupKeys, row: Row): LeaseRecord {
  const payload = openRecord(row[0], row[1])
  if (payload.length < LEASE_BYTES) throw new CorruptRecord('the lease row is too short')
  return {
    id: viewOf(row[0]).getBigInt64(keys.suffixOffset),
    ttl: getUint64(payload, 0),
    remaining: getUint64(payload, 8),
    granted: getUint64(payload, 16),
    owner: keyText(payload.subarray(LEASE_BYTES)),
  }
}

export function readMeta(keys: GroupKeys, value: Bytes): KvMeta {
  const payload = openRecord(keys.applied(), value)
  if (payload.length !== META_BYTES) throw new CorruptRecord('the applied state has the wrong size')
  return {
    appliedIndex: getUint64(payload, 0),
    appliedTerm: getUint64(payload, 8),
    revision: getUint64(payload, 16),
    compactRevision: getUint64(payload, 24) - 1,
    scrubbedRevision: getUint64(payload, 32) - 1,
    hash: getUint64(payload, 40),
  }
}

function putLease(key: Bytes, lease: LeaseRecord): StoreOp {
  const payload = new Uint8Array(LEASE_BYTES + lease.owner.length)
  putUint64(payload, 0, lease.ttl)
  putUint64(payload, 8, lease.remaining)
  putUint64(payload, 16, lease.granted)
  payload.set(keyBytes(lease.owner), LEASE_BYTES)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

/** The compact revisions can be -1, so they are stored plus one. */
function putMeta(key: Bytes, meta: KvMeta): StoreOp {
  const payload = new Uint8Array(META_BYTES)
  putUint64(payload, 0, meta.appliedIndex)
  putUint64(payload, 8, meta.appliedTerm)
  putUint64(payload, 16, meta.revision)
  putUint64(payload, 24, meta.compactRevision + 1)
  putUint64(payload, 32, meta.scrubbedRevision + 1)
  putUint64(payload, 40, meta.hash)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

function viewOf(bytes: Bytes): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
