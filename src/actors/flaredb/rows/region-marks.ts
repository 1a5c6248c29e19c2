/** A store's node-local records of its regions: peer markers and pending split children. */

import type { Bytes } from '../../../base/bytes.ts'
import type { PeerId } from '../../../base/ids.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import {
  bool,
  extensible,
  MalformedMessage,
  optional,
  type Schema,
  struct,
} from '../../../base/schema.ts'
import type { RegionId } from '../../../core/flaredb/region/types.ts'
import { nodeKey, nodeRange } from '../../../storage/keyspace.ts'
import { CorruptRecord, formatKey, openRecord, sealRecord } from '../../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import { peer } from '../../raft-host/schemas.ts'
import { region } from '../schemas.ts'

/**
 * Records that a region has or had a peer on this node. It outlives the peer as a tombstone, so
 * that a destroyed peer, or one with a lower id, is never created again.
 */
export interface PeerMarker {
  readonly region: RegionId
  /** The highest peer id of this region that has existed on this node. */
  readonly peer: PeerId
  /** False for a tombstone. */
  readonly alive: boolean
  /** For a tombstone: the region was merged, so its rows belong to the target. */
  readonly absorbed: boolean
}

const MARKER_PREFIX = 'region/'
/** `absorbed` may be omitted on disk. */
type StoredMarker = Omit<PeerMarker, 'absorbed'> & { readonly absorbed: boolean | undefined }
const markerSchema: Schema<StoredMarker> = extensible(
  struct({ region, peer, alive: bool, absorbed: optional(bool) }),
)

export const peerMarkerKey = (id: RegionId): Bytes => nodeKey(`${MARKER_PREFIX}${id}`)

export const peerMarkerRange = (): KeyRange => nodeRange(MARKER_PREFIX)

export function peerMarkerOp(marker: Omit<PeerMarker, 'absorbed'> & Partial<PeerMarker>): StoreOp {
  const key = peerMarkerKey(marker.region)
  return {
    type: 'put',
    key,
    value: sealRecord(key, pack(markerSchema.encode({ absorbed: undefined, ...marker }))),
  }
}

export function readPeerMarker([key, value]: Row): PeerMarker {
  const payload = openRecord(key, value)
  try {
    const marker = markerSchema.decode(unpack(payload))
    return { ...marker, absorbed: marker.absorbed ?? false }
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`malformed record under ${formatKey(key)}: ${error.message}`)
  }
}
