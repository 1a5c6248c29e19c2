/** The source of a merge as it lies on this disk, sealed: what its target, perhaps on another shard, reads of it. */

import { must } from '../../../base/assert.ts'
import type { ReplicaMeta } from '../../../core/region/applied.ts'
import { sameEpoch } from '../../../core/region/epoch.ts'
import type { RegionDescriptor } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { GroupKeys } from '../../../storage/keyspace.ts'
import { regionMarkOp } from '../../../storage/region-marks.ts'
import { readReplicaMeta } from '../../../storage/region-rows.ts'
import type { StoreOp } from '../../../storage/store.ts'
import type { TreeOptions } from '../../options.ts'
import { ownPeer } from './birth.ts'
import { regionGroup } from './replica.ts'

/** Undefined: nothing of it is left here, or it is not as its target took it in. */
export function sealedSource(source: RegionDescriptor, context: Context): ReplicaMeta | undefined {
  const keys = new GroupKeys(regionGroup(source.id))
  const shape = context.read(keys.descriptor())
  const applied = context.read(keys.applied())
  if (shape === undefined || applied === undefined) return undefined
  const meta = readReplicaMeta(keys, applied, shape)
  const same = meta.sealedFor !== undefined && sameEpoch(meta.descriptor.epoch, source.epoch)
  return same ? meta : undefined
}

/** Its peer here ends, and its rows are another's. */
export function absorbedMark(source: RegionDescriptor, options: TreeOptions): StoreOp {
  const { peer } = must(ownPeer(source, options), 'source and target lie on the same stores')
  return regionMarkOp({ region: source.id, peer, living: false, absorbed: true })
}
