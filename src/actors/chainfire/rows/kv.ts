/**
 * Chainfire's replicated state as rows: versions of keys (`revision-rows.ts`), leases, and the one row that says
 * how far the others go. From the machine's writes to store operations, and back.
 *
 * Promises: what is read back is what was written, or `CorruptRecord` says which row is damaged. Leaves
 * to others: which rows there must be (`core/kv`), when to write them, and syncing.
 */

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

/** Followed by the owner, one byte per character. */
const LEASE_BYTES = 24
const META_BYTES = 48

/** All that a slice of the log wrote, to land together. */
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

/** Anything but a version. */
export function kvOp(keys: GroupKeys, write: Exclude<KvWrite, VersionWrite>): StoreOp {
  switch (write.row) {
    case 'lease':
      return putLease(keys.lease(write.lease.id), write.lease)
    case 'lease-drop':
      return { type: 'delete', key: keys.lease(write.id) }
    case 'meta':
      return putMeta(keys.applied(), write.meta)
  }
}

export function readLease(keys: GroupKeys, row: Row): LeaseRecord {
  const payload = openRecord(row[0], row[1])
  if (payload.length < LEASE_BYTES) throw new CorruptRecord('a lease of the wrong size')
  return {
    id: viewOf(row[0]).getBigInt64(keys.tailAt),
    ttl: getUint64(payload, 0),
    remaining: getUint64(payload, 8),
    granted: getUint64(payload, 16),
    owner: keyText(payload.subarray(LEASE_BYTES)),
  }
}

export function readMeta(keys: GroupKeys, value: Bytes): KvMeta {
  const payload = openRecord(keys.applied(), value)
  if (payload.length !== META_BYTES) throw new CorruptRecord('applied state of the wrong size')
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

/** Revisions that may be -1 (never) are kept one higher. */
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
