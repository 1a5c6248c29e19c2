/**
 * The preconditions and result of merging two adjacent regions. The source is first sealed against
 * writes (TiKV's PrepareMerge), so every replica of the target finds the same source state on its
 * store.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { epochAfterMerge, laterRecovery } from './descriptor.ts'
import type { ReplicaMeta } from './replica-state.ts'
import { laterTs } from './timestamps.ts'
import type { RegionDescriptor, RegionPeer } from './types.ts'
import { mergedWatermarks } from './watermarks.ts'

/** Returns why the regions cannot merge, or undefined if they can. */
export function validateMerge(
  source: RegionDescriptor,
  target: RegionDescriptor,
): string | undefined {
  if (source.id === target.id) return 'a region cannot merge with itself'
  if (source.namespace !== target.namespace) return 'the regions belong to different namespaces'
  if (!endsAt(source, target) && !endsAt(target, source)) {
    return `region ${source.id} and region ${target.id} are not adjacent`
  }
  const learner = [...source.peers, ...target.peers].find(({ role }) => role === 'learner')
  if (learner !== undefined) return `peer ${learner.peer} is a learner`
  if (sameStores(source, target)) return undefined
  return `region ${source.id} and region ${target.id} are on different stores`
}

/**
 * Returns the peers of `region` on stores where `other` has none. Stores are compared by name and
 * incarnation.
 */
export const peersOnOtherStores = (
  region: RegionDescriptor,
  other: RegionDescriptor,
): readonly RegionPeer[] =>
  region.peers.filter((peer) => !other.peers.some((candidate) => sameStore(candidate, peer)))

const sameStores = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  a.peers.length === b.peers.length && peersOnOtherStores(a, b).length === 0

export const areAdjacent = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  a.namespace === b.namespace && (endsAt(a, b) || endsAt(b, a))

function mergedDescriptor(target: RegionDescriptor, source: RegionDescriptor): RegionDescriptor {
  const epoch = epochAfterMerge(target.epoch, source.epoch)
  const recoveredMs = laterRecovery(target.recoveredMs, source.recoveredMs)
  return endsAt(source, target)
    ? { ...target, epoch, recoveredMs, from: source.from }
    : { ...target, epoch, recoveredMs, to: source.to }
}

/** Combines the state of both regions. Sessions are merged separately. */
export function mergedMeta(target: ReplicaMeta, source: ReplicaMeta): ReplicaMeta {
  return {
    ...target,
    descriptor: mergedDescriptor(target.descriptor, source.descriptor),
    mergedSource: source.descriptor,
    size: {
      rows: target.size.rows + source.size.rows,
      bytes: target.size.bytes + source.size.bytes,
    },
    driverEpoch: Math.max(target.driverEpoch, source.driverEpoch),
    safePoint: laterTs(target.safePoint, source.safePoint),
    maxCommitTs: laterTs(target.maxCommitTs, source.maxCommitTs),
    watermarks: mergedWatermarks(target.watermarks, source.watermarks),
  }
}

const endsAt = (left: RegionDescriptor, right: RegionDescriptor): boolean =>
  left.to.length > 0 && equalBytes(left.to, right.from)

const sameStore = (a: RegionPeer, b: RegionPeer): boolean =>
  a.store === b.store && a.incarnation === b.incarnation
