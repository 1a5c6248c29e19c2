/** What a replica of an eventual region begins with, beside what every peer does. */

import { must } from '../../../../base/assert.ts'
import { type EventualState, founded, GUEST } from '../../../../core/eventual/state.ts'
import type { ChildStart } from '../../../../core/region/applied.ts'
import { physicalMs } from '../../../../core/region/timestamps.ts'
import type { RegionId, Timestamp } from '../../../../core/region/types.ts'
import type { Context } from '../../../../runtime/actor.ts'
import { putEventualState } from '../../../../storage/eventual-state.ts'
import { GroupKeys } from '../../../../storage/keyspace.ts'
import type { StoreOp } from '../../../../storage/store.ts'
import { type Replica, regionGroup } from '../replica.ts'

/** Of a namespace's first region. */
export const founderStateOp = (region: RegionId, nowMs: number): StoreOp =>
  putEventualState(keysOf(region), founded(nowMs))

/** Of a part that its parent splits off: it knows what its parent knew. */
export const childStateOp = ({ state }: ChildStart, parent: EventualState): StoreOp =>
  putEventualState(keysOf(state.descriptor.id), { ...parent, size: state.size })

/**
 * Of a replica of a region that was a strong one, whose rows were carried here through the log. One that came by a
 * snapshot meanwhile has not got them all, and a mark of that.
 */
export function carriedStateOps(
  { keys, state }: Replica,
  carriedAt: Timestamp | undefined,
  context: Context,
): readonly StoreOp[] {
  if (context.read(keys.eventual()) !== undefined) return []
  const boundMs = physicalMs(must(carriedAt, 'rows are carried before a switch')) + 1
  return [putEventualState(keys, { ...founded(context.wallMs), boundMs, size: state.size })]
}

/** The mark: it knows nothing for sure. */
export const halfCarriedOp = (keys: GroupKeys): StoreOp => putEventualState(keys, GUEST)

const keysOf = (region: RegionId): GroupKeys => new GroupKeys(regionGroup(region))
