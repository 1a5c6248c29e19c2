/** The messages of the actor that limits how many snapshots a node sends at once. */

import { groupIdSchema as group, type NodeName, peerIdSchema as peer } from '../../../base/ids.ts'
import { bool } from '../../../base/schema.ts'
import { declareActor, message, request } from '../../../runtime/index.ts'

/** A group sends at most one snapshot at a time to each peer. */
const transfer = { group, to: peer }

export const snapshotLimiterProtocol = {
  /** Replies whether the transfer got a permit. */
  acquire: request(transfer, { reply: bool }),
  /** The transfer is still running. */
  renew: message(transfer),
  release: message(transfer),
}

export type SnapshotLimiterProtocol = typeof snapshotLimiterProtocol

export const snapshotLimiterActor = declareActor('snapshot-limiter', snapshotLimiterProtocol)

/** The key of a node's only instance. */
export const SNAPSHOT_LIMITER_KEY = 'sends'

export const snapshotLimiterOf = (node: NodeName) =>
  snapshotLimiterActor.ref(node, SNAPSHOT_LIMITER_KEY)
