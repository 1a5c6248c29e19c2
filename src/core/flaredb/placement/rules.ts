/**
 * The scheduling rules, which correspond to PD's checkers and schedulers. Each inspects one region
 * and either proposes an operator or explains why it does not. The first proposal wins.
 *
 * Checkers restore the replica count. Schedulers improve the balance: each strictly improves its
 * own measure without worsening that of an earlier rule, so scheduling converges.
 */

import type { PeerId } from '../../../base/ids.ts'
import { type Handicap, mustHandOver } from '../../health/fitness.ts'
import { domainOverlap } from '../../membership/failure-domains.ts'
import { needsOf } from '../region/reserved-namespace.ts'
import type { RegionId, RegionPeer } from '../region/types.ts'
import { bestStore, type ClusterView, scoreOf, voterStores } from './cluster-view.ts'
import { storeOf } from './heartbeats.ts'
import { mergeObstacle } from './merge.ts'
import type { StoreRecord } from './records.ts'
import type { RegionInfo } from './region-index.ts'
import { explainLocks } from './safe-point.ts'
import type { RuleExplanation } from './types.ts'

/** A proposed change to a region. A move adds a replica, removes one, or both. */
type Operator =
  | {
      readonly type: 'move'
      readonly to: StoreRecord | undefined
      readonly remove: PeerId | undefined
      readonly reason: string
    }
  | { readonly type: 'transfer'; readonly to: PeerId; readonly reason: string }
  | { readonly type: 'merge'; readonly into: RegionId; readonly reason: string }

type RuleResult = Operator | { readonly type: 'none'; readonly reason: string }

interface Rule {
  readonly name: string
  check(region: RegionInfo, view: ClusterView): RuleResult
}

const noOperator = (reason: string): RuleResult => ({ type: 'none', reason })

const votersOf = ({ descriptor }: RegionInfo): readonly RegionPeer[] =>
  descriptor.peers.filter(({ role }) => role === 'voter')

/** Removes the learner that a cancelled move left behind. */
const strayLearners: Rule = {
  name: 'stray-learners',
  check({ descriptor }) {
    const stray = descriptor.peers.find(({ role }) => role === 'learner')
    if (stray === undefined) return noOperator('it has no stray learner')
    const reason = `the learner on ${stray.store} belongs to no move`
    return { type: 'move', to: undefined, remove: stray.peer, reason }
  },
}

const replaceLost: Rule = {
  name: 'replace-lost',
  check(region, view) {
    const voters = votersOf(region)
    const lost = voters.find((peer) => view.isLost(peer))
    if (lost === undefined) return noOperator('no replica is lost')
    const live = voters.filter((peer) => view.isLive(peer)).length
    const cause = describeLoss(lost, view)
    if (live * 2 <= voters.length) {
      return noOperator(
        `${cause}, but a membership change needs a quorum and only ${live} of ${voters.length} voters are live; see plasma flare recover`,
      )
    }
    const to = bestStore(
      view,
      view.candidates(region.descriptor),
      voterStores(view, region.descriptor, lost.peer),
    )
    if (to !== undefined) return { type: 'move', to, remove: lost.peer, reason: cause }
    // A store that lost its disk can receive a new peer, but only after its old one is removed.
    const emptied = view.cluster.stores.get(lost.store)
    if (emptied !== undefined && emptied.incarnation !== lost.incarnation && voters.length > 1) {
      return { type: 'move', to: undefined, remove: lost.peer, reason: cause }
    }
    if (emptied?.state === 'gone' && canShrink(region, lost, view)) {
      return { type: 'move', to: undefined, remove: lost.peer, reason: cause }
    }
    return noOperator(`${cause}, but no other store can accept a replica`)
  },
}

const drain: Rule = {
  name: 'drain',
  check(region, view) {
    const { descriptor } = region
    const draining = votersOf(region).filter(
      (peer) => storeOf(view.cluster, peer)?.state === 'draining',
    )
    const leaving = draining.find((peer) => !view.isLive(peer)) ?? draining[0]
    if (leaving === undefined) return noOperator('no replica is on a draining store')
    const reason = `store ${leaving.store} is draining`
    const to = bestStore(
      view,
      view.candidates(descriptor),
      voterStores(view, descriptor, leaving.peer),
    )
    if (to !== undefined) return { type: 'move', to, remove: leaving.peer, reason }
    const dropped = draining.find(
      (peer) => view.cluster.leaving.has(peer.store) && canShrink(region, peer, view),
    )
    if (dropped === undefined)
      return noOperator(`${reason}, but no other store can accept a replica`)
    const cause = `store ${dropped.store} is leaving, and all other stores have a replica`
    return { type: 'move', to: undefined, remove: dropped.peer, reason: cause }
  },
}

/** Takes replicas off the roster's learners, where Plasma 0.4.0 may have put them. */
const leaveLearners: Rule = {
  name: 'leave-learners',
  check(region, view) {
    const { descriptor } = region
    const misplaced = votersOf(region).find(({ store }) => view.replication.learners.has(store))
    if (misplaced === undefined) return noOperator('no replica is on a learner')
    const reason = `${misplaced.store} is a learner, so it must not hold a voting replica`
    const to = bestStore(
      view,
      view.candidates(descriptor),
      voterStores(view, descriptor, misplaced.peer),
    )
    if (to === undefined && !canShrink(region, misplaced, view))
      return noOperator(`${reason}, but no other store can accept a replica`)
    return { type: 'move', to, remove: misplaced.peer, reason }
  },
}

/**
 * Whether a replica may be removed without a successor: the cluster has become too small for it,
 * and the others keep a quorum. A store that is only silent or full may still take it later.
 */
function canShrink(region: RegionInfo, removed: RegionPeer, view: ClusterView): boolean {
  const hasSpareStore = [...view.cluster.stores.values()].some(
    (store) =>
      view.takesReplicas(store) &&
      view.liveness(store.name) !== 'dead' &&
      !region.descriptor.peers.some((peer) => peer.store === store.name),
  )
  const others = votersOf(region).filter(({ peer }) => peer !== removed.peer)
  return !hasSpareStore && others.filter((peer) => view.isLive(peer)).length * 2 > others.length
}

const enoughReplicas: Rule = {
  name: 'enough-replicas',
  check(region, view) {
    const voters = votersOf(region).length
    const { replicas } = view.replication
    if (voters === replicas) return noOperator(`it has ${voters} replicas, as configured`)
    return voters < replicas
      ? addReplica(region, view, voters)
      : removeReplica(region, view, voters)
  },
}

function addReplica({ descriptor }: RegionInfo, view: ClusterView, voters: number): RuleResult {
  const reason = `it has ${voters} of ${view.replication.replicas} replicas`
  const to = bestStore(view, view.candidates(descriptor), voterStores(view, descriptor))
  if (to === undefined) return noOperator(`${reason}, but no other store can accept one`)
  return { type: 'move', to, remove: undefined, reason }
}

/**
 * Removes a voter that is down, because the removal of another could leave the region without a
 * majority. If all are live, it removes the one that shares most failure domains with the others,
 * or else the one on the fullest store.
 */
function removeReplica(region: RegionInfo, view: ClusterView, voters: number): RuleResult {
  const overlap = (peer: RegionPeer): bigint => {
    const store = storeOf(view.cluster, peer)
    return store ? domainOverlap(store, voterStores(view, region.descriptor, peer.peer)) : 0n
  }
  const [surplus] = votersOf(region).toSorted(
    (a, b) =>
      Number(view.isLive(a)) - Number(view.isLive(b)) ||
      Number(overlap(b) - overlap(a)) ||
      storeScore(b, view) - storeScore(a, view) ||
      a.peer - b.peer,
  )
  const reason = `it has ${voters} replicas but needs only ${view.replication.replicas}`
  return { type: 'move', to: undefined, remove: surplus?.peer, reason }
}

function describeLoss(peer: RegionPeer, view: ClusterView): string {
  const store = view.cluster.stores.get(peer.store)
  if (store === undefined) return `store ${peer.store} is unknown`
  if (store.incarnation !== peer.incarnation) return `store ${peer.store} lost its disk`
  if (store.state === 'gone') return `store ${peer.store} was removed`
  return `store ${peer.store} has sent no heartbeat for ${Math.round(view.limits.deadMs / 60_000)} minutes`
}

const allLive = ({ descriptor }: RegionInfo, view: ClusterView): boolean =>
  descriptor.peers.every((peer) => view.isLive(peer))

const NOT_ALL_LIVE = 'not all of its replicas are live'

/** Spreads a region's replicas over failure domains. */
const spread: Rule = {
  name: 'spread',
  check(region, view) {
    if (!allLive(region, view)) return noOperator(NOT_ALL_LIVE)
    const { descriptor } = region
    for (const peer of descriptor.peers) {
      const store = storeOf(view.cluster, peer)
      if (store === undefined) continue
      const others = voterStores(view, descriptor, peer.peer)
      const current = domainOverlap(store, others)
      const to = current === 0n ? undefined : bestStore(view, view.candidates(descriptor), others)
      if (to === undefined) continue
      const proposed = domainOverlap(to, others)
      if (proposed >= current) continue
      const reason = `${to.name} shares fewer failure domains with the other replicas than ${peer.store}`
      return { type: 'move', to, remove: peer.peer, reason }
    }
    return noOperator('no store shares fewer failure domains with the other replicas')
  },
}

/**
 * Moves the leader into the preferred zone. With more zones than replicas, a replica may have to
 * move there first.
 */
const leaderZone: Rule = {
  name: 'leader-zone',
  check(region, view) {
    const { leader } = region
    const zone = view.limits.leaderZone
    if (zone === undefined) return noOperator('no zone is preferred (cluster.leaderZone)')
    if (leader === undefined) return noOperator('its leader is unknown')
    if (view.isInLeaderZone(leader)) return noOperator(`its leader is in zone ${zone}`)
    const reason = `leaders should be in zone ${zone}`
    const successor = bestSuccessor(region, view, 'leaders')
    if (
      successor !== undefined &&
      view.attractsLeaders(successor.store, needsOf(region.descriptor))
    )
      return { type: 'transfer', to: successor.peer, reason }
    return (
      moveIntoLeaderZone(region, view, reason) ??
      noOperator(`${reason}, but no replica there can lead`)
    )
  },
}

const replicasInLeaderZone = ({ descriptor }: RegionInfo, view: ClusterView): RegionPeer[] =>
  descriptor.peers.filter(({ store }) => view.isInLeaderZone(store))

function moveIntoLeaderZone(
  region: RegionInfo,
  view: ClusterView,
  reason: string,
): Operator | undefined {
  if (!allLive(region, view) || replicasInLeaderZone(region, view).length > 0) return undefined
  for (const peer of fullestFirst(region, view)) {
    const to = successorStore(region, peer, view, ({ name }) => view.isInLeaderZone(name))
    if (to !== undefined) return { type: 'move', to, remove: peer.peer, reason }
  }
  return undefined
}

const fullestFirst = ({ descriptor }: RegionInfo, view: ClusterView): RegionPeer[] =>
  descriptor.peers.toSorted((a, b) => storeScore(b, view) - storeScore(a, view))

/**
 * Returns the best wanted store to which a replica can move without making the region less spread.
 */
function successorStore(
  { descriptor }: RegionInfo,
  peer: RegionPeer,
  view: ClusterView,
  isWanted: (store: StoreRecord) => boolean,
): StoreRecord | undefined {
  const store = storeOf(view.cluster, peer)
  if (store === undefined) return undefined
  const others = voterStores(view, descriptor, peer.peer)
  const best = bestStore(view, view.candidates(descriptor).filter(isWanted), others)
  return best && domainOverlap(best, others) <= domainOverlap(store, others) ? best : undefined
}

/**
 * The minimum gain in score. A move copies the region, so it must outweigh normal size
 * fluctuations.
 */
const MIN_SCORE_GAIN = 0.5

/** Moves a replica only if its store stays fuller than the target, so that no move is reversed. */
const balanceReplicas: Rule = {
  name: 'balance-replicas',
  check(region, view) {
    if (!allLive(region, view)) return noOperator(NOT_ALL_LIVE)
    const score = scoreOf(region)
    for (const peer of fullestFirst(region, view)) {
      // The rule `leader-zone` would move the last replica of that zone back.
      const mustStayInZone =
        view.isInLeaderZone(peer.store) && replicasInLeaderZone(region, view).length === 1
      const isWanted = ({ name }: StoreRecord) =>
        storeScore(peer, view) - view.load(name).score > score + MIN_SCORE_GAIN &&
        (!mustStayInZone || view.isInLeaderZone(name))
      const to = successorStore(region, peer, view, isWanted)
      if (to === undefined) continue
      const reason = `${peer.store} has score ${formatScore(storeScore(peer, view))}, ${to.name} ${formatScore(view.load(to.name).score)}`
      return { type: 'move', to, remove: peer.peer, reason }
    }
    return noOperator('no store has a low enough score to receive this region')
  },
}

/**
 * A transfer must narrow a gap that exceeds the region's work by this factor and margin. The gap
 * then has to change by more than twice that work before the transfer is reversed.
 */
const WORK_GAP_FACTOR = 1.5
const WORK_GAP_MS = 100
/** Work tends to return, so a region stays where `balance-work` has left it for this long. */
const WORK_MEMORY_MS = 60_000

/** Evens out the work per store, which is done where a region's leader is. */
const balanceWork: Rule = {
  name: 'balance-work',
  check(region, view) {
    const { leader } = region
    const work = view.busyMs(region)
    if (leader === undefined || work === 0) return noOperator('the region has no noticeable load')
    const to = bestSuccessor(region, view, 'busyMs')
    if (to === undefined) return noOperator(NO_SUCCESSOR)
    const [from, target] = [view.load(leader).busyMs, view.load(to.store).busyMs]
    const reason = `the region's load is ${work} ms/s; ${leader} has ${from} ms/s, and ${to.store} has ${target} ms/s`
    if (from - target <= WORK_GAP_FACTOR * work + WORK_GAP_MS) return noOperator(reason)
    return { type: 'transfer', to: to.peer, reason }
  },
}

/**
 * Evens out the number of leaders per store, and evicts leaders from stores that are draining or
 * unfit.
 */
const balanceLeaders: Rule = {
  name: 'balance-leaders',
  check(region, view) {
    const { leader } = region
    if (leader === undefined) return noOperator('its leader is unknown')
    const to = bestSuccessor(region, view, 'leaders')
    if (to === undefined) return noOperator(NO_SUCCESSOR)
    const [from, target] = [view.load(leader).leaders, view.load(to.store).leaders]
    if (view.cluster.stores.get(leader)?.state === 'draining') {
      return { type: 'transfer', to: to.peer, reason: `store ${leader} is draining` }
    }
    // A leader normally hands over by itself, but before cluster version 25 it does not know which
    // of its peers are fit.
    const needs = needsOf(region.descriptor)
    if (mustHandOver(view.handicap(leader, needs), view.handicap(to.store, needs))) {
      return {
        type: 'transfer',
        to: to.peer,
        reason: `${to.store} is fitter to lead than ${leader}`,
      }
    }
    if (view.busyMs(region, WORK_MEMORY_MS) > 0)
      return noOperator('the region is busy, so its leader is placed by load instead of by count')
    const reason = `${leader} leads ${from} regions, ${to.store} ${target}`
    return from - target < 2 ? noOperator(reason) : { type: 'transfer', to: to.peer, reason }
  },
}

const canLead = (peer: RegionPeer, view: ClusterView): boolean =>
  view.isLive(peer) && storeOf(view.cluster, peer)?.state === 'up'

const NO_SUCCESSOR = 'no other replica is eligible to lead'

/**
 * Returns the eligible follower whose store has the least of a measure. Only the fittest stores are
 * eligible, and among those only the preferred zone, if it has any. The leader counts among them
 * unless it must hand over, so there may be no successor.
 */
function bestSuccessor(region: RegionInfo, view: ClusterView, measure: 'leaders' | 'busyMs') {
  const able = votersOf(region).filter((peer) => canLead(peer, view))
  const handicapOf = ({ store }: RegionPeer) => view.handicap(store, needsOf(region.descriptor))
  const best = Math.min(...able.map(handicapOf)) as Handicap
  const fittest = able.filter((peer) =>
    peer.store === region.leader
      ? !mustHandOver(handicapOf(peer), best)
      : handicapOf(peer) === best,
  )
  const preferred = fittest.filter(({ store }) => view.isInLeaderZone(store))
  return (preferred.length > 0 ? preferred : fittest)
    .filter(({ store }) => store !== region.leader)
    .sort((a, b) => view.load(a.store)[measure] - view.load(b.store)[measure] || a.peer - b.peer)[0]
}

const storeScore = (peer: RegionPeer, view: ClusterView): number => view.load(peer.store).score

const formatScore = (score: number): string => `${Math.round(score * 10) / 10}`

/** Merges a small, idle region into an adjacent one. */
const merge: Rule = {
  name: 'merge',
  check(region, view) {
    const { enabled, maxConcurrent } = view.limits.merge
    if (!enabled) return noOperator('automatic merging is disabled (flare.merge)')
    const obstacle = checkMergeable(region, view)
    if (obstacle !== undefined) return noOperator(obstacle)
    const active = [...view.cluster.merges.values()].filter(({ cleanup }) => cleanup === undefined)
    if (active.length >= maxConcurrent)
      return noOperator(`${maxConcurrent} merges are already in progress`)
    return (
      proposeMerge(region, view) ??
      noOperator('no adjacent region is small, idle and at least as large')
    )
  },
}

function proposeMerge(region: RegionInfo, view: ClusterView): RuleResult | undefined {
  for (const target of view.cluster.regions.adjacent(region.descriptor)) {
    if (!isSmaller(region, target) || checkMergeable(target, view) !== undefined) continue
    if (mergeObstacle(region, target, view) !== undefined) continue
    const { id } = target.descriptor
    return { type: 'merge', into: id, reason: `it and the adjacent region ${id} are small` }
  }
  return undefined
}

/** Of two regions of equal size, the newer one is the source. */
const isSmaller = (a: RegionInfo, b: RegionInfo): boolean =>
  a.bytes < b.bytes || (a.bytes === b.bytes && a.descriptor.id > b.descriptor.id)

function checkMergeable(region: RegionInfo, view: ClusterView): string | undefined {
  const { bytes, keys, cooldownMs } = view.limits.merge
  const { leader, heartbeatAtMs } = region
  if (leader === undefined || heartbeatAtMs === undefined)
    return 'its leader has not sent a heartbeat'
  if (region.bytes >= bytes || region.keys >= keys) return 'it is not small'
  if (view.idleMs(region) < cooldownMs) return 'it was recently split, merged or hot'
  return allLive(region, view) ? undefined : NOT_ALL_LIVE
}

/** In order of priority. */
const RULES: readonly Rule[] = [
  strayLearners,
  replaceLost,
  drain,
  leaveLearners,
  enoughReplicas,
  spread,
  leaderZone,
  balanceReplicas,
  balanceWork,
  balanceLeaders,
  merge,
]

export interface Decision {
  readonly rule: string
  readonly operator: Operator
}

/** Returns the operator of the first rule that proposes one, if any. */
export function decide(region: RegionInfo, view: ClusterView): Decision | undefined {
  if (findBlocker(region, view) !== undefined) return undefined
  for (const rule of RULES) {
    const result = applyLimits(rule.check(region, view), region, view)
    if (result.type !== 'none') return { rule: rule.name, operator: result }
  }
  return undefined
}

/** Evaluates every rule without acting, and adds the region's effect on the GC safe point. */
export function explain(region: RegionInfo, view: ClusterView): readonly RuleExplanation[] {
  const blocker = findBlocker(region, view)
  const explanations = RULES.map((rule): RuleExplanation => {
    const result = applyLimits(rule.check(region, view), region, view)
    return { rule: rule.name, acts: result.type !== 'none', reason: result.reason }
  })
  const locks = explainLocks(region, view)
  if (blocker === undefined) return [...explanations, locks]
  return [blocker, ...explanations.map((explanation) => ({ ...explanation, acts: false })), locks]
}

/** Explains why no rule may act on the region at present. */
function findBlocker(
  { descriptor, leader }: RegionInfo,
  view: ClusterView,
): RuleExplanation | undefined {
  const move = view.cluster.moves.get(descriptor.id)
  if (move !== undefined)
    return { rule: move.rule, acts: true, reason: `in progress: ${move.reason}` }
  const merging = view.cluster.mergeOf(descriptor.id)
  if (merging !== undefined && merging.cleanup === undefined) {
    const { rule, source, target, reason } = merging
    return {
      rule,
      acts: true,
      reason: `merging region ${source} into region ${target}: ${reason}`,
    }
  }
  const change = view.cluster.namespaceOf(descriptor.namespace)?.change
  if (change !== undefined) {
    const reason = `replicas are not moved while the namespace changes to mode ${change.to}`
    return { rule: 'mode', acts: false, reason }
  }
  const notReady = (reason: string): RuleExplanation => ({ rule: 'ready', acts: false, reason })
  if (!view.isWarmedUp && !canDrainEarly(view))
    return notReady('the placement driver was just elected and is waiting for heartbeats')
  if (leader === undefined) return notReady('its leader is unknown')
  return undefined
}

/** A caller waits for each removal, and removing the leader elects a new placement driver. */
function canDrainEarly({ cluster }: ClusterView): boolean {
  const hasReported = ({ name, state }: StoreRecord): boolean =>
    state === 'gone' || cluster.leaving.has(name) || cluster.lastHeartbeat(name) !== undefined
  return cluster.leaving.size > 0 && [...cluster.stores.values()].every(hasReported)
}

/** Replaces a move that would exceed the concurrency limits with the reason why it must wait. */
function applyLimits(
  result: RuleResult,
  { descriptor }: RegionInfo,
  view: ClusterView,
): RuleResult {
  if (result.type !== 'move') return result
  const { maxMoves, maxMovesPerStore } = view.limits
  const postpone = (cause: string): RuleResult => noOperator(`${result.reason}, but ${cause}`)
  if (view.cluster.moves.size >= maxMoves)
    return postpone(`${maxMoves} moves are already in progress`)
  // A store that is down does no work for a move. If it counted, a large cluster would replace its
  // replicas no faster than a small one.
  const leaving = descriptor.peers.find(({ peer }) => peer === result.remove)
  const from = leaving && view.isLive(leaving) ? leaving.store : undefined
  for (const name of [from, result.to?.name]) {
    if (name !== undefined && view.load(name).moves >= maxMovesPerStore) {
      return postpone(`store ${name} is already part of ${maxMovesPerStore} moves`)
    }
  }
  return result
}
