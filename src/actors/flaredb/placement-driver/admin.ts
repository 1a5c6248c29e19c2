/**
 * Administrative requests about regions and stores. A manual split or leader transfer is sent to
 * the region directly; a manual move or merge is persisted and executed like a scheduled one.
 */

import type { NodeName } from '../../../base/ids.ts'
import { allocateSplitIds } from '../../../core/flaredb/placement/id-allocator.ts'
import { beginMerge, mergeObstacle } from '../../../core/flaredb/placement/merge.ts'
import { beginMove, type MovePlan } from '../../../core/flaredb/placement/move.ts'
import type { RegionInfo } from '../../../core/flaredb/placement/region-index.ts'
import { removeStore } from '../../../core/flaredb/placement/remove-store.ts'
import { explain } from '../../../core/flaredb/placement/rules.ts'
import type {
  RegionAction,
  RegionView,
  StoreLoad,
  StoreView,
} from '../../../core/flaredb/placement/types.ts'
import { firstPage } from '../../../core/flaredb/region/pages.ts'
import type { OperatorStep, RegionId, RegionPeer } from '../../../core/flaredb/region/types.ts'
import { memberNamed } from '../../../core/membership/roster.ts'
import type { Handlers } from '../../../runtime/index.ts'
import {
  type AnyCaller,
  type DriverCaller,
  type LeaderState,
  reject,
  rejectNotLeader,
  rejectUndetermined,
} from './leader-state.ts'
import { type DriverRequests, MAX_REGIONS_PER_MESSAGE } from './protocol.ts'

/** The rule name that manual operators are listed under. */
const MANUAL_RULE = 'operator'

type AdminRequests = Pick<
  DriverRequests,
  | 'list-regions'
  | 'explain-region'
  | 'add-operator'
  | 'list-stores'
  | 'set-store-state'
  | 'remove-store'
>
type Action<A extends RegionAction['action']> = Extract<RegionAction, { readonly action: A }>
type MoveAction = Action<'move' | 'add' | 'remove'>
type OperatorCaller = DriverCaller<'add-operator'>

type ReplicaCounts = Pick<StoreLoad, 'peers' | 'leaders' | 'bytes'>
const NO_REPLICAS: ReplicaCounts = { peers: 0, leaders: 0, bytes: 0 }

export class Admin {
  readonly #state: LeaderState
  readonly #scheduleUrgentStep: () => void
  /** Callers whose split or transfer was sent to its region. */
  readonly #awaitingRegion = new Set<OperatorCaller>()

  readonly handlers: Handlers<AdminRequests> = {
    'list-regions': ({ namespace, from, limit }, caller) => {
      const pageSize = Math.max(1, Math.min(limit, MAX_REGIONS_PER_MESSAGE))
      const matches: RegionInfo[] = []
      for (const region of this.#state.cluster.regions.fromId(from)) {
        if (namespace !== undefined && region.descriptor.namespace !== namespace) continue
        if (matches.push(region) > pageSize) break
      }
      const page = firstPage(matches, pageSize, ({ descriptor }) => descriptor)
      const regions = page.map((region) => this.#regionView(region))
      this.#state.reply(caller, { regions, next: matches[page.length]?.descriptor.id })
    },
    'explain-region': ({ region: id }, caller) => {
      const region = this.#find(id, caller)
      if (region === undefined) return
      const verdicts = explain(region, this.#state.view())
      this.#state.reply(caller, { region: this.#regionView(region), verdicts })
    },
    'add-operator': ({ region: id, action }, caller) => {
      const region = this.#find(id, caller)
      if (region === undefined) return
      if (action.action === 'merge') this.#merge(region, action.into, caller)
      else if (action.action !== 'split' && action.action !== 'transfer') {
        this.#move(region, action, caller)
      } else this.#splitOrTransfer(region, action, caller)
    },
    'list-stores': (_, caller) => {
      const { context, term } = this.#state
      const stores = this.#storeViews()
      this.#state.reply(caller, { stores, driver: context.self.node, driverEpoch: term })
    },
    'set-store-state': ({ name, state }, caller) => {
      const { cluster } = this.#state
      const store = cluster.stores.get(name)
      const { peers } = this.#state.view().load(name)
      if (store === undefined) reject(caller, 'not-found', `there is no store ${name}`)
      else if (state === 'gone' && peers > 0) {
        const text = `store ${name} still holds ${peers} replicas: set it draining and wait`
        reject(caller, 'busy', text)
      } else if (
        (state === 'up' || store.state === 'gone') &&
        state !== 'gone' &&
        this.#hasLeft(name)
      ) {
        // Nothing would ever remove the store again, and changes of mode would wait for it for
        // ever.
        reject(
          caller,
          'invalid',
          `${name} has left the cluster, or is leaving it; to bring it back, add it with plasma member add`,
        )
      } else {
        cluster.put({ type: 'store', id: name, value: { ...store, state } })
        this.#state.reply(caller, undefined)
      }
    },
    'remove-store': ({ name, incarnation }, caller) =>
      this.#state.reply(caller, removeStore(this.#state.view(), name, incarnation)),
  }

  /** @param scheduleUrgentStep Requests that operators be advanced ahead of schedule. */
  constructor(state: LeaderState, scheduleUrgentStep: () => void) {
    this.#state = state
    this.#scheduleUrgentStep = scheduleUrgentStep
  }

  /** Call on a step-down, after which the regions' replies are ignored. */
  stop(): void {
    for (const caller of this.#awaitingRegion) rejectUndetermined(caller)
    this.#awaitingRegion.clear()
  }

  #hasLeft(node: NodeName): boolean {
    const roster = this.#state.deps.confirmedRoster()
    return roster !== undefined && (memberNamed(roster, node)?.state ?? 'leaving') === 'leaving'
  }

  /** Rejects the caller if the region does not exist. */
  #find(id: RegionId, caller: AnyCaller): RegionInfo | undefined {
    const region = this.#state.cluster.regions.get(id)
    if (region === undefined) reject(caller, 'not-found', `there is no region ${id}`)
    return region
  }

  #splitOrTransfer(
    region: RegionInfo,
    action: Action<'split' | 'transfer'>,
    caller: OperatorCaller,
  ): void {
    const { descriptor, leader } = region
    if (leader === undefined) {
      // Callers retry after `no-leader`, and a new leader sends a heartbeat within a second.
      reject(caller, 'no-leader', `the leader of region ${descriptor.id} is not known yet`)
      return
    }
    const send = (order: OperatorStep): void => {
      this.#awaitingRegion.add(caller)
      this.#state.sendStep(leader, descriptor, order, (error) => {
        this.#awaitingRegion.delete(caller)
        if (error === undefined) caller.reply()
        else reject(caller, 'busy', `region ${descriptor.id} cannot do that now: ${error}`)
      })
    }
    if (action.action === 'split') {
      const { keys } = action
      const children = allocateSplitIds(this.#state.ids, descriptor, Math.max(2, keys.length + 1))
      this.#state.whenDurable(
        () => send({ type: 'split', keys, children }),
        () => rejectNotLeader(caller),
      )
      return
    }
    const target = peerOn(region, action.to)
    if (target?.role === 'voter') send({ type: 'transfer', to: target.peer })
    else {
      const stores = votersOf(region).map(({ store }) => store)
      reject(caller, 'invalid', `${action.to} has no voter: choose one of ${stores.join(', ')}`)
    }
  }

  #merge(source: RegionInfo, into: RegionId, caller: OperatorCaller): void {
    const target = this.#find(into, caller)
    if (target === undefined) return
    const view = this.#state.view()
    const blocker = mergeObstacle(source, target, view)
    if (blocker !== undefined) {
      reject(caller, 'busy', blocker)
      return
    }
    const origin = { rule: MANUAL_RULE, reason: 'manual', sinceMs: this.#state.context.wallMs }
    beginMerge(source.descriptor.id, into, origin, view)
    this.#scheduleUrgentStep()
    this.#state.reply(caller, undefined)
  }

  #move(region: RegionInfo, action: MoveAction, caller: OperatorCaller): void {
    const { ids, context } = this.#state
    const conflict = this.#conflictOf(region)
    if (conflict !== undefined) {
      reject(caller, 'busy', conflict)
      return
    }
    const move = this.#planMove(region, action)
    if (typeof move === 'string') {
      reject(caller, 'invalid', move)
      return
    }
    beginMove(region, MANUAL_RULE, move, this.#state.view(), ids, context.wallMs)
    this.#scheduleUrgentStep()
    this.#state.reply(caller, undefined)
  }

  /** Describes the operation in progress that prevents a move. */
  #conflictOf({ descriptor: { id, namespace } }: RegionInfo): string | undefined {
    const { cluster } = this.#state
    const move = cluster.moves.get(id)
    if (move !== undefined) return `the region is already being moved: ${move.rule}, ${move.reason}`
    const merge = cluster.mergeOf(id)
    if (merge !== undefined && merge.cleanup === undefined) return 'the region is being merged'
    const change = cluster.namespaceOf(namespace)?.change
    return change && `the namespace is changing to mode ${change.to}: wait, or cancel the change`
  }

  /** Returns an error message if the action is impossible. */
  #planMove(region: RegionInfo, action: MoveAction): MovePlan | string {
    const remove = action.action === 'add' ? undefined : peerOn(region, action.from)?.peer
    if (action.action !== 'add' && remove === undefined) return `${action.from} has no replica`
    if (action.action === 'remove') {
      if (votersOf(region).length === 1) {
        return 'the last replica cannot be removed: drop the namespace instead'
      }
      return { to: undefined, remove, reason: `manual, from ${action.from}` }
    }
    const candidates = this.#state.view().candidates(region.descriptor)
    const to = candidates.find(({ name }) => name === action.to)
    if (to !== undefined) return { to, remove, reason: `manual, to ${action.to}` }
    const names = candidates.map(({ name }) => name).join(', ')
    const advice = names === '' ? 'no other store can either' : `choose one of ${names}`
    return `${action.to} cannot accept a replica; ${advice}`
  }

  #regionView(region: RegionInfo): RegionView {
    const { heartbeatAtMs, rangeChangedAtMs: _, hotAtMs: __, work: ___, ...reported } = region
    const doing = this.#describeOperator(region.descriptor.id)
    return { ...reported, heartbeatAgeMs: this.#ageMs(heartbeatAtMs), operation: doing }
  }

  #describeOperator(region: RegionId): string | undefined {
    const move = this.#state.cluster.moves.get(region)
    if (move !== undefined) return `${move.rule}: ${move.reason}`
    const merge = this.#state.cluster.mergeOf(region)
    if (merge === undefined) return undefined
    return merge.cleanup === undefined
      ? `${merge.rule}: merging region ${merge.source} into region ${merge.target}`
      : `${merge.rule}: destroying the peers of merged region ${merge.source}`
  }

  /** Returns what the regions' descriptors say about each store that has a replica. */
  #countReplicas(): Map<NodeName, ReplicaCounts> {
    const counts = new Map<NodeName, ReplicaCounts>()
    for (const { descriptor, leader, bytes } of this.#state.cluster.regions.all()) {
      for (const { store } of descriptor.peers) {
        const sum = counts.get(store) ?? NO_REPLICAS
        const leaders = sum.leaders + Number(store === leader)
        counts.set(store, { peers: sum.peers + 1, leaders, bytes: sum.bytes + bytes })
      }
    }
    return counts
  }

  /** Sorted by name. */
  #storeViews(): StoreView[] {
    const { cluster } = this.#state
    const view = this.#state.view()
    const replicas = this.#countReplicas()
    return [...cluster.stores.values()]
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map(({ name, incarnation, state, labels }) => {
        const heartbeat = cluster.lastHeartbeat(name)
        const contact = view.liveness(name)
        // The last heartbeat of a store that is down would go on showing the replicas that have
        // since been replaced.
        const { freeBytes = 0, lacksCode = false } = heartbeat?.load ?? {}
        const counts = replicas.get(name) ?? NO_REPLICAS
        const derived = { ...counts, freeBytes, lacksCode, writes: 0, reads: 0 }
        const load = contact === 'live' && heartbeat ? heartbeat.load : derived
        const heartbeatAgeMs = this.#ageMs(heartbeat?.atMs)
        return {
          name,
          incarnation,
          state,
          labels,
          contact,
          heartbeatAgeMs,
          load,
        }
      })
  }

  #ageMs(timeMs: number | undefined): number | undefined {
    return timeMs === undefined ? undefined : Math.max(0, this.#state.context.nowMs - timeMs)
  }
}

const votersOf = ({ descriptor }: RegionInfo): readonly RegionPeer[] =>
  descriptor.peers.filter(({ role }) => role === 'voter')

const peerOn = ({ descriptor }: RegionInfo, store: NodeName): RegionPeer | undefined =>
  descriptor.peers.find((peer) => peer.store === store)
