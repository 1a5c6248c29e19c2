/** Replica moves: their records, the steps that execute them, and when they are cancelled. */

import { type NodeName, type PeerId, peerId } from '../../../base/ids.ts'
import type { OperatorStep, RegionDescriptor, RegionPeer } from '../region/types.ts'
import type { ClusterView } from './cluster-view.ts'
import type { IdAllocator } from './id-allocator.ts'
import type { MoveRecord, StoreRecord } from './records.ts'
import type { RegionInfo } from './region-index.ts'

export interface MovePlan {
  readonly to: StoreRecord | undefined
  readonly remove: PeerId | undefined
  readonly reason: string
}

/** Records a new move, and allocates the ID of the peer that it adds. */
export function beginMove(
  { descriptor }: RegionInfo,
  rule: string,
  { to, remove, reason }: MovePlan,
  view: ClusterView,
  ids: IdAllocator,
  wallMs: number,
): MoveRecord {
  const region = descriptor.id
  const add = to && {
    peer: peerId(ids.allocate(1)),
    store: to.name,
    incarnation: to.incarnation,
  }
  const move: MoveRecord = { region, rule, reason, add, remove, sinceMs: wallMs }
  view.cluster.put({ type: 'move', id: region, value: move })
  view.addMove(move)
  return move
}

/**
 * Returns the reason to cancel a move, if there is one. A move whose new peer is already a voter is
 * completed, unless its last step is blocked (see `MoveStep`). The `stray-learners` rule removes
 * the learner of a cancelled move.
 */
export function reasonToCancel(
  { add, remove, sinceMs }: MoveRecord,
  region: RegionInfo | undefined,
  view: ClusterView,
  wallMs: number,
): string | undefined {
  if (region === undefined) return 'the region no longer exists'
  if (add === undefined) {
    const isNeeded = isNeededForMajority(region.descriptor, remove, (peer) => view.isLive(peer))
    return isNeeded ? 'the region needs this replica for its majority' : undefined
  }
  const added = region.descriptor.peers.find(({ peer }) => peer === add.peer)
  if (added?.role === 'voter') return undefined
  const existing = region.descriptor.peers.find(
    ({ store, peer }) => store === add.store && peer !== add.peer,
  )
  if (existing !== undefined) return `store ${add.store} already has peer ${existing.peer}`
  const store = view.cluster.stores.get(add.store)
  if (store?.incarnation !== add.incarnation) return `store ${add.store} lost its disk`
  if (store.state !== 'up') return `store ${add.store} is ${store.state}`
  // A store counts as dead only after half an hour, for which the region would get no other repair.
  if (view.liveness(add.store) !== 'live') return `store ${add.store} sends no heartbeats`
  if (wallMs - sinceMs > view.limits.moveTimeoutMs)
    return `the learner on ${add.store} did not catch up`
  return undefined
}

/**
 * Whether a peer is a healthy voter without which the healthy ones would be no majority of the
 * remaining voters.
 */
function isNeededForMajority(
  { peers }: RegionDescriptor,
  id: PeerId | undefined,
  isHealthy: (peer: RegionPeer) => boolean,
): boolean {
  const voters = peers.filter(({ role }) => role === 'voter')
  const healthy = voters.filter(isHealthy)
  return healthy.some(({ peer }) => peer === id) && 2 * (healthy.length - 1) <= voters.length - 1
}

/** A region's status, as its leader reports it. */
export interface MoveStatus {
  readonly descriptor: RegionDescriptor
  readonly leader: NodeName
  /** The region has a joint configuration. */
  readonly joint: boolean
  /** Followers that lack at most a few entries, with the fittest to lead first. */
  readonly caughtUp: readonly PeerId[]
  /**
   * The followers to which the leader would refuse to transfer, because they are less fit. Default:
   * none.
   */
  readonly unfit?: readonly PeerId[]
}

export type MoveStep =
  | { readonly step: 'send'; readonly operatorStep: OperatorStep }
  | { readonly step: 'wait'; readonly reason: string }
  /**
   * Only the removal of the old peer is left, and the other replicas are in no state to do without
   * it. Their repair may need another move, so the caller must not wait for long.
   */
  | { readonly step: 'blocked'; readonly reason: string }
  | { readonly step: 'done' }

/**
 * Derives the next step from the record and the region's status alone, so that a new leader can
 * continue a move: add a learner, wait for it to catch up, promote it and demote the old peer in
 * one joint configuration change, and remove the old peer.
 */
export function nextMoveStep(move: MoveRecord, status: MoveStatus): MoveStep {
  const { descriptor, joint } = status
  if (joint) return { step: 'wait', reason: 'the region is leaving a joint configuration' }
  const added = descriptor.peers.find(({ peer }) => peer === move.add?.peer)
  const leaving = descriptor.peers.find(({ peer }) => peer === move.remove)
  if (move.add !== undefined && added === undefined) {
    // The move completed earlier, and a later one has removed its new peer.
    if (move.remove !== undefined && leaving === undefined) return { step: 'done' }
    return send({ type: 'add-learner', ...move.add })
  }
  const promote = added?.role === 'learner' ? [added.peer] : []
  const demote = leaving?.role === 'voter' ? [leaving.peer] : []
  if (promote.some((peer) => !status.caughtUp.includes(peer))) {
    return { step: 'wait', reason: `the learner on ${added?.store} is catching up` }
  }
  // The rule has judged by heartbeats, which take seconds to show that other replicas are down.
  const isCurrent = ({ peer, store }: RegionPeer) =>
    store === status.leader || status.caughtUp.includes(peer)
  if (move.add === undefined && isNeededForMajority(descriptor, move.remove, isCurrent))
    return { step: 'blocked', reason: 'the other voters would have no majority' }
  if (demote.length > 0 && leaving?.store === status.leader) {
    return transferLeadership(status, promote, leaving.peer)
  }
  if (promote.length + demote.length > 0) return send({ type: 'switch', promote, demote })
  return leaving === undefined ? { step: 'done' } : send({ type: 'remove', peer: leaving.peer })
}

/**
 * The leader must transfer its leadership before it is demoted. If it has no fit successor, the new
 * peer is promoted first.
 */
function transferLeadership(
  { descriptor, caughtUp, unfit = [] }: MoveStatus,
  promote: readonly PeerId[],
  leaving: PeerId,
): MoveStep {
  const others = descriptor.peers.filter(
    ({ peer, role }) => role === 'voter' && peer !== leaving && !unfit.includes(peer),
  )
  const to = caughtUp.find((each) => others.some(({ peer }) => peer === each))
  if (to !== undefined) return send({ type: 'transfer', to })
  if (others.length === 0 && promote.length > 0)
    return send({ type: 'switch', promote, demote: [] })
  const step = promote.length > 0 ? 'wait' : 'blocked'
  return { step, reason: 'no other voter is fit to lead, and has caught up' }
}

const send = (operatorStep: OperatorStep): MoveStep => ({ step: 'send', operatorStep })
