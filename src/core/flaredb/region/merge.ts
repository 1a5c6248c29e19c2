/**
 * Two neighbours become one: who may, and what comes of it. The source is sealed before, so that every replica of the
 * target finds the same beside it.
 */

import { equalBytes } from '../../../base/bytes.ts'
import type { ReplicaMeta } from './applied.ts'
import { epochAfterMerge } from './epoch.ts'
import { later } from './timestamps.ts'
import type { RegionDescriptor, RegionPeer } from './types.ts'

/** Why the source cannot become part of the target; undefined: it can. */
export function mergeProblem(
  source: RegionDescriptor,
  target: RegionDescriptor,
): string | undefined {
  if (source.id === target.id) return 'a region does not merge with itself'
  if (source.namespace !== target.namespace) return 'they belong to two namespaces'
  if (!endsAt(source, target) && !endsAt(target, source)) {
    return `region ${source.id} and region ${target.id} are no neighbours`
  }
  const learner = [...source.peers, ...target.peers].find(({ role }) => role === 'learner')
  if (learner !== undefined) return `peer ${learner.peer} is a learner`
  if (sameStores(source, target)) return undefined
  return `region ${source.id} and region ${target.id} lie on different stores`
}

/** Which of the one's stores, by name and data directory, the other does not lie on. */
export const peersElsewhere = (
  one: RegionDescriptor,
  other: RegionDescriptor,
): readonly RegionPeer[] =>
  one.peers.filter((peer) => !other.peers.some((it) => sameStore(it, peer)))

export const sameStores = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  a.peers.length === b.peers.length && peersElsewhere(a, b).length === 0

export const areNeighbours = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  a.namespace === b.namespace && (endsAt(a, b) || endsAt(b, a))

/** What the target is afterwards. */
export function mergedDescriptor(
  target: RegionDescriptor,
  source: RegionDescriptor,
): RegionDescriptor {
  const epoch = epochAfterMerge(target.epoch, source.epoch)
  return endsAt(source, target)
    ? { ...target, epoch, from: source.from }
    : { ...target, epoch, to: source.to }
}

/** What both know of themselves, taken together; sessions apart. */
export function mergedMeta(target: ReplicaMeta, source: ReplicaMeta): ReplicaMeta {
  return {
    ...target,
    descriptor: mergedDescriptor(target.descriptor, source.descriptor),
    absorbed: source.descriptor,
    size: {
      rows: target.size.rows + source.size.rows,
      bytes: target.size.bytes + source.size.bytes,
    },
    driverEpoch: Math.max(target.driverEpoch, source.driverEpoch),
    safePoint: later(target.safePoint, source.safePoint),
    highestCommit: later(target.highestCommit, source.highestCommit),
  }
}

const endsAt = (left: RegionDescriptor, right: RegionDescriptor): boolean =>
  left.to.length > 0 && equalBytes(left.to, right.from)

const sameStore = (a: RegionPeer, b: RegionPeer): boolean =>
  a.store === b.store && a.incarnation === b.incarnation
