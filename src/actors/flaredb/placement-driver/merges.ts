/**
 * Executes region merges. Each step is derived from the status of both regions' leaders. After the
 * merge has committed, the source's stores are asked to destroy their peers until all have done so.
 */

import { must } from '../../../base/assert.ts'
import type { NodeName } from '../../../base/ids.ts'
import type { ClusterView } from '../../../core/flaredb/placement/cluster-view.ts'
import { storeOf } from '../../../core/flaredb/placement/heartbeats.ts'
import {
  beginMerge,
  endMerge,
  type MergeRegionStatus,
  type MergeStep,
  nextMergeStep,
} from '../../../core/flaredb/placement/merge.ts'
import { beginMove } from '../../../core/flaredb/placement/move.ts'
import type { MergeRecord } from '../../../core/flaredb/placement/records.ts'
import type { RegionDescriptor, RegionId } from '../../../core/flaredb/region/types.ts'
import { storeActor } from '../store/protocol.ts'
import {
  type DriverCaller,
  type DriverRequest,
  type LeaderState,
  type LeaderStatus,
  StepRunner,
} from './leader-state.ts'

/**
 * A source that is not sealed on all its peers after this time is rolled back. It serves nothing
 * meanwhile, so the time is short.
 */
const SEAL_TIMEOUT_MS = 2000
/** A merge whose source is not sealed after this time is cancelled. */
const MERGE_TIMEOUT_MS = 10 * 60_000
/** The delay before a region whose merge was cancelled may be merged again. */
const COOLDOWN_MS = 60_000

interface Statuses {
  readonly source: LeaderStatus | undefined
  readonly target: LeaderStatus | undefined
}

export class Merges {
  readonly #state: LeaderState
  readonly #scheduleUrgentStep: () => void
  readonly #steps: StepRunner
  /** When this leader first saw each source sealed. */
  readonly #sealedAtMs = new Map<RegionId, number>()
  readonly #cooldownUntilMs = new Map<RegionId, number>()
  /** Requests to stores that are in flight, as `source:store`. */
  readonly #destroysInFlight = new Set<string>()

  /**
   * @param scheduleUrgentStep Requests an early call of `advance`, since a sealed source is
   * unavailable.
   */
  constructor(state: LeaderState, scheduleUrgentStep: () => void) {
    this.#state = state
    this.#scheduleUrgentStep = scheduleUrgentStep
    this.#steps = new StepRunner(state)
  }

  /** Whether any merge has yet to commit. */
  get active(): boolean {
    return [...this.#state.cluster.merges.values()].some(({ cleanup }) => cleanup === undefined)
  }

  isCoolingDown(source: RegionId): boolean {
    if ((this.#cooldownUntilMs.get(source) ?? 0) > this.#state.context.nowMs) return true
    this.#cooldownUntilMs.delete(source)
    return false
  }

  /** Runs the next step of every merge that has yet to commit. */
  advance(view: ClusterView): void {
    for (const { source, cleanup } of this.#state.cluster.merges.values()) {
      if (cleanup === undefined) this.#steps.run(source, (done) => this.#poll(source, view, done))
    }
  }

  /** Asks stores to destroy the source peers of committed merges. */
  destroySources(): void {
    const { cluster } = this.#state
    for (const { source, target, cleanup } of cluster.merges.values()) {
      if (cleanup === undefined) continue
      for (const peer of cleanup.pending) {
        const store = storeOf(cluster, peer)
        // The peer was lost with its data directory.
        if (store === undefined || store.state === 'gone') this.#onDestroyed(source, peer.store)
        else this.#destroySource(cleanup.source, target, peer.store)
      }
    }
  }

  resume(
    { source, target }: DriverRequest<'resume-merge'>,
    caller: DriverCaller<'resume-merge'>,
  ): void {
    const { cluster, context } = this.#state
    const existing = cluster.merges.get(source)
    // A source that no longer exists has been merged, and must not be rolled back.
    if (
      existing?.target !== target &&
      existing?.cleanup === undefined &&
      cluster.regions.get(source)
    ) {
      const origin = { rule: 'merge', reason: 'the source is sealed', sinceMs: context.wallMs }
      beginMerge(source, target, origin, this.#state.view())
      context.mark('driver.merge-adopted')
    }
    this.#state.reply(caller, undefined)
  }

  /** Fetches the target's status and then, unless the target has absorbed it, the source's. */
  #poll(id: RegionId, view: ClusterView, done: () => void): void {
    const { cluster } = this.#state
    const merge = cluster.merges.get(id)
    if (merge === undefined || cluster.regions.get(merge.target)?.leader === undefined) {
      done()
      return
    }
    this.#state.getStatus(merge.target, (target) => {
      const step = (source?: LeaderStatus) => {
        if (!this.#step(id, { source, target }, view, done)) done()
      }
      if (target?.merge.mergedSource?.id === id) step()
      else this.#state.getStatus(id, step)
    })
  }

  /** Returns true if it has sent a step, whose result will call `done`. */
  #step(id: RegionId, statuses: Statuses, view: ClusterView, done: () => void): boolean {
    const merge = this.#state.cluster.merges.get(id)
    if (merge === undefined) return false
    const next = this.#plan(merge, statuses, view)
    switch (next.step) {
      case 'send': {
        const { epoch, operatorStep } = next
        const to = statuses[next.recipient]
        if (to === undefined) return false
        this.#state.sendStep(to.leader, { id: to.descriptor.id, epoch }, operatorStep, (error) => {
          done()
          const fields = { source: id, target: merge.target, order: operatorStep.type, error }
          if (error === undefined) this.#scheduleUrgentStep()
          else this.#state.context.log.debug(fields, 'merge step rejected')
        })
        return true
      }
      case 'move':
        this.#colocate(merge, next, view)
        return false
      case 'committed':
        this.#onCommitted(merge, next.source)
        return false
      case 'cancel':
        this.#cancel(merge, next.reason)
        return false
      case 'wait':
        if (statuses.source?.merge.mergeTarget !== undefined) this.#scheduleUrgentStep()
        return false
    }
  }

  #plan(merge: MergeRecord, { source, target }: Statuses, view: ClusterView): MergeStep {
    const { cluster, context } = this.#state
    let timedOut = false
    if (source?.merge.mergeTarget !== undefined) {
      const sealedAtMs = this.#sealedAtMs.get(merge.source) ?? context.nowMs
      this.#sealedAtMs.set(merge.source, sealedAtMs)
      timedOut = context.nowMs - sealedAtMs >= SEAL_TIMEOUT_MS
    } else if (source !== undefined) {
      if (this.#sealedAtMs.has(merge.source)) return { step: 'cancel', reason: 'rolled back' }
      if (context.wallMs - merge.sinceMs > MERGE_TIMEOUT_MS)
        return { step: 'cancel', reason: 'timed out' }
    }
    const namespace = (source ?? target)?.descriptor.namespace
    return nextMergeStep(merge, {
      source: source && this.#sideOf(source, view),
      target: target && this.#sideOf(target, view),
      timedOut,
      modeChanging: namespace !== undefined && cluster.namespaceOf(namespace)?.change !== undefined,
    })
  }

  #sideOf({ descriptor, joint, merge }: LeaderStatus, view: ClusterView): MergeRegionStatus {
    const changing = joint || this.#state.cluster.moves.has(descriptor.id)
    const allLive = descriptor.peers.every((peer) => view.isLive(peer))
    const needsRepair = descriptor.peers.some(
      (peer) =>
        view.isLost(peer) ||
        (!view.isLive(peer) && storeOf(view.cluster, peer)?.state === 'draining'),
    )
    return { descriptor, changing, allLive, needsRepair, ...merge }
  }

  /** Moves one replica of the source to a store of the target. */
  #colocate(
    merge: MergeRecord,
    { to, remove }: Extract<MergeStep, { readonly step: 'move' }>,
    view: ClusterView,
  ): void {
    const { cluster, ids, context } = this.#state
    const target = must(cluster.regions.get(merge.target), 'the merge target is known')
    // The source must not end up depending on a draining store, even by only losing a replica.
    const closed = target.descriptor.peers.find((peer) => storeOf(cluster, peer)?.state !== 'up')
    if (closed !== undefined) {
      this.#cancel(merge, `store ${closed.store} accepts no replicas`)
      return
    }
    const store = to && storeOf(cluster, to)
    const region = must(cluster.regions.get(merge.source), 'the merge source is known')
    const move = { to: store, remove: remove?.peer, reason: 'to the stores of the merge target' }
    beginMove(region, merge.rule, move, view, ids, context.wallMs)
  }

  #onCommitted(merge: MergeRecord, descriptor: RegionDescriptor): void {
    const { cluster, context } = this.#state
    const { source, target, rule } = merge
    const cleanup = { source: descriptor, pending: descriptor.peers }
    this.#sealedAtMs.delete(source)
    cluster.put({ type: 'merge', id: source, value: { ...merge, cleanup } })
    context.meter.count(`plasma_placement_merges_total{rule="${rule}"}`)
    context.mark('driver.merged')
    context.log.info({ source, target, rule }, 'region merge committed')
    this.destroySources()
  }

  #cancel(merge: MergeRecord, cause: string): void {
    const { cluster, context } = this.#state
    const { source, target, rule } = merge
    context.log.info({ source, target, rule, cause }, 'region merge cancelled')
    this.#sealedAtMs.delete(source)
    this.#cooldownUntilMs.set(source, context.nowMs + COOLDOWN_MS)
    endMerge(merge, cluster)
    context.mark('driver.merge-cancelled')
  }

  #destroySource(source: RegionDescriptor, target: RegionId, store: NodeName): void {
    const key = `${source.id}:${store}`
    if (this.#destroysInFlight.has(key)) return
    this.#destroysInFlight.add(key)
    const to = storeActor.ref(store, store)
    this.#state.ask(to, { kind: 'destroy-merge-source', source, target }, (result) => {
      this.#destroysInFlight.delete(key)
      if (result.ok) this.#onDestroyed(source.id, store)
    })
  }

  #onDestroyed(source: RegionId, store: NodeName): void {
    const { cluster, context } = this.#state
    const merge = cluster.merges.get(source)
    if (merge?.cleanup === undefined) return
    const pending = merge.cleanup.pending.filter((peer) => peer.store !== store)
    if (pending.length > 0) {
      cluster.put({
        type: 'merge',
        id: source,
        value: { ...merge, cleanup: { ...merge.cleanup, pending } },
      })
    } else {
      endMerge(merge, cluster)
      context.mark('driver.source-destroyed')
    }
  }
}
