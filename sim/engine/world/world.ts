/**
 * All of a simulated cluster: nodes over one kernel and one fabric, and what is known about it from
 * outside – who leads, who is up, what is wrong.
 */

import { groupActor } from '../../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../../src/actors/chainfire/system/group.ts'
import type { ClockInspection } from '../../../src/actors/flaredb/clock/actor.ts'
import { clockActor } from '../../../src/actors/flaredb/clock/protocol.ts'
import type { FlareOptions } from '../../../src/actors/flaredb/options.ts'
import type { RegionInspection } from '../../../src/actors/flaredb/region/status.ts'
import { GROUP_LIMITS, type GroupLimits } from '../../../src/actors/options.ts'
import { defineActors, PORTS } from '../../../src/actors/tree.ts'
import { must } from '../../../src/base/assert.ts'
import { type GroupId, groupId, type NodeName, nodeName } from '../../../src/base/ids.ts'
import { type Log, NOOP_LOG } from '../../../src/base/ports/log.ts'
import type { Shard, ShardProgram } from '../../../src/runtime/shard.ts'
import type { Store } from '../../../src/storage/store.ts'
import { DiskWitness } from '../checkers/kv-observer.ts'
import type { Finding } from '../checkers/violation.ts'
import { FlareCheck } from '../../flaredb/checkers/invariants.ts'
import { regionOn } from '../../flaredb/checkers/running-regions.ts'
import { GroupsCheck, type Member, memberOn } from '../checkers/raft-groups.ts'
import { KnownDisks } from '../checkers/known-disks.ts'
import { LeadershipCheck } from '../checkers/leadership.ts'
import { nodeNames, type Schedule } from '../faults/schedule.ts'
import { auditOptions } from '../../iam/audit-options.ts'
import { NodeClock } from './clock.ts'
import { SimDisk } from './disk.ts'
import { Fabric } from './network.ts'
import { flareOptions } from '../../flaredb/options.ts'
import { Kernel } from './scheduler.ts'
import { SimNode } from './node.ts'
import { Randomness } from './random.ts'
import { Stirring } from './microtasks.ts'

export const GROUP = groupId('chainfire')

/** Limits narrowed so that short runs meet what takes real clusters days. */
const NARROW: Partial<GroupLimits> = {
  keepRevisions: 200,
  requestTimeoutMs: 3000,
  snapshotChunkBytes: 2048,
  valueCacheBytes: 4096,
  scrubVersions: 20,
  watchResponseBytes: 400,
  watchProgressMs: 5000,
}

export interface Watching {
  /** A node's process, or one shard of it, is gone. */
  lost(node: string, shard: number | undefined): void
  /** A node met something that is worth counting. */
  mark(name: string, node: string): void
}

export class World {
  readonly kernel: Kernel
  readonly randomness: Randomness
  readonly fabric: Fabric
  readonly stirring = new Stirring()
  /** The one that takes changes of members and clients of Chainfire; beneath FlareDB it is its own. */
  readonly group: GroupId
  readonly witness: DiskWitness
  /** Of group `system`, where IAM keeps its records in it beside Chainfire's own. */
  readonly system: DiskWitness | undefined
  readonly groups: GroupsCheck
  readonly knownDisks: KnownDisks
  /** Undefined: a run of Chainfire alone. */
  readonly flare: FlareCheck | undefined
  /** What broke by itself, beside what checkers find. */
  readonly findings: Finding[] = []
  readonly #nodes = new Map<string, SimNode>()
  readonly #leadership = new LeadershipCheck(this)
  readonly #schedule: Schedule
  readonly #watching: Watching
  readonly #log: Log
  readonly #options: FlareOptions | undefined

  /** `options`: FlareDB beside Chainfire's group, where the schedule does not ask for it by itself. */
  constructor(
    schedule: Schedule,
    watching: Watching,
    log: Log = NOOP_LOG,
    options: FlareOptions | undefined = undefined,
  ) {
    this.#schedule = schedule
    this.#watching = watching
    this.#log = log
    this.group = schedule.cluster.flare === undefined ? GROUP : SYSTEM
    this.witness = new DiskWitness(this.group)
    this.system = schedule.cluster.iam ? new DiskWitness(SYSTEM) : undefined
    this.knownDisks = new KnownDisks(this.group)
    this.groups = new GroupsCheck((node) => this.witness.lastEntryOn(node))
    const { flare } = schedule.cluster
    this.#options = flare === undefined ? options : flareOptions(flare, schedule.cluster)
    this.flare = flare && new FlareCheck((name) => this.#wallMs(name))
    this.randomness = new Randomness(schedule.seed)
    this.kernel = new Kernel(this.randomness.stream('sched', ''))
    const names = nodeNames(schedule.cluster).map(nodeName)
    this.fabric = new Fabric(this.kernel, this.randomness, names)
    for (const name of names) this.#nodes.set(name, this.#makeNode(name))
  }

  /** The latest cluster time among the node's shards. */
  #wallMs(name: string): number {
    const { shards, setup } = this.node(name)
    const clocks = shards.map((shard, i) => shard?.inspectActor(clockActor, String(i)))
    const origins = clocks.flatMap((clock) => (clock ? [(clock as ClockInspection).originMs] : []))
    const nowMs = setup.clock.monotonicMs()
    return origins.length === 0 ? setup.clock.wallMs() : nowMs + Math.max(...origins)
  }

  get nodes(): readonly SimNode[] {
    return [...this.#nodes.values()]
  }

  node(name: string): SimNode {
    return must(this.#nodes.get(name), `there is no node ${name}`)
  }

  get founders(): readonly NodeName[] {
    return nodeNames(this.#schedule.cluster).slice(0, this.#schedule.cluster.nodes).map(nodeName)
  }

  /** The machines of a node's member, if it is up and back from its disk. */
  member(node: SimNode): Member | undefined {
    for (const shard of node.shards) {
      const member = shard && memberOn(shard, this.group)
      if (member) return member
    }
    return undefined
  }

  /** Who believes to lead, in the highest term. */
  leader(): SimNode | undefined {
    let best: { readonly node: SimNode; readonly term: number } | undefined
    for (const node of this.nodes) {
      const core = this.member(node)?.raft.core
      if (core?.role !== 'leader') continue
      if (best === undefined || core.term > best.term) best = { node, term: core.term }
    }
    return best?.node
  }

  /** A node whose peer of some region serves it. */
  leadsRegion(node: SimNode): boolean {
    return this.regionsOn(node).some(({ serving }) => serving)
  }

  /** All peers at work there. */
  regionsOn({ shards }: SimNode): readonly RegionInspection[] {
    const ids = this.flare?.disks.ids() ?? []
    return shards.flatMap((shard) =>
      shard === undefined ? [] : ids.flatMap((id) => regionOn(shard, id) ?? []),
    )
  }

  /** The shard on which a node's group lives. */
  groupShard(node: SimNode): Shard | undefined {
    return node.shards.find((shard) => shard?.inspectActor(groupActor, this.group) !== undefined)
  }

  lost(node: string, shard?: number): void {
    this.#watching.lost(node, shard)
  }

  mark(name: string, node: string): void {
    this.#watching.mark(name, node)
  }

  #makeNode(name: NodeName): SimNode {
    const { kernel, randomness, fabric } = this
    const { cluster, clocks } = this.#schedule
    const disk = new SimDisk(
      kernel,
      randomness.stream('disk', name),
      name,
      cluster.disk === 'apart',
    )
    const clock = clocks[name] ?? { skewMs: 0, driftPpm: 0 }
    // Dates are as far apart as these, and eventual data and tokens can only be judged where they are close.
    const apartUs = cluster.flare?.tombstonesMs || cluster.iam ? 1 : 1_000_000_000
    const startUs = randomness.stream('clock', name).below(apartUs)
    const node = new SimNode({
      name,
      config: { members: this.founders, settings: [['access', cluster.iam ? 'iam' : 'open']] },
      workers: cluster.shards,
      kernel,
      randomness,
      fabric,
      disk,
      clock: new NodeClock(kernel, clock, startUs),
      log: this.#log,
      program: (process) => this.#program(name, process),
      events: {
        mark: (mark) => this.#watching.mark(mark, name),
        actor: (event) => {
          if (event.type !== 'failed') return
          this.found('actor', `${name}: ${event.address.kind} failed for good: ${event.reason}`)
        },
        turned: (shard) => this.#look(node, shard),
        ended: (_node, reason) => this.#ended(name, reason),
        broken: (_node, error) => this.#broken(name, error),
      },
    })
    disk.onLanded = (ops) => {
      this.witness.landed(name, ops, kernel.nowUs)
      this.knownDisks.landed(name, ops)
      this.system?.landed(name, ops, kernel.nowUs)
      this.flare?.landed(name, ops, kernel.nowUs)
    }
    return node
  }

  #look(node: SimNode, shard: Shard): void {
    const { nowUs } = this.kernel
    this.groups.look(node, shard, [this.group], nowUs)
    this.flare?.look(node, shard, nowUs)
    this.#leadership.check()
  }

  #program(
    name: NodeName,
    process: { incarnation: string; rejoin: boolean; store: Store },
  ): ShardProgram {
    const { cluster } = this.#schedule
    const { compactEntries, keepEntries } = cluster
    const limits = { ...GROUP_LIMITS, ...NARROW, compactEntries, keepEntries }
    const options = {
      node: name,
      initialMembers: this.founders,
      groups: this.#groupsOn(name),
      workers: cluster.shards,
      incarnation: process.incarnation,
      rejoin: process.rejoin,
      limits,
      flare: this.#options,
      ...(cluster.iam && { audit: auditOptions(name) }),
    }
    return {
      actors: defineActors(options, { disk: () => process.store.stats() }).filter(
        ({ kind }) => kind !== clockActor.kind || cluster.flare?.clusterTime !== false,
      ),
      ports: PORTS,
      local: cluster.messages,
    }
  }

  #groupsOn(name: NodeName): readonly GroupId[] {
    const founds = this.founders.includes(name)
    if (this.group === SYSTEM) return founds ? [SYSTEM] : []
    const system = this.#options !== undefined || this.#schedule.cluster.iam
    return system && founds ? [GROUP, SYSTEM] : [GROUP]
  }

  /** A node ended itself: right when its disk is full or was wiped, wrong otherwise. */
  #ended(name: string, reason: string): void {
    this.kernel.note(name, 'ended', reason.length, reason)
    this.#watching.lost(name, undefined)
    if (reason.includes('ENOSPC')) return
    const { wipes, files } = this.node(name)
    if (wipes > 0 && (files.cluster === undefined || reason.includes('another data directory')))
      return
    this.found('node', `${name} ended itself: ${reason}`)
  }

  #broken(name: string, error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.found('thrown', `${name}: ${text}`)
  }

  /** Records a violation. */
  found(promise: string, sentence: string): void {
    this.findings.push({ promise, sentence, atUs: this.kernel.nowUs })
  }
}
