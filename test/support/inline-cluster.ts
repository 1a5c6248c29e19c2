/**
 * A cluster of nodes that run the real actors on one thread, with memory stores and virtual time.
 */

import assert from 'node:assert/strict'
import { inspect, promisify } from 'node:util'
import type { GroupInspection } from '../../src/actors/chainfire/group/member.ts'
import { groupActor } from '../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/names.ts'
import type { FlareOptions } from '../../src/actors/flaredb/options.ts'
import type { AuditOptions } from '../../src/actors/iam/audit/options.ts'
import { membershipActor } from '../../src/actors/membership/protocol.ts'
import { GROUP_LIMITS, type GroupLimits } from '../../src/actors/options.ts'
import { defineActors, PORTS } from '../../src/actors/tree.ts'
import { AuthMarker } from '../../src/api/chainfire/auth/marker.ts'
import type { Chainfire, GroupStatus } from '../../src/api/group/chainfire.ts'
import { createChainfireRouter } from '../../src/api/group/router.ts'
import { type GroupId, groupId, type NodeName, nodeName } from '../../src/base/ids.ts'
import type { Log } from '../../src/base/ports.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import type { KvMachine } from '../../src/core/chainfire/kv/machine.ts'
import type { Change } from '../../src/core/membership/changes.ts'
import {
  initialRoster,
  memberNamed,
  type Role,
  type Roster,
} from '../../src/core/membership/roster.ts'
import type { RaftMachine } from '../../src/core/raft/machine.ts'
import type { DurableNodeDeps } from '../../src/durable/actors/options.ts'
import { DURABLE_LIMITS, type DurableLimits } from '../../src/durable/core/limits.ts'
import { DURABLE_STACK } from '../../src/durable/service/actors.ts'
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
import type { ShardProgram } from '../../src/runtime/shard.ts'
import type { LogOp } from '../../src/storage/raft-log.ts'
import type { Store, StoreOp } from '../../src/storage/store.ts'
import { type InlineNode, InlineWorld } from './inline-world.ts'
import { MemoryStore } from './memory-store.ts'
import type { PlasmaActorOptions } from './services.ts'

export const CHAINFIRE = groupId('chainfire')

/** Each data directory has its own key. */
const keyOf = (name: string, incarnation: string): string => `key of ${name} ${incarnation}`

export interface ClusterOptions {
  readonly nodes: number
  readonly workers?: number
  /** Default: 1 with `userActors`, and otherwise 0. */
  readonly userThreads?: number
  readonly limits?: Partial<GroupLimits>
  /** Enables FlareDB: the timestamp oracle, placement driver and stores. */
  readonly flare?: FlareOptions
  readonly durable?: Partial<DurableLimits>
  readonly audit?: AuditOptions
  readonly log?: Log
  /** Called at each start of a node. With `deploy`, the node has a deployer. */
  readonly userActors?: (
    name: NodeName,
  ) => Pick<
    DurableNodeDeps,
    'durableActors' | 'runUserCode' | 'startAttempt' | 'telemetry' | 'deploy'
  >
  /** How messages pass between actors on one shard. Default: `encode`. */
  readonly local?: ShardProgram['local']
  /** Wraps each actor definition, to observe or disturb its actors. */
  readonly wrapActor?: (definition: ActorDefinition) => ActorDefinition
}

export class InlineCluster {
  readonly world = new InlineWorld()
  readonly names: readonly NodeName[]
  readonly groups: readonly GroupId[] = [CHAINFIRE, SYSTEM]
  readonly marks = new Map<string, number>()
  /** Of each node's latest process. */
  readonly authMarkers = new Map<NodeName, AuthMarker>()
  /** How far each node's wall clock is ahead, in milliseconds. It survives restarts. */
  readonly skews = new Map<NodeName, number>()
  /** Called before each batch is committed. Returning false drops the batch. */
  onCommit:
    | ((name: NodeName, ops: readonly StoreOp[], logOps: readonly LogOp[]) => boolean)
    | undefined
  /** Called within the actor that reaches a coverage mark. */
  onMark: ((mark: string, name: NodeName) => void) | undefined
  readonly #options: ClusterOptions
  readonly #initialRoster: Roster
  /** The cached rosters. Like the stores, they survive a crash. */
  readonly #rosters = new Map<NodeName, Roster>()
  /** The data directories of the nodes that joined. */
  readonly #incarnations = new Map<NodeName, string>()
  #joins = 0
  readonly #stores = new Map<NodeName, MemoryStore>()
  readonly #nodes = new Map<NodeName, InlineNode>()
  /** Commits that wait for a stalled disk. */
  readonly #stalled = new Map<NodeName, (() => void)[]>()

  constructor(options: ClusterOptions) {
    this.#options = options
    this.names = Array.from({ length: options.nodes }, (_, index) => nodeName(`n${index + 1}`))
    const members = this.names.map((name) => ({ name, key: keyOf(name, `${name}-first`) }))
    this.#initialRoster = initialRoster('1234567890abcdef', members)
    for (const name of this.names) this.start(name)
  }

  /** The initial members and the nodes that joined later. */
  get started(): readonly NodeName[] {
    return [...this.#nodes.keys()]
  }

  get workers(): number {
    return this.#options.workers ?? 1
  }

  start(name: NodeName, overrides: Partial<PlasmaActorOptions> = {}): void {
    const store = this.#stores.get(name) ?? new MemoryStore()
    this.#stores.set(name, store)
    const incarnation = overrides.incarnation ?? this.#incarnations.get(name) ?? `${name}-first`
    const role = memberNamed(this.roster(name), name)?.role ?? 'store'
    const userDeps = this.#options.userActors?.(name)
    const options: PlasmaActorOptions = {
      node: name,
      initialMembers: this.names,
      groups: role === 'store' ? [] : this.groups,
      workers: this.workers,
      userThreads: this.#options.userThreads ?? (this.#options.userActors ? 1 : 0),
      incarnation,
      publicKey: keyOf(name, incarnation),
      rejoin: false,
      limits: { ...GROUP_LIMITS, ...this.#options.limits },
      flare: this.#options.flare,
      durable: { ...DURABLE_LIMITS, ...this.#options.durable },
      ...(this.#options.audit && { audit: this.#options.audit }),
      hasDeployer: userDeps?.deploy !== undefined,
      ...overrides,
    }
    const authMarker = new AuthMarker()
    this.authMarkers.set(name, authMarker)
    const deps: DurableNodeDeps = {
      authMarker,
      disk: () => store.stats(),
      roster: () => this.roster(name),
      confirmedRoster: () => this.roster(name),
      versions: () => ({ release: 'test', ...VERSIONS, disk: VERSIONS.max }),
      raiseDiskVersion: () => {},
      saveRoster: (roster) => this.#rosters.set(name, roster),
      ...userDeps,
    }
    const definitions = defineActors(options, deps, DURABLE_STACK)
    const actors = definitions.map(this.#options.wrapActor ?? ((definition) => definition))
    const program = { actors, ports: PORTS }
    const node = this.world.add(
      name,
      this.workers,
      this.#withHooks(name, store),
      // Tests inspect applied state in the store, and their writes take no virtual time.
      { ...program, local: this.#options.local ?? 'encode', limits: { lazyMs: 0 } },
      {
        ...(this.#options.log === undefined ? {} : { log: this.#options.log }),
        userThreads: options.userThreads,
        skewMs: () => this.skews.get(name) ?? 0,
        onMark: (mark) => {
          this.marks.set(mark, (this.marks.get(mark) ?? 0) + 1)
          this.onMark?.(mark, name)
        },
      },
    )
    this.#nodes.set(name, node)
  }

  /** The roster that the node has cached. */
  roster(name: NodeName): Roster {
    return this.#rosters.get(name) ?? this.#initialRoster
  }

  setRoster(name: NodeName, roster: Roster): void {
    this.#rosters.set(name, roster)
  }

  /** Requests a change of the roster from the node `via`. Retries while there is no leader. */
  async change(via: NodeName, change: Change) {
    for (let attempt = 0; ; attempt++) {
      const to = membershipActor.ref(via, SYSTEM)
      const result = await this.ask(via, to, { kind: 'change', change }, 15_000)
      const hasNoLeader =
        !result.ok && result.reason === 'rejected' && result.error.code === 'no-leader'
      if (!hasNoLeader || attempt === 100) return result
      await this.world.advance(100)
    }
  }

  store(name: NodeName): MemoryStore {
    return this.#stores.get(name) as MemoryStore
  }

  /** Admits a node with an empty disk, to the reserved place `id` if given, and starts it. */
  async join(name: NodeName, role: Role, id?: string): Promise<void> {
    const incarnation = `${name}-joined-${++this.#joins}`
    const key = keyOf(name, incarnation)
    const via = this.started.find((node) => !this.node(node).ended) as NodeName
    const change = { type: 'join', id, name, key, incarnation, role, peerUrls: [] } as const
    const result = await this.change(via, change)
    assert.ok(result.ok, inspect(result))
    this.#stores.set(name, new MemoryStore())
    this.#rosters.set(name, result.value.roster)
    this.#incarnations.set(name, incarnation)
    this.start(name)
  }

  /** Sends a request from the node `name`, and advances time until it completes. */
  ask<P extends Protocol, K extends RequestKind<P>>(
    name: NodeName,
    to: ActorRef<P>,
    message: MessageOf<NoInfer<P>, K>,
    timeoutMs = 5000,
  ): Promise<ResultOf<P, K>> {
    const external = this.node(name).external(shardOfKey(to.key, this.workers))
    return this.resolve(askAsync<P, K>(external, to, message, timeoutMs))
  }

  #withHooks(name: NodeName, store: MemoryStore): Store {
    const write = (ops: readonly StoreOp[], logOps: readonly LogOp[], run: () => void): void => {
      if (this.onCommit?.(name, ops, logOps) === false) return
      const waiting = this.#stalled.get(name)
      if (waiting) waiting.push(run)
      else run()
    }
    return {
      commit: (ops, done) => write(ops, [], () => store.commit(ops, done)),
      writeLog: (ops, done) => write([], ops, () => store.writeLog(ops, done)),
      readLog: (group, from, maxBytes) => store.readLog(group, from, maxBytes),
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

  /** Stops the node abruptly. Its store is kept. */
  crash(name: NodeName): void {
    this.node(name).crash()
  }

  /** Crashes the node and replaces its store with an empty one. */
  wipe(name: NodeName): void {
    this.crash(name)
    this.#stores.set(name, new MemoryStore())
  }

  /**
   * Copies a node's store, like a volume snapshot. The returned function crashes the node and
   * restores the copy.
   */
  async backUp(name: NodeName): Promise<() => void> {
    const store = this.store(name)
    const all = { from: Uint8Array.of(0), to: Uint8Array.of(0xff, 0xff) }
    const limit = { rows: 1e6, bytes: 1e9 }
    const page = await promisify(store.scan.bind(store))(all, limit)
    const copy = new MemoryStore()
    for (const [group, log] of store.logs) copy.logs.set(group, log)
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
    if (node === undefined) throw new Error(`unknown node ${name}`)
    return node
  }

  router(name: NodeName, group: GroupId = CHAINFIRE): Chainfire {
    const shard = shardOfKey(group, this.workers)
    const options = { node: name, group, shard, timeoutMs: 8000 }
    return createChainfireRouter(this.node(name).external(shard), options)
  }

  /** Returns the Raft and KV state machines of the Chainfire member on a node. */
  group(name: NodeName): { readonly raft: RaftMachine; readonly kv: KvMachine } {
    const shard = this.node(name).shard(shardOfKey(CHAINFIRE, this.workers))
    const { raft, kv } = shard.inspectActor(groupActor, CHAINFIRE) as GroupInspection
    assert.ok(raft && kv, `the member on ${name} has not recovered yet`)
    return { raft, kv }
  }

  /** Advances virtual time until `call` resolves. */
  async resolve<T>(call: Promise<T>, timeoutMs = 20_000): Promise<T> {
    let resolved: { readonly value: T } | undefined
    call.then((value) => {
      resolved = { value }
    })
    for (let waited = 0; waited <= timeoutMs; waited += 20) {
      await this.world.settled()
      if (resolved !== undefined) return resolved.value
      await this.world.advance(20)
    }
    throw new Error(`the call did not complete within ${timeoutMs} ms`)
  }

  status(name: NodeName, group: GroupId = CHAINFIRE): Promise<GroupStatus> {
    return this.resolve(this.router(name, group).status())
  }

  /** Advances time until all running nodes agree on a leader, and returns it. */
  async leader(timeoutMs = 20_000, group: GroupId = CHAINFIRE): Promise<NodeName> {
    for (let waited = 0; waited <= timeoutMs; waited += 100) {
      const running = this.names.filter((name) => !this.node(name).ended)
      const statuses = await Promise.all(running.map((name) => this.status(name, group)))
      const leaders = new Set(statuses.map((status) => status.leader))
      const [leader] = leaders
      const agreed = leaders.size === 1 && leader !== undefined
      const self = statuses[running.indexOf(leader as NodeName)]
      if (agreed && self?.role === 'leader') return leader as NodeName
      await this.world.advance(100)
    }
    throw new Error(`no leader within ${timeoutMs} ms`)
  }
}

/** Virtual time per iteration of the event loop. */
const STEP_MS = 10

/**
 * Advances a cluster's virtual time in the background, so that tests can wait for real I/O. `stop`
 * resolves once time has stopped.
 */
export function autoAdvanceTime(cluster: InlineCluster): { stop(): Promise<void> } {
  let running = true
  const loop = (async () => {
    while (running) {
      await cluster.world.advance(STEP_MS)
      // Yield, so that real I/O can make progress.
      await new Promise((resolve) => setTimeout(resolve, 1))
    }
  })()
  return {
    stop() {
      running = false
      return loop
    },
  }
}

export interface RunningInline {
  readonly cluster: InlineCluster
  readonly chainfire: Chainfire
  close(): Promise<void>
}

/** Starts a single node whose time advances automatically. Resolves once it is the leader. */
export async function runInline(workers = 1): Promise<RunningInline> {
  const cluster = new InlineCluster({ nodes: 1, workers })
  const leader = await cluster.leader()
  const time = autoAdvanceTime(cluster)
  return {
    cluster,
    chainfire: cluster.router(leader),
    async close() {
      await time.stop()
      cluster.crash(leader)
    },
  }
}
