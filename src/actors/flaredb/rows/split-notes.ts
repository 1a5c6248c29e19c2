import { pack, unpack } from '../../../base/msgpack.ts'
import { list } from '../../../base/schema.ts'
import type { RegionDescriptor, RegionId } from '../../../core/flaredb/region/types.ts'
import { nodeKey } from '../../../storage/keyspace.ts'
import { openRecord, sealRecord } from '../../../storage/record.ts'
import type { StoreOp } from '../../../storage/store.ts'
import { descriptor } from '../schemas.ts'

const MAX_CHILDREN = 1024
const childrenSchema = list(descriptor, MAX_CHILDREN)

const pendingChildrenKey = (parent: RegionId) => nodeKey(`split/${parent}`)

/**
 * Records the split children that the store has not acknowledged, or deletes the record if there
 * are none. It is written in the split's batch, so a restarted parent can notify the store again.
 */
export function pendingChildrenOp(parent: RegionId, children: readonly RegionDescriptor[]): StoreOp {
  const key = pendingChildrenKey(parent)
  if (children.length === 0) return { type: 'delete', key }
  return { type: 'put', key, value: sealRecord(key, pack(childrenSchema.encode(children))) }
}

export function readPendingChildren(
  parent: RegionId,
  read: (key: Uint8Array) => Uint8Array | undefined,
): readonly RegionDescriptor[] {
  const key = pendingChildrenKey(parent)
  const value = read(key)
  return value === undefined ? [] : childrenSchema.decode(unpack(openRecord(key, value).slice()))
}
