/**
 * The initial rows of a new region peer.
 *
 * The log of a founding peer or a split child starts after `CHILD_BASE`, which an empty peer never
 * has. A peer that is created empty therefore always starts from a snapshot, as in TiKV.
 */

import { type GroupId, groupId, type PeerId } from '../../base/ids.ts'
import { STRONG } from '../../core/flaredb/eventual/mode.ts'
import { founded } from '../../core/flaredb/eventual/state.ts'
import type { RegionMode } from '../../core/flaredb/eventual/types.ts'
import type { ChildStart, ReplicaMeta } from '../../core/flaredb/region/applied.ts'
import { configurationOf } from '../../core/flaredb/region/peers.ts'
import { CHILD_BASE } from '../../core/flaredb/region/split.ts'
import { NEVER } from '../../core/flaredb/region/timestamps.ts'
import type { RegionDescriptor, RegionId, RegionPeer } from '../../core/flaredb/region/types.ts'
import type { Configuration } from '../../core/raft/types.ts'
import { GroupKeys } from '../../storage/keyspace.ts'
import { baseOp, hardStateOp } from '../../storage/raftlog.ts'
import type { StoreOp } from '../../storage/store.ts'
import type { TreeOptions } from '../options.ts'
import { putEventualState } from './rows/eventual-state.ts'
import { replicaOps } from './rows/region.ts'
import { regionMarkOp } from './rows/region-marks.ts'

const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  outgoing: [],
  learners: [],
  autoLeave: false,
}

/** The id of a region's Raft group. */
export const regionGroup = (region: RegionId): GroupId => groupId(`region-${region}`)

/** The keys of a region's Raft log and metadata. */
export const regionKeys = (region: RegionId): GroupKeys => new GroupKeys(regionGroup(region))

/** Returns the region's peer on this node and data directory. */
export function ownPeer(
  { peers }: RegionDescriptor,
  { node, incarnation }: Pick<TreeOptions, 'node' | 'incarnation'>,
): RegionPeer | undefined {
  return peers.find((peer) => peer.store === node && peer.incarnation === incarnation)
}

/** Creates a peer of a namespace's first region. */
export function founderOps(
  descriptor: RegionDescriptor,
  peer: PeerId,
  mode: RegionMode,
  nowMs: number,
): readonly StoreOp[] {
  const state = { ...emptyState(descriptor, CHILD_BASE), mode }
  const start = { state, sessions: [], configuration: configurationOf(descriptor.peers) }
  const ops = childOps(start, peer)
  if (mode.mode === 'strong') return ops
  return [...ops, putEventualState(regionKeys(descriptor.id), founded(nowMs))]
}

/** Creates a peer that gets its configuration, mode and data from the leader's snapshot. */
export function emptyPeerOps(descriptor: RegionDescriptor, peer: PeerId): readonly StoreOp[] {
  const keys = regionKeys(descriptor.id)
  return [
    regionMarkOp({ region: descriptor.id, peer, living: true }),
    baseOp(keys, { index: 0, term: 0, configuration: EMPTY_CONFIGURATION }),
    ...stateOps(keys, emptyState(descriptor, 0), []),
  ]
}

/** Creates a peer of a region that results from a split. */
export function childOps(start: ChildStart, peer: PeerId): readonly StoreOp[] {
  const { state, sessions, configuration } = start
  const { id } = state.descriptor
  const keys = regionKeys(id)
  return [
    regionMarkOp({ region: id, peer, living: true }),
    baseOp(keys, { index: CHILD_BASE, term: CHILD_BASE, configuration }),
    hardStateOp(keys, { term: CHILD_BASE, vote: undefined, commit: CHILD_BASE }),
    ...stateOps(keys, state, sessions),
  ]
}

/** Encodes the complete metadata and client sessions of a peer. */
export function stateOps(
  keys: GroupKeys,
  meta: ReplicaMeta,
  sessions: ChildStart['sessions'],
): readonly StoreOp[] {
  return replicaOps(keys, { meta, shape: true, sessions: { changed: sessions, forgotten: [] } })
}

const emptyState = (descriptor: RegionDescriptor, applied: number): ReplicaMeta => ({
  descriptor,
  announced: [],
  mode: STRONG,
  sealedFor: undefined,
  absorbed: undefined,
  carriedAt: undefined,
  appliedIndex: applied,
  appliedTerm: applied,
  size: { rows: 0, bytes: 0 },
  driverEpoch: 0,
  safePoint: NEVER,
  highestCommit: NEVER,
  forgottenSession: NEVER,
})
