/** Nodes with the real actors on one thread, over memory stores: small conversations for actor tests. */

import { promisify } from 'node:util'
import { groupActor } from '../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import type { FlareOptions } from '../../src/actors/flaredb/options.ts'
import type { AuditOptions } from '../../src/actors/iam/audit/options.ts'
import { GROUP_LIMITS, type GroupLimits, type NodeActorOptions } from '../../src/actors/options.ts'
import { defineActors, PORTS } from '../../src/actors/tree.ts'
import type { Chainfire, GroupStatus } from '../../src/api/chainfire/router/chainfire.ts'
import { createChainfireRouter } from '../../src/api/chainfire/router/router.ts'
import { type GroupId, groupId, type NodeName, nodeName } from '../../src/base/ids.ts'
import type { Log } from '../../src/base/ports/log.ts'
import type { KvMachine } from '../../src/core/chainfire/kv/machine.ts'
import type { Raft } from '../../src/core/raft/types.ts'
import {
  type ActorDefinition,
  type ActorRef,
  askAsync,
  type MessageOf,
  type Protocol,
  type RequestKind,
  type ResultOf,
  shardOfKey,
} from '../../src/runtime/index.ts'
import type { InlineNode } from '../../src/runtime/inline/inline-node.ts'
import { InlineWorld } from '../../src/runtime/inline/inline-world.ts'
import type { ShardProgram } from '../../src/runtime/shard.ts'
import { MemoryStore } from '../../src/storage/memory/memory-store.ts'
import type { Store, StoreOp } from '../../src/storage/store.ts'

export const CHAINFIRE = groupId('chainfire')

export interface ClusterOptions {
  readonly nodes: number
  readonly workers?: number
  readonly limits?: Partial<GroupLimits>
  /** With group `system`, oracle, driver, stores; not without. */
  readonly flare?: FlareOptions
  readonly audit?: AuditOptions
  readonly log?: Log
  /** How messages travel between actors of one shard; tests encode them. */
  readonly local?: ShardProgram['local']
  /** Wraps each actor definition, to observe or disturb its actors. */
  readonly watchKind?: (definition: ActorDefinition) => ActorDefinition
}

export class InlineCluster {
  readonly world = new InlineWorld()
  readonly names: readonly NodeName[]
  readonly marks = new Map<string, number>()
  /** Milliseconds by which a node's system date is ahead. It outlasts restarts. */
  readonly skews = new Map<NodeName, number>()
  /** Sees every batch before the store does; false loses it. */
  onCommit: ((name: NodeName, ops: readonly StoreOp[]) => boolean) | undefined
  readonly #options: ClusterOptions
  readonly #stores = new Map<NodeName, MemoryStore>()
  readonly #nodes = new Map<NodeName, InlineNode>()
  /** Commits that wait for a stalled disk. */
  readonly #stalled = new Map<NodeName, (() => void)[]>()

  constructor(options: ClusterOptions) {
    this.#options = options
    this.names = Array.from({ length: options.nodes }, (_, at) => nodeName(`n${at + 1}`))
    for (const name of this.names) this.start(name)
  }

  get groups(): readonly GroupId[] {
    return this.#options.flare === undefined ? [CHAINFIRE] : [CHAINFIRE, SYSTEM]
  }

  /** Founders, and who came later. */
  get started(): readonly NodeName[] {
    return [...this.#nodes.keys()]
  }

  get workers(): number {
    return this.#options.workers ?? 1
  }

  start(name: NodeName, more: Partial<NodeActorOptions> = {}): void {
    const store = this.#stores.get(name) ?? new MemoryStore()
    this.#stores.set(name, store)
    const options: NodeActorOptions = {
      node: name,
      initialMembers: this.names,
      groups: this.names.includes(name) ? this.groups : [],
      workers: this.workers,
      incarnation: `${name}-first`,
      rejoin: false,
      limits: { ...GROUP_LIMITS, ...this.#options.limits },
      flare: this.#options.flare,
      ...(this.#options.audit && { audit: this.#options.audit }),
      ...more,
    }
    const definitions = defineActors(options, { disk: () => store.stats() })
    const actors = definitions.map(this.#options.watchKind ?? ((definition) => definition))
    const program = { actors, ports: PORTS }
    const node = this.world.add(
      name,
      this.workers,
      this.#hooked(name, store),
      { ...program, local: this.#options.local ?? 'encode' },
      {
        ...(this.#options.log === undefined ? {} : { log: this.#options.log }),
        skewMs: () => this.skews.get(name) ?? 0,
        onMark: (mark) => this.marks.set(mark, (this.marks.get(mark) ?? 0) + 1),
      },
    )
    this.#nodes.set(name, node)
  }

  /** Sends a request from the node `name`, and advances time until it completes. */
  ask<P extends Protocol, K extends RequestKind<P>>(
    name: NodeName,
    to: ActorRef<P>,
    message: MessageOf<NoInfer<P>, K>,
    timeoutMs = 5000,
  ): Promise<ResultOf<P, K>> {
    const external = this.node(name).external(shardOfKey(to.key, this.workers))
    return this.answer(askAsync<P, K>(external, to, message, timeoutMs))
  }

  #hooked(name: NodeName, store: MemoryStore): Store {
    return {
      commit: (ops, done) => {
        const lost = this.onCommit?.(name, ops) === false
        if (lost) return
        const waiting = this.#stalled.get(name)
        if (waiting) waiting.push(() => store.commit(ops, done))
        else store.commit(ops, done)
      },
      get: (key) => store.get(key),
      getMany: (keys, done) => store.getMany(keys, done),
      scan: (range, limit, done) => store.scan(range, limit, done),
      compact: (range, done) => store.compact(range, done),
      stats: () => store.stats(),
    }
  }

  /** No write of the node completes until the returned function is called. */
  stallDisk(name: NodeName): () => void {
    const waiting: (() => void)[] = []
    this.#stalled.set(name, waiting)
    this.node(name).diskStalled = true
    return () => {
      this.#stalled.delete(name)
      this.node(name).diskStalled = false
      for (const commit of waiting) commit()
    }
  }

  /** The node dies with what its store holds. */
  crash(name: NodeName): void {
    this.node(name).crash()
  }

  /** Another, empty disk. */
  wipe(name: NodeName): void {
    this.crash(name)
    this.#stores.set(name, new MemoryStore())
  }

  /** Copies a node's disk, as a volume snapshot does. The result crashes the node and puts the copy back. */
  async backUp(name: NodeName): Promise<() => void> {
    const store = this.#stores.get(name) as MemoryStore
    const all = { from: Uint8Array.of(0), to: Uint8Array.of(0xff, 0xff) }
    const limit = { rows: 1e6, bytes: 1e9 }
    const page = await promisify(store.scan.bind(store))(all, limit)
    const copy = new MemoryStore()
    await promisify(copy.commit.bind(copy))(
      (page?.rows ?? []).map(([key, value]) => ({ type: 'put', key, value })),
    )
    return () => {
      this.crash(name)
      this.#stores.set(name, copy)
    }
  }

  node(name: NodeName): InlineNode {
    const node = this.#nodes.get(name)
    if (node === undefined) throw new Error(`no node ${name}`)
    return node
  }

  face(name: NodeName, group: GroupId = CHAINFIRE): Chainfire {
    const shard = shardOfKey(group, this.workers)
    const options = { node: name, group, shard, timeoutMs: 8000 }
    return createChainfireRouter(this.node(name).external(shard), options)
  }

  /** The group's machines on one node, to look at. */
  group(name: NodeName): { readonly raft: Raft; readonly kv: KvMachine } {
    const shard = this.node(name).shard(shardOfKey(CHAINFIRE, this.workers))
    return shard.inspectActor(groupActor, CHAINFIRE) as never
  }

  /** Lets time pass until the call has its answer. */
  async answer<T>(call: Promise<T>, patienceMs = 20_000): Promise<T> {
    let answered: { readonly value: T } | undefined
    call.then((value) => {
      answered = { value }
    })
    for (let waited = 0; waited <= patienceMs; waited += 20) {
      await this.world.settled()
      if (answered !== undefined) return answered.value
      await this.world.advance(20)
    }
    throw new Error(`no answer within ${patienceMs} ms`)
  }

  status(name: NodeName, group: GroupId = CHAINFIRE): Promise<GroupStatus> {
    return this.answer(this.face(name, group).status())
  }

  /** The node that leads, once exactly one of the living says so and the others agree. */
  async leader(patienceMs = 20_000, group: GroupId = CHAINFIRE): Promise<NodeName> {
    for (let waited = 0; waited <= patienceMs; waited += 100) {
      const living = this.names.filter((name) => !this.node(name).ended)
      const told = await Promise.all(living.map((name) => this.status(name, group)))
      const leaders = new Set(told.map((status) => status.leader))
      const [leader] = leaders
      const sure = leaders.size === 1 && leader !== undefined
      const self = told[living.indexOf(leader as NodeName)]
      if (sure && self?.role === 'leader') return leader as NodeName
      await this.world.advance(100)
    }
    throw new Error(`no leader within ${patienceMs} ms`)
  }
}
