/** Reads a region peer's state from disk. */

import { must } from '../../../base/assert.ts'
import { type Bytes, copyBytes } from '../../../base/bytes.ts'
import { RegionReplica } from '../../../core/flaredb/region/replica.ts'
import type {
  MergeSourceState,
  ReplicaMeta,
  SessionRecord,
} from '../../../core/flaredb/region/replica-state.ts'
import type { LockRow } from '../../../core/flaredb/region/rows.ts'
import type { RegionId } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import { scanRanges } from '../../raft-peer/io.ts'
import { regionKeys } from '../peer-bootstrap.ts'
import { descriptorKey, NamespaceKeys } from '../rows/keyspace.ts'
import { readLockRow, readReplicaMeta, readSession } from '../rows/region.ts'

/** Returns undefined if the peer has no rows, for example because it was destroyed. */
export function readMeta(
  region: RegionId,
  read: (key: Bytes) => Bytes | undefined,
): ReplicaMeta | undefined {
  const keys = regionKeys(region)
  const applied = read(keys.applied())
  const descriptor = read(descriptorKey(keys))
  return applied && descriptor && readReplicaMeta(keys, applied, descriptor)
}

/** Reads the metadata of a peer that must exist. */
export const requireMeta = (context: Pick<Context, 'read'>, region: RegionId): ReplicaMeta =>
  must(
    readMeta(region, (key) => context.read(key)),
    `region ${region} has metadata on this store`,
  )

/** Reads the sessions and locks of the local peer that `meta` describes. */
export function loadPeerState(
  context: Context,
  meta: ReplicaMeta,
  onLoaded: (state: MergeSourceState) => void,
): void {
  const { descriptor } = meta
  const sessions: SessionRecord[] = []
  const locks: LockRow[] = []
  const ranges = [
    regionKeys(descriptor.id).section('s'),
    new NamespaceKeys(descriptor.namespace).locks(descriptor),
  ]
  scanRanges(context, ranges, {
    onRows(rows, rangeIndex) {
      if (rangeIndex === 0) sessions.push(...rows.map(readSession))
      else
        locks.push(...rows.map(([key, value]) => readLockRow([copyBytes(key), copyBytes(value)])))
    },
    onEnd: () => onLoaded({ meta, sessions, locks }),
  })
}

/** Rebuilds a peer's applied state after a restart or a snapshot. */
export function loadAppliedState(
  context: Context,
  region: RegionId,
  maxSessions: number,
  onLoaded: (state: RegionReplica) => void,
): void {
  loadPeerState(context, requireMeta(context, region), ({ meta, sessions, locks }) =>
    onLoaded(new RegionReplica(meta, sessions, locks, maxSessions)),
  )
}
