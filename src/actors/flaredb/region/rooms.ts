/** The rooms of a region's peer at work, and which of them knows which. */

import { must } from '../../../base/assert.ts'
import { RaftMachine } from '../../../core/raft/machine.ts'
import { RAFT_DEFAULTS, type RaftConfig } from '../../../core/raft/types.ts'
import type { StructureChange } from '../../../core/region/applied.ts'
import type { RegionId } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import type { StoreOp } from '../../../storage/store.ts'
import type { TreeOptions, TreePorts } from '../../options.ts'
import { RaftDisk } from '../../raft-host/raft-disk.ts'
import type { RegionOptions } from '../options.ts'
import { Admission } from './admission.ts'
import { Applier } from './applier.ts'
import { Burial } from './burial.ts'
import { Children } from './children.ts'
import { Collector } from './collector.ts'
import { Commands } from './commands.ts'
import { Digests } from './digests.ts'
import { EffectRunner } from './effects.ts'
import { carriedStateOps } from './eventual/birth.ts'
import { Eventual } from './eventual/room.ts'
import { Feed } from './feed.ts'
import { Fence } from './fence.ts'
import { Heat } from './heat.ts'
import { Leadership } from './leadership.ts'
import { Members } from './members.ts'
import { Merges } from './merges.ts'
import { ModeChange } from './mode-change.ts'
import { Neighbours } from './neighbours.ts'
import { Orders } from './orders.ts'
import { Reads } from './reads.ts'
import type { Recovered } from './recovery.ts'
import { Replica } from './replica.ts'
import { Reports } from './reports.ts'
import { Resolver } from './resolver.ts'
import { absorbedMark } from './sealed-source.ts'
import { Snapshots } from './snapshots.ts'
import { Splits } from './splits.ts'

export interface RoomsParts {
  readonly id: RegionId
  readonly keys: GroupKeys
  readonly options: TreeOptions
  readonly ports: TreePorts
  readonly recovered: Recovered
}

export class Rooms {
  readonly replica: Replica
  readonly leadership: Leadership
  readonly commands: Commands
  readonly reads: Reads
  readonly feed: Feed
  readonly members: Members
  readonly splits: Splits
  readonly merges: Merges
  readonly burial: Burial
  readonly applier: Applier
  readonly orders: Orders
  readonly digests: Digests
  readonly children: Children
  readonly admission: Admission
  readonly snapshots: Snapshots
  readonly neighbours: Neighbours
  readonly reports: Reports
  readonly collector: Collector
  readonly resolver: Resolver
  readonly fence: Fence
  readonly effects: EffectRunner
  readonly modeChange: ModeChange
  /** Of a region in that mode. */
  eventual: Eventual | undefined

  constructor(parts: RoomsParts, context: Context) {
    const { recovered, keys, options } = parts
    const { region } = must(options.flare, 'a node with regions has FlareDB')
    const config = raftConfig(recovered, options, region, context)
    const raft = new RaftMachine(config, recovered.restored)
    const disk = new RaftDisk(raft, keys, recovered.logRows)
    this.replica = new Replica({ ...parts, ...recovered, raft, disk })
    this.leadership = new Leadership(this.replica)
    const heat = new Heat(region.splitOps)
    this.admission = new Admission(parts.ports, options.limits)
    this.commands = new Commands(this.replica, this.leadership, this.admission, heat)
    this.reads = new Reads(this.replica, this.leadership, this.commands, heat)
    this.feed = new Feed(this.replica, this.leadership, this.reads)
    this.collector = new Collector(this.replica, this.leadership, this.commands)
    this.resolver = new Resolver(this.replica, this.leadership, this.commands)
    this.members = new Members(this.replica)
    this.splits = new Splits(this.replica, this.leadership, heat)
    this.merges = new Merges(this.replica, this.leadership, this.commands)
    this.burial = new Burial(this.replica)
    this.modeChange = new ModeChange(this.replica, this.leadership, () => this.eventual)
    this.orders = new Orders(this.replica, this.leadership, this)
    this.digests = new Digests(this.replica, this.leadership, this.commands, () => this.eventual)
    this.children = new Children(this.replica)
    this.neighbours = new Neighbours(this.replica)
    this.reports = new Reports(this.replica, this.commands, this.reads, context.nowMs)
    this.fence = new Fence(this.replica)
    this.snapshots = new Snapshots(this.replica, this.admission, {
      interrupted: (at) => {
        this.eventual?.interrupted(at)
        this.reads.end(at)
        this.digests.forget(at)
      },
      narrows: (to, then, at) => this.eventual?.narrow(to, then, at) ?? false,
      replaced: (at) => this.#replaced(at),
    })
    this.applier = this.#applier()
    this.effects = new EffectRunner(this.replica, {
      applier: this.applier,
      reads: this.reads,
      applied: (at) => this.applied(at),
      leaderChanged: (at) => this.#leaderChanged(at),
      snapshot: (effect, at) => this.snapshots.perform(effect, at),
    })
  }

  /** Its data lies where the mode says: at its start, after a snapshot, after an entry that changed it. */
  followMode(context: Context): void {
    const { replica } = this
    if (!replica.eventual) {
      this.eventual?.end(context)
      this.eventual = undefined
      replica.held = undefined
      return
    }
    this.eventual ??= Eventual.of(replica, this.admission, this, context)
    this.eventual.register(context)
  }

  /** Somebody waits here for what only time or consensus brings. */
  get waiting(): boolean {
    const asked = this.commands.waiting + this.reads.waiting > 0
    const busy = this.collector.busy || this.resolver.busy
    const joined = this.merges.sealing.waiting || this.burial.due
    const turning = this.modeChange.waiting
    return (
      asked ||
      this.leadership.waiting ||
      this.children.waiting ||
      busy ||
      joined ||
      this.splits.due ||
      turning
    )
  }

  #applier(): Applier {
    return new Applier(this.replica, {
      outcome: (entry, outcome, context) => {
        this.splits.applied(entry.index)
        this.merges.applied(entry.index)
        this.modeChange.carrier.applied(entry.index, context)
        this.commands.applied(entry, outcome, context)
      },
      structure: (change, context) => this.#structure(change, context),
      digest: (index, at) => this.digests.applied(index, at),
    })
  }

  #structure(change: StructureChange, context: Context): readonly StoreOp[] {
    this.reports.soon()
    switch (change.type) {
      case 'split': {
        const ops = this.children.born(change.children, context)
        context.mark('region.split')
        this.feed.cut(context)
        return [...ops, ...(this.eventual?.split(change.children, context) ?? [])]
      }
      case 'peers':
        this.members.changed(context)
        this.neighbours.register(context)
        this.eventual?.register(context)
        return []
      case 'merged':
        this.#leadsAnew(context)
        this.replica.cuttable = true
        this.burial.expect()
        this.eventual?.joined(change.source.id, context)
        this.modeChange.wiper.expect(context)
        context.mark('region.merged')
        return [absorbedMark(change.source, this.replica.options)]
      case 'sealed':
      case 'unsealed':
        this.#leadsAnew(context)
        context.mark(`region.${change.type}`)
        return []
      case 'merge-refused':
        return []
      case 'mode':
        return this.#turned(change, context)
    }
  }

  /** What the first life in the new mode begins with. */
  #turned(
    { step, before }: Extract<StructureChange, { readonly type: 'mode' }>,
    context: Context,
  ): readonly StoreOp[] {
    context.mark(`region.mode-${step}`)
    if (step === 'seal') this.splits.end()
    if (step === 'carry') this.modeChange.wiper.stop()
    if (step !== 'switch') return []
    this.#leadsAnew(context)
    this.modeChange.carrier.end()
    return this.replica.eventual ? carriedStateOps(this.replica, before.carriedAt, context) : []
  }

  /** Also of what a pause in applying had held back. */
  applied(context: Context): void {
    if (this.replica.eventual !== (this.eventual !== undefined)) {
      this.followMode(context)
      this.modeChange.wiper.expect(context)
    }
    this.members.announced()
    this.children.advance(context)
    this.merges.sealing.advance(context)
    this.burial.advance(context)
    this.leadership.advance(context)
    this.reads.applied(context)
    this.feed.applied(context)
    this.commands.run(context)
    this.digests.advance(context)
    this.modeChange.advance(context)
    this.reports.advance(context)
  }

  /** A snapshot made this region what it became elsewhere. */
  #replaced(context: Context): void {
    this.replica.lateChildren = []
    this.members.changed(context)
    this.neighbours.register(context)
    this.followMode(context)
    this.modeChange.wiper.expect(context)
    this.burial.expect()
    this.burial.advance(context)
    this.reports.soon()
    this.reports.advance(context)
  }

  /** Whoever leads, what was evaluated before does not hold any more. */
  #leadsAnew(context: Context): void {
    const over = this.leadership.end()
    this.commands.end(over, context)
    this.feed.end(context)
    this.reads.end(context)
    this.splits.end()
    this.collector.end()
    this.resolver.end()
  }

  #leaderChanged(context: Context): void {
    this.neighbours.settle(context)
    this.#leadsAnew(context)
    this.merges.end()
    this.modeChange.end()
    this.snapshots.leaderChanged(context)
    this.reports.soon()
  }
}

function raftConfig(
  { self }: Recovered,
  { limits }: TreeOptions,
  { keepEntries, tailBytes, quiesceTicks }: RegionOptions,
  context: Context,
): RaftConfig {
  return {
    ...RAFT_DEFAULTS,
    self,
    // Peers must never draw alike, even where their hosts do.
    seed: (context.random(2 ** 31) + self * 0x9e3779b1) % 2 ** 31,
    electionTicks: limits.electionTicks,
    catchUpEntries: keepEntries,
    tailBytes,
    quiesceTicks: Math.min(limits.quiesceTicks, quiesceTicks),
    maxUncommittedBytes: limits.maxUncommittedBytes,
  }
}
