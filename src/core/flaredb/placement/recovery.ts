/**
 * Plans the recovery of regions that have lost their quorum, like TiKV's unsafe recovery. Each is
 * forced onto its most up-to-date surviving replica. Keys without any replica are lost.
 *
 * The plan follows from the surviving replicas, not from the driver's records, which may describe
 * splits and merges that no survivor has applied.
 */

import { type Bytes, compareBytes, EMPTY } from '../../../base/bytes.ts'
import { type NodeName, type PeerId, peerIdSchema as peer } from '../../../base/ids.ts'
import { bool, count, type Infer, list, struct } from '../../../base/schema.ts'
import { isQuorum } from '../../raft/quorum.ts'
import { regionMode } from '../eventual/types.ts'
import { intersect, type Range } from '../region/descriptor.ts'
import {
  descriptor,
  MAX_PEERS,
  type NamespaceId,
  type RegionDescriptor,
  type RegionId,
  type RegionPeer,
} from '../region/types.ts'

/** A replica without a leader, which has applied all entries that it knows to be committed. */
export interface ReplicaStatus extends Infer<typeof replicaStatus> {}
export const replicaStatus = struct({
  descriptor,
  peer,
  /** The latest configuration in its log. It may be newer than the descriptor. */
  voters: list(peer, MAX_PEERS),
  outgoing: list(peer, MAX_PEERS),
  /** 0 if the replica has never received a snapshot, and so has no data. */
  commit: count,
  lastIndex: count,
  mode: regionMode,
  /** False for an eventual replica that has not received all rows yet. */
  synced: bool,
})

export interface Survivor extends ReplicaStatus {
  readonly store: NodeName
}

/** What the surviving stores hold. */
export interface Survey {
  readonly namespaces: readonly NamespaceId[]
  /** The regions that have a leader, or that surviving stores are about to create. */
  readonly serving: readonly RegionDescriptor[]
  /** The replicas of all other regions. */
  readonly survivors: readonly Survivor[]
}

export interface NamespaceRange extends Range {
  readonly namespace: NamespaceId
}

export interface ForcedRegion {
  readonly survivor: Survivor
  /** The replica's range, without the keys that a newer region has. */
  readonly range: Range
}

export interface RecoveryPlan {
  readonly forced: readonly ForcedRegion[]
  /** Regions whose replicas have no data, or only keys that newer regions have. */
  readonly discarded: readonly RegionDescriptor[]
  /** In order of namespace and key. */
  readonly lost: readonly NamespaceRange[]
}

const ALL_KEYS: Range = { from: EMPTY, to: EMPTY }

/** `isLost` tells whether a peer's data directory is permanently gone. */
export function planRecovery(survey: Survey, isLost: (peer: RegionPeer) => boolean): RecoveryPlan {
  const covered = new Map(survey.namespaces.map((id): [NamespaceId, Range[]] => [id, []]))
  for (const descriptor of survey.serving) covered.get(descriptor.namespace)?.push(descriptor)
  const candidates: Survivor[] = []
  const discarded: RegionDescriptor[] = []
  for (const replicas of Map.groupBy(survey.survivors, regionOf).values()) {
    const best = replicas.toSorted(newestFirst)[0] as Survivor
    const ranges = covered.get(best.descriptor.namespace)
    // The replicas of a dropped namespace are destroyed anyway.
    if (ranges === undefined) continue
    if (best.commit === 0) discarded.push(best.descriptor)
    else if (hasLostQuorum(best, replicas, isLost)) candidates.push(best)
    else ranges.push(best.descriptor)
  }
  const free = new Map([...covered].map(([id, ranges]) => [id, uncovered(ranges)]))
  const forced: ForcedRegion[] = []
  // Of two overlapping regions, the one with the higher version resulted from a split or merge.
  for (const survivor of candidates.sort(newestFirst)) {
    const { descriptor } = survivor
    const gaps = free.get(descriptor.namespace) ?? []
    // A region has one range. If newer ones cut it in two, it keeps the last part, as in a split.
    const index = gaps.findLastIndex((gap) => intersect(gap, descriptor) !== undefined)
    const gap = gaps[index]
    const range = gap && intersect(gap, descriptor)
    if (gap === undefined || range === undefined) discarded.push(descriptor)
    else {
      gaps.splice(index, 1, ...uncovered([range], gap))
      forced.push({ survivor, range })
    }
  }
  const lost = [...free].flatMap(([namespace, gaps]) => gaps.map((gap) => ({ namespace, ...gap })))
  return { forced, discarded, lost: lost.sort((a, b) => a.namespace - b.namespace) }
}

/** Returns the parts of `within` that none of the ranges contains, in key order. */
export function uncovered(ranges: readonly Range[], within: Range = ALL_KEYS): Range[] {
  const gaps: Range[] = []
  const add = (from: Bytes, to: Bytes): void => {
    const gap = intersect({ from, to }, within)
    if (gap !== undefined) gaps.push(gap)
  }
  let next: Bytes = EMPTY
  for (const { from, to } of ranges.toSorted((a, b) => compareBytes(a.from, b.from))) {
    if (compareBytes(next, from) < 0) add(next, from)
    if (to.length === 0) return gaps
    if (compareBytes(next, to) < 0) next = to
  }
  add(next, EMPTY)
  return gaps
}

const regionOf = ({ descriptor }: Survivor): RegionId => descriptor.id

/** The order is total, so that every driver chooses the same replica. */
const newestFirst = (a: Survivor, b: Survivor): number =>
  Number(b.commit > 0) - Number(a.commit > 0) ||
  b.descriptor.epoch.version - a.descriptor.epoch.version ||
  Number(b.synced) - Number(a.synced) ||
  b.commit - a.commit ||
  b.lastIndex - a.lastIndex ||
  a.peer - b.peer

/** A region without a lost voter is only electing a leader, or is about to be removed. */
function hasLostQuorum(
  { descriptor, voters, outgoing }: Survivor,
  replicas: readonly Survivor[],
  isLost: (peer: RegionPeer) => boolean,
): boolean {
  const votes = (peer: PeerId): boolean => voters.includes(peer) || outgoing.includes(peer)
  if (!descriptor.peers.some((peer) => votes(peer.peer) && isLost(peer))) return false
  const configuration = { voters, outgoing, learners: [], autoLeave: false }
  return !isQuorum(configuration, (id) => replicas.some(({ peer }) => peer === id))
}
