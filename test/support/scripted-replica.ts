/** A region's replica on a scripted context, for tests of one of its components. */

import assert from 'node:assert/strict'
import { FLARE_OPTIONS, type RegionOptions } from '../../src/actors/flaredb/options.ts'
import { regionGroup } from '../../src/actors/flaredb/peer-bootstrap.ts'
import { type RegionProtocol, regionActor } from '../../src/actors/flaredb/region/protocol.ts'
import { Replica } from '../../src/actors/flaredb/region/replica.ts'
import { createScanSlots } from '../../src/actors/flaredb/region/scan-slots.ts'
import { GROUP_LIMITS } from '../../src/actors/options.ts'
import { nodeName, peerId } from '../../src/base/ids.ts'
import { VersionCacheBudget } from '../../src/core/flaredb/region/evaluate/version-cache.ts'
import { Pacer } from '../../src/core/flaredb/region/pacer.ts'
import { ScanCacheBudget } from '../../src/core/flaredb/region/read/scan-cache-budget.ts'
import type { RegionReplica } from '../../src/core/flaredb/region/replica.ts'
import { RaftLogReader } from '../../src/storage/raft-log.ts'
import { MemoryStore } from './memory-store.ts'
import { ScriptedContext } from './scripted-context.ts'
import { UNUSED_SNAPSHOTS } from './unused.ts'

interface Options {
  readonly node?: string
  readonly region?: Partial<RegionOptions>
}

/** It leads a group of one. Its entries bypass Raft: the test applies them to `state`. */
export class ScriptedReplica extends Replica {
  declare readonly context: ScriptedContext<RegionProtocol>
  isInstalling = false

  constructor(state: RegionReplica, { node: name = 'n1', region }: Options = {}) {
    const { descriptor, appliedIndex: index, appliedTerm: term } = state
    const [node, self] = [nodeName(name), peerId(1)]
    const context = new ScriptedContext(regionActor.ref(node, String(descriptor.id)))
    const configuration = { voters: [self], outgoing: [], learners: [], autoLeave: false }
    super({
      context,
      self,
      state,
      options: {
        node,
        initialMembers: [node],
        groups: [],
        workers: 0,
        userThreads: 0,
        incarnation: `${node}-first`,
        publicKey: '',
        rejoin: false,
        limits: GROUP_LIMITS,
        flare: { ...FLARE_OPTIONS, region: { ...FLARE_OPTIONS.region, ...region } },
      },
      recovered: {
        hardState: { term, vote: undefined, commit: index },
        base: { index, term, configuration },
        log: new RaftLogReader(context, regionGroup(descriptor.id), index),
      },
      machine: {
        apply: (entries) => entries.length,
        onApplied() {},
        onLeaderChange() {},
        onFlush() {},
        onTick() {},
        needsTicks: false,
      },
      snapshots: UNUSED_SNAPSHOTS,
      leases: undefined,
      diskStats: () => new MemoryStore().stats(),
      cacheBudgets: {
        versions: new VersionCacheBudget(0),
        scans: new ScanCacheBudget(1024 * 1024),
      },
      scanSlots: createScanSlots(),
      hasClusterVersion: () => true,
      pacer: new Pacer(),
    })
    this.raft.step({ type: 'campaign' })
    this.raftPeer.process()
    while (context.syncs.length > 0) context.syncs.shift()?.()
    assert.ok(this.isLeader)
    // The test sees only what its component does.
    for (const list of [context.sent, context.written, context.timers, context.tasks])
      list.length = 0
  }

  /** A leader serves only once it has applied an entry of its own term. */
  override get term(): number {
    return this.state.appliedTerm
  }

  override get intact(): boolean {
    return !this.isInstalling
  }
}
