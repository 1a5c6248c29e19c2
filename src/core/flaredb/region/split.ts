/**
 * Region splits: validation, the resulting descriptors, and the choice of split keys. The rightmost
 * part keeps the region's id and Raft log.
 */

import { must } from '../../../base/assert.ts'
import { compareBytes } from '../../../base/bytes.ts'
import { containsKey } from './descriptor.ts'
import type { Size, SplitEntry } from './entry.ts'
import { epochAfterSplit } from './epoch.ts'
import type { RegionDescriptor, SplitIds } from './types.ts'

/**
 * The initial log index and term of a split child (TiKV's `RAFT_INIT_LOG_INDEX`). An uninitialized
 * peer starts below it, so it needs a snapshot.
 */
export const INITIAL_LOG_INDEX = 5

/** Returns why the split is invalid, or undefined if it is valid. */
export function validateSplit(
  descriptor: RegionDescriptor,
  split: Pick<SplitEntry, 'keys' | 'children'>,
): string | undefined {
  const { keys, children } = split
  if (keys.length === 0) return 'no split keys'
  if (children.length !== keys.length) {
    return `${keys.length} split keys need as many new region ids, but got ${children.length}`
  }
  let previous = descriptor.from
  for (const key of keys) {
    if (!containsKey(descriptor, key)) return 'a split key is outside the region'
    if (compareBytes(key, previous) <= 0)
      return "split keys must be ascending and above the region's start key"
    previous = key
  }
  const invalid = children.find(({ peers }) => peers.length !== descriptor.peers.length)
  return invalid && `region ${invalid.region} needs ${descriptor.peers.length} peers`
}

/** Returns the children in key order, and the parent, which becomes the last part. */
export function splitDescriptors(
  parent: RegionDescriptor,
  { keys, children }: Pick<SplitEntry, 'keys' | 'children'>,
): { readonly children: readonly RegionDescriptor[]; readonly parent: RegionDescriptor } {
  const epoch = epochAfterSplit(parent.epoch, keys.length)
  const startKeys = [parent.from, ...keys]
  const parts = children.map((ids, i) => ({
    ...parent,
    ...child(parent, ids),
    epoch,
    from: must(startKeys[i], 'each child has a start key'),
    to: must(keys[i], 'each child has an end key'),
  }))
  return { children: parts, parent: { ...parent, epoch, from: must(startKeys.at(-1), 'keys') } }
}

export function sizeAfterSplit(size: Size, children: readonly Size[]): Size {
  let { rows, bytes } = size
  for (const child of children) {
    rows -= child.rows
    bytes -= child.bytes
  }
  return { rows: Math.max(0, rows), bytes: Math.max(0, bytes) }
}

/** A child's peers have the same stores and roles as the parent's. */
function child(parent: RegionDescriptor, ids: SplitIds): Pick<RegionDescriptor, 'id' | 'peers'> {
  const peers = parent.peers.map((peer, i) => ({
    ...peer,
    peer: must(ids.peers[i], 'a child has one peer per parent peer'),
  }))
  return { id: ids.region, peers }
}
