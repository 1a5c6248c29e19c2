/** A model cluster for the scheduling rules. Its regions execute operator steps immediately. */

import { EMPTY } from '../../../../src/base/bytes.ts'
import { type NodeName, nodeName, peerId } from '../../../../src/base/ids.ts'
import { ClusterState } from '../../../../src/core/flaredb/placement/cluster-state.ts'
import { ClusterView } from '../../../../src/core/flaredb/placement/cluster-view.ts'
import {
  applyRegionHeartbeat,
  applyStoreHeartbeat,
  recordLoad,
} from '../../../../src/core/flaredb/placement/heartbeats.ts'
import { IdAllocator } from '../../../../src/core/flaredb/placement/id-allocator.ts'
import {
  PLACEMENT_LIMITS,
  type PlacementLimits,
} from '../../../../src/core/flaredb/placement/limits.ts'
import { beginMerge } from '../../../../src/core/flaredb/placement/merge.ts'
import {
  beginMove,
  nextMoveStep,
  reasonToCancel,
} from '../../../../src/core/flaredb/placement/move.ts'
import type { MoveRecord } from '../../../../src/core/flaredb/placement/records.ts'
import type { RegionInfo } from '../../../../src/core/flaredb/placement/region-index.ts'
import { type Decision, decide } from '../../../../src/core/flaredb/placement/rules.ts'
import type { StoreLabel } from '../../../../src/core/flaredb/placement/types.ts'
import {
  namespaceId,
  type OperatorStep,
  type RegionDescriptor,
  type RegionId,
  type RegionPeer,
  regionId,
  type Timestamp,
} from '../../../../src/core/flaredb/region/types.ts'

export const NAMESPACE = namespaceId(1)
export const LIMITS: PlacementLimits = { ...PLACEMENT_LIMITS, warmUpMs: 0 }
export const LOAD = {
  peers: 0,
  leaders: 0,
  bytes: 0,
  freeBytes: 2 ** 40,
  writes: 0,
  reads: 0,
  lacksCode: false,
}

export interface ModelStore {
  readonly name: NodeName
  incarnation: string
  readonly labels: readonly StoreLabel[]
  alive: boolean
  isFull?: boolean
}

export interface ModelRegion {
  descriptor: RegionDescriptor
  leader: NodeName
  term: number
  readonly bytes: number
  oldestLock?: Timestamp
  busyMs?: number
}

export class ModelCluster {
  readonly state = new ClusterState()
  readonly ids: IdAllocator
  readonly stores = new Map<NodeName, ModelStore>()
  readonly regions = new Map<RegionId, ModelRegion>()
  readonly limits: PlacementLimits
  nowMs = 1_000_000
  /** The number of leader transfers that rules have started, and how long the next one takes. */
  transfers = 0
  electionMs = (): number => 0
  #elections: { region: ModelRegion; to: NodeName; atMs: number }[] = []

  constructor(limits: Partial<PlacementLimits> = {}) {
    this.limits = { ...LIMITS, ...limits }
    const namespace = {
      id: NAMESPACE,
      name: 'default',
      mode: 'strong',
      modeEpoch: 1,
      to: undefined,
    } as const
    this.state.put({
      type: 'namespace',
      id: 'default',
      value: { namespace, quota: { bytes: 0, keys: 0 }, change: undefined },
    })
    this.state.put({ type: 'ids', value: { next: 1000, nextNamespace: 2, recoveredMs: undefined } })
    this.ids = new IdAllocator(this.state)
  }

  store(name: string, zone?: string): NodeName {
    const labels = zone === undefined ? [] : [{ name: 'zone', value: zone }]
    const node = nodeName(name)
    this.stores.set(node, { name: node, incarnation: `${name}-1`, labels, alive: true })
    return node
  }

  /** Adds a region with a voter on each store. The first store leads it. */
  region(id: number, stores: readonly NodeName[], bytes = 0): RegionId {
    const peers = stores.map((store, i): RegionPeer => {
      const { incarnation } = this.stores.get(store) as ModelStore
      return { peer: peerId(id * 10 + i), store, incarnation, role: 'voter' }
    })
    const from = id === 1 ? EMPTY : Uint8Array.of(id >> 8, id & 255)
    const to = Uint8Array.of((id + 1) >> 8, (id + 1) & 255)
    const epoch = { version: 1, confVer: 1 }
    const descriptor = { id: regionId(id), namespace: NAMESPACE, from, to, epoch, peers }
    this.regions.set(descriptor.id, { descriptor, leader: stores[0] as NodeName, term: 1, bytes })
    return descriptor.id
  }

  /** Sends the heartbeats of all live stores and of the regions that they lead. */
  sendHeartbeats(): void {
    for (const { name, incarnation, labels, alive, isFull } of this.stores.values()) {
      const load = isFull ? { ...LOAD, freeBytes: 0 } : LOAD
      if (alive) applyStoreHeartbeat(this.state, { name, incarnation, labels, load }, this.nowMs)
    }
    for (const {
      descriptor,
      leader,
      term,
      bytes,
      oldestLock,
      busyMs = 0,
    } of this.regions.values()) {
      if (!this.stores.get(leader)?.alive) continue
      const report = { descriptor, term, bytes, keys: 0, writes: 0, reads: 0, busyMs, oldestLock }
      applyRegionHeartbeat(this.state, leader, report, this.nowMs)
      recordLoad(this.state, report, this.limits.merge, this.nowMs)
    }
  }

  get view(): ClusterView {
    return new ClusterView(this.state, this.limits, { nowMs: this.nowMs, sinceMs: 0 })
  }

  info(id: RegionId): RegionInfo {
    return this.state.regions.get(id) as RegionInfo
  }

  /** Runs one scheduling round, and returns its decisions. */
  round(): readonly Decision[] {
    this.nowMs += 1000
    this.sendHeartbeats()
    const view = this.view
    const decisions: Decision[] = []
    for (const info of [...this.state.regions.all()]) {
      const decision = decide(info, view)
      if (decision === undefined) continue
      decisions.push(decision)
      const { rule, operator } = decision
      if (operator.type === 'move') beginMove(info, rule, operator, view, this.ids, this.nowMs)
      else if (operator.type === 'merge') {
        const origin = { rule, reason: operator.reason, sinceMs: this.nowMs }
        beginMerge(info.descriptor.id, operator.into, origin, view)
      } else {
        const region = this.regions.get(info.descriptor.id) as ModelRegion
        const target = region.descriptor.peers.find(
          ({ peer }) => peer === operator.to,
        ) as RegionPeer
        if (!view.beginTransfer(info, target.store)) continue
        this.transfers += 1
        this.#elections.push({ region, to: target.store, atMs: this.nowMs + this.electionMs() })
      }
    }
    for (const { region, to, atMs } of this.#elections)
      if (atMs <= this.nowMs) this.elect(region, to)
    this.#elections = this.#elections.filter(({ atMs }) => atMs > this.nowMs)
    for (const move of [...this.state.moves.values()]) this.step(move)
    return decisions
  }

  /** Executes the next step of a move. */
  step(move: MoveRecord): void {
    const region = this.regions.get(move.region) as ModelRegion
    const info = this.state.regions.get(move.region)
    if (reasonToCancel(move, info, this.view, this.nowMs) !== undefined) {
      this.state.put({ type: 'move', id: move.region, value: undefined })
      return
    }
    if (!this.stores.get(region.leader)?.alive) return
    const caughtUp = region.descriptor.peers
      .filter(({ store }) => this.stores.get(store)?.alive)
      .map(({ peer }) => peer)
    const { descriptor, leader } = region
    const next = nextMoveStep(move, { descriptor, leader, joint: false, caughtUp })
    if (next.step === 'done') this.state.put({ type: 'move', id: move.region, value: undefined })
    if (next.step === 'send') this.execute(region, next.operatorStep)
  }

  execute(region: ModelRegion, order: OperatorStep): void {
    const { descriptor } = region
    switch (order.type) {
      case 'add-learner': {
        const { peer, store, incarnation } = order
        this.#setPeers(region, [...descriptor.peers, { peer, store, incarnation, role: 'learner' }])
        return
      }
      case 'switch': {
        const role = ({ peer, role: currentRole }: RegionPeer): RegionPeer['role'] =>
          order.promote.includes(peer)
            ? 'voter'
            : order.demote.includes(peer)
              ? 'learner'
              : currentRole
        this.#setPeers(
          region,
          descriptor.peers.map((peer) => ({ ...peer, role: role(peer) })),
        )
        return
      }
      case 'remove':
        this.#setPeers(
          region,
          descriptor.peers.filter(({ peer }) => peer !== order.peer),
        )
        return
      case 'transfer': {
        const target = descriptor.peers.find(({ peer }) => peer === order.to) as RegionPeer
        this.elect(region, target.store)
        return
      }
      default:
        throw new Error(`the model does not support ${order.type}`)
    }
  }

  elect(region: ModelRegion, leader: NodeName): void {
    region.leader = leader
    region.term += 1
  }

  #setPeers(region: ModelRegion, peers: readonly RegionPeer[]): void {
    const { epoch } = region.descriptor
    region.descriptor = {
      ...region.descriptor,
      peers,
      epoch: { ...epoch, confVer: epoch.confVer + 1 },
    }
  }
}
