/**
 * Creates operators from the decisions of the checkers and schedulers, and executes replica moves.
 *
 * A move is persisted before its first step, and each step is derived from the region's current
 * status, so a new leader can continue it. A leader transfer is sent once and is not persisted.
 */

import type { NodeName, PeerId } from '../../../base/ids.ts'
import type { ClusterView } from '../../../core/flaredb/placement/cluster-view.ts'
import { handicapOfStore } from '../../../core/flaredb/placement/heartbeats.ts'
import { beginMerge } from '../../../core/flaredb/placement/merge.ts'
import { beginMove, nextMoveStep, reasonToCancel } from '../../../core/flaredb/placement/move.ts'
import type { MoveRecord } from '../../../core/flaredb/placement/records.ts'
import type { RegionInfo } from '../../../core/flaredb/placement/region-index.ts'
import { type Decision, decide } from '../../../core/flaredb/placement/rules.ts'
import { peerOf } from '../../../core/flaredb/region/descriptor.ts'
import { needsOf } from '../../../core/flaredb/region/reserved-namespace.ts'
import type { OperatorStep, RegionId } from '../../../core/flaredb/region/types.ts'
import { mustHandOver } from '../../../core/health/fitness.ts'
import { type LeaderState, type LeaderStatus, StepRunner } from './leader-state.ts'
import type { Merges } from './merges.ts'

/** A follower within this many entries of the leader counts as caught up. */
const MAX_CAUGHT_UP_LAG = 100

/**
 * A move that is blocked for this long is cancelled. A region has one move at a time, so that move
 * could otherwise hold up the very repair that it waits for, such as the drain of another store.
 */
const MAX_BLOCKED_MS = 10_000

export class Scheduler {
  readonly #state: LeaderState
  readonly #merges: Merges
  readonly #steps: StepRunner
  /** For each move that is blocked: why, and since when it has been blocked without a break. */
  readonly #blocks = new WeakMap<MoveRecord, { reason: string; sinceMs: number }>()
  /** The regions that the current patrol has yet to check, in reverse order. */
  #unchecked: RegionId[] = []

  constructor(state: LeaderState, merges: Merges) {
    this.#state = state
    this.#merges = merges
    this.#steps = new StepRunner(state)
  }

  /** Checks the next `patrolRegions` regions; the limit keeps the turn short. */
  patrol(view: ClusterView): void {
    const { cluster, limits } = this.#state
    if (this.#unchecked.length === 0) {
      this.#unchecked = [...cluster.regions.all()].map(({ descriptor }) => descriptor.id).reverse()
    }
    for (let checked = 0; checked < limits.patrolRegions; ) {
      const id = this.#unchecked.pop()
      if (id === undefined) return
      const region = cluster.regions.get(id)
      if (region === undefined) continue
      checked++
      const decision = decide(region, view)
      if (decision !== undefined) this.#startOperator(region, decision, view)
    }
  }

  /** Runs the next step of every move, and cancels those that can no longer succeed. */
  advanceMoves(view: ClusterView): void {
    const { cluster, context } = this.#state
    for (const move of cluster.moves.values()) {
      const { region, rule, reason } = move
      const cause =
        reasonToCancel(move, cluster.regions.get(region), view, context.wallMs) ??
        this.#lastingBlockOf(move)
      if (cause === undefined) this.#steps.run(region, (done) => this.#stepMove(region, done))
      else {
        context.log.warn({ region, rule, reason, cause }, 'replica move cancelled')
        cluster.put({ type: 'move', id: region, value: undefined })
      }
    }
  }

  #lastingBlockOf(move: MoveRecord): string | undefined {
    const block = this.#blocks.get(move)
    const isLasting = block && this.#state.context.nowMs - block.sinceMs > MAX_BLOCKED_MS
    return isLasting ? block.reason : undefined
  }

  #startOperator(region: RegionInfo, { rule, operator }: Decision, view: ClusterView): void {
    const { ids, context } = this.#state
    const { descriptor, leader } = region
    const { id } = descriptor
    if (operator.type === 'move') {
      const { reason, add, remove } = beginMove(region, rule, operator, view, ids, context.wallMs)
      context.meter.count(`plasma_placement_moves_total{rule="${rule}"}`)
      context.log.info({ region: id, rule, reason, to: add?.store, remove }, 'replica move started')
    } else if (operator.type === 'merge') {
      if (this.#merges.isCoolingDown(id)) return
      const { into, reason } = operator
      beginMerge(id, into, { rule, reason, sinceMs: context.wallMs }, view)
      context.log.info({ source: id, target: into, rule, reason }, 'region merge started')
    } else {
      const target = descriptor.peers.find(({ peer }) => peer === operator.to)
      if (leader === undefined || target === undefined) return
      if (!view.beginTransfer(region, target.store)) return
      this.#state.sendStep(leader, descriptor, { type: 'transfer', to: target.peer }, () => {})
    }
  }

  #stepMove(region: RegionId, done: () => void): void {
    this.#state.getStatus(region, (status) => {
      const order = status && this.#nextStep(region, status)
      if (status === undefined || order === undefined) return done()
      this.#state.sendStep(status.leader, status.descriptor, order, (error) => {
        done()
        if (error === undefined) return
        this.#state.context.log.info({ region, order: order.type, error }, 'operator step rejected')
      })
    })
  }

  /** Returns undefined if the move must wait or has ended. */
  #nextStep(region: RegionId, status: LeaderStatus): OperatorStep | undefined {
    const { cluster, context } = this.#state
    const move = cluster.moves.get(region)
    if (move === undefined) return undefined
    const { descriptor, leader, joint, followers, lastIndex } = status
    const handicapAt = (store: NodeName) =>
      handicapOfStore(cluster, this.#state.limits, store, needsOf(descriptor))
    const handicapOf = (peer: PeerId) => handicapAt(peerOf(descriptor, peer)?.store ?? leader)
    const caughtUp = followers
      .filter(({ state, down }) => state === 'replicate' && !down)
      .filter(({ match }) => lastIndex - match <= MAX_CAUGHT_UP_LAG)
      .map(({ peer }) => peer)
      .sort((a, b) => handicapOf(a) - handicapOf(b))
    const unfit = followers
      .map(({ peer }) => peer)
      .filter((peer) => mustHandOver(handicapOf(peer), handicapAt(leader)))
    const next = nextMoveStep(move, { descriptor, leader, joint, caughtUp, unfit })
    if (next.step !== 'blocked') this.#blocks.delete(move)
    else if (!this.#blocks.has(move))
      this.#blocks.set(move, { reason: next.reason, sinceMs: context.nowMs })
    if (next.step === 'wait' || next.step === 'blocked') return undefined
    if (next.step !== 'done') return next.operatorStep
    cluster.put({ type: 'move', id: region, value: undefined })
    context.mark('driver.moved')
    return undefined
  }
}
