/** Operations on region descriptors: key ranges, epochs and peers. */

import { must } from '../../../base/assert.ts'
import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import type { PeerId } from '../../../base/ids.ts'
import type { Configuration } from '../../raft/types.ts'
import { MAX_ANNOUNCED_PEERS } from './limits.ts'
import type { RegionDescriptor, RegionEpoch, RegionId, RegionPeer } from './types.ts'

/** The keys in [from, to). An empty bound is unbounded. */
export interface Range {
  readonly from: Bytes
  readonly to: Bytes
}

export const containsKey = (range: Range, key: Bytes): boolean =>
  compareBytes(key, range.from) >= 0 && beforeEnd(key, range.to)

export function containsRange(outer: Range, inner: Range): boolean {
  if (compareBytes(inner.from, outer.from) < 0) return false
  if (outer.to.length === 0) return true
  return inner.to.length > 0 && compareBytes(inner.to, outer.to) <= 0
}

export const overlaps = (a: Range, b: Range): boolean =>
  beforeEnd(a.from, b.to) && beforeEnd(b.from, a.to)

/** Returns undefined if the ranges are disjoint. */
export function intersect(a: Range, b: Range): Range | undefined {
  const from = compareBytes(a.from, b.from) >= 0 ? a.from : b.from
  const to = a.to.length === 0 || (b.to.length > 0 && compareBytes(b.to, a.to) < 0) ? b.to : a.to
  return to.length > 0 && compareBytes(from, to) >= 0 ? undefined : { from, to }
}

/** Returns the smallest range that contains both. */
export const boundingRange = (a: Range, b: Range): Range => ({
  from: compareBytes(a.from, b.from) <= 0 ? a.from : b.from,
  to: a.to.length === 0 || (b.to.length > 0 && compareBytes(a.to, b.to) >= 0) ? a.to : b.to,
})

export const peerOf = (descriptor: RegionDescriptor, id: PeerId): RegionPeer | undefined =>
  descriptor.peers.find(({ peer }) => peer === id)

/** Returns the immediate successor of `key`. */
export function keyAfter(key: Bytes): Bytes {
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return next
}

const beforeEnd = (key: Bytes, to: Bytes): boolean => to.length === 0 || compareBytes(key, to) < 0

/**
 * Which epoch numbers a request must match: `version` for `data`, `confVer` for `peers`, both for
 * `split` (and merges), and neither for `none` (log compaction, leader transfer).
 */
export type EpochCheckKind = 'data' | 'peers' | 'split' | 'none'

/** `ahead`: the caller has seen a change that this replica has not applied yet. */
type EpochCheck = 'ok' | 'stale' | 'ahead'

const CHECKS: Readonly<
  Record<EpochCheckKind, { readonly version: boolean; readonly confVer: boolean }>
> = {
  data: { version: true, confVer: false },
  peers: { version: false, confVer: true },
  split: { version: true, confVer: true },
  none: { version: false, confVer: false },
}

export function checkEpoch(
  current: RegionEpoch,
  requested: RegionEpoch,
  use: EpochCheckKind,
): EpochCheck {
  const { version, confVer } = CHECKS[use]
  const stale =
    (version && requested.version < current.version) ||
    (confVer && requested.confVer < current.confVer)
  if (stale) return 'stale'
  const ahead =
    (version && requested.version > current.version) ||
    (confVer && requested.confVer > current.confVer)
  return ahead ? 'ahead' : 'ok'
}

/** All resulting regions get this epoch, so each supersedes the parent. */
export const epochAfterSplit = (epoch: RegionEpoch, newRegions: number): RegionEpoch => ({
  version: epoch.version + newRegions,
  confVer: epoch.confVer,
})

/**
 * Raises both numbers, which invalidates pending writes and configuration changes of a merge
 * source.
 */
export const epochAfterSeal = (epoch: RegionEpoch): RegionEpoch => ({
  version: epoch.version + 1,
  confVer: epoch.confVer + 1,
})

/** Supersedes the epochs of both regions in every cache. */
export const epochAfterMerge = (target: RegionEpoch, source: RegionEpoch): RegionEpoch => ({
  version: Math.max(target.version, source.version) + 1,
  confVer: target.confVer,
})

/** Ensures that a merge prepared under the previous epoch can never commit. */
export const epochAfterMergeAbort = ({ version, confVer }: RegionEpoch): RegionEpoch => ({
  version: version + 1,
  confVer,
})

export const sameEpoch = (a: RegionEpoch, b: RegionEpoch): boolean =>
  a.version === b.version && a.confVer === b.confVer

const epochAfterConfChange = (epoch: RegionEpoch): RegionEpoch => ({
  version: epoch.version,
  confVer: epoch.confVer + 1,
})

/** Whether either number of `a` is higher than that of `b`. */
export const isNewerEpoch = (a: RegionEpoch, b: RegionEpoch): boolean =>
  a.version > b.version || a.confVer > b.confVer

/**
 * A descriptor's peers always mirror the Raft configuration. That holds only peer ids, so a peer's
 * store and incarnation are announced in an earlier entry.
 */
export interface Membership {
  readonly descriptor: RegionDescriptor
  readonly announced: readonly RegionPeer[]
}

/** Keeps only the latest announcements, so that unused ones are eventually dropped. */
export const announce = (
  announced: readonly RegionPeer[],
  peer: RegionPeer,
): readonly RegionPeer[] =>
  [...announced.filter((other) => other.peer !== peer.peer), peer].slice(-MAX_ANNOUNCED_PEERS)

/** Applies a Raft configuration. Returns `before` itself if the peers are unchanged. */
export function applyConfiguration(before: Membership, configuration: Configuration): Membership {
  const { descriptor, announced } = before
  const known = [...descriptor.peers, ...announced]
  const peers = membersOf(configuration).map(({ peer, role }): RegionPeer => {
    const found = known.find((other) => other.peer === peer)
    return { ...must(found, `peer ${peer} must be announced before it is added`), role }
  })
  if (samePeers(peers, descriptor.peers)) return before
  return {
    descriptor: { ...descriptor, peers, epoch: epochAfterConfChange(descriptor.epoch) },
    announced: announced.filter((other) => !peers.some(({ peer }) => peer === other.peer)),
  }
}

/** Returns the non-joint configuration of these peers. */
export const configurationOf = (peers: readonly RegionPeer[]): Configuration => ({
  voters: idsOf(peers, 'voter'),
  outgoing: [],
  learners: idsOf(peers, 'learner'),
  autoLeave: false,
})

const idsOf = (peers: readonly RegionPeer[], role: RegionPeer['role']): PeerId[] =>
  peers
    .filter((other) => other.role === role)
    .map(({ peer }) => peer)
    .sort((a, b) => a - b)

/** Sorted by id. A voter in either half of a joint configuration counts as a voter. */
function membersOf({
  voters,
  outgoing,
  learners,
}: Configuration): Pick<RegionPeer, 'peer' | 'role'>[] {
  const voting = new Set([...voters, ...outgoing])
  return [...new Set([...voting, ...learners])]
    .sort((a, b) => a - b)
    .map((peer) => ({ peer, role: voting.has(peer) ? 'voter' : 'learner' }))
}

const samePeers = (a: readonly RegionPeer[], b: readonly RegionPeer[]): boolean =>
  a.length === b.length &&
  a.every(({ peer, role }, i) => b[i]?.peer === peer && b[i]?.role === role)

/**
 * Deterministically picks an index below `count` (0 if `count` is 0), evenly across regions. The
 * hash is independent of the one that assigns shards.
 */
export function pickByRegion(region: RegionId, count: number): number {
  let mixed = Math.imul(region ^ (region >>> 15), 0x2c1b3c6d)
  mixed = Math.imul(mixed ^ (mixed >>> 12), 0x297a2d39)
  mixed ^= mixed >>> 15
  return count === 0 ? 0 : (mixed >>> 0) % count
}

/** The later of two values of `recoveredMs`. */
export const laterRecovery = (a = 0, b = 0): number | undefined => Math.max(a, b) || undefined
