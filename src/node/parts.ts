/** What one thread of a node is made of, whichever thread it is: its program, its store, its door. */

import { defineActors, PORTS } from '../actors/tree.ts'
import { MetricsRegistry } from '../base/meter-book.ts'
import type { LogLevel } from '../base/ports/log.ts'
import { FRAMES, PLAIN_FRAMES } from '../net/frame.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import type { ReadyShard, ShardDeps } from '../runtime/threads/parts.ts'
import { openLevelStore } from '../storage/level/level-store.ts'
import type { Store, StoreStats } from '../storage/store.ts'
import { CERTIFICATES } from './certificates.ts'
import { openDoor } from './door.ts'
import { FaultyStore } from './faulty-store.ts'
import { openLogger } from './logger.ts'
import type { NodePlan } from './plan.ts'
import { REPORT, shardReport } from './report.ts'

/** The name under which a shard gives what its meter counted since the last time. */
export const READINGS = 'readings'
/** The name under which a shard takes a `DiskFault`. */
export const DISK_FAULT = 'disk-fault'

export type DiskFault = { readonly stallMs: number } | { readonly full: boolean }

/** Before the store is open nobody writes. */
const NO_DISK: StoreStats = { diskBytes: 0, levelZeroFiles: 0, freeBytes: 0 }

export interface NodeParts extends ShardDeps {
  readonly meter: MetricsRegistry
  disk(): StoreStats
}

/** The log and the meter of a thread. Call it once per thread. */
export function openTelemetry(
  level: LogLevel,
  node: string,
  shard: number,
): Pick<NodeParts, 'log' | 'meter'> {
  const meter = new MetricsRegistry()
  return { meter, log: openLogger({ level, node, meter, ...(shard > 0 ? { shard } : {}) }) }
}

export function makeParts(
  plan: NodePlan,
  shard: number,
  { log, meter } = openTelemetry(plan.logLevel, plan.tree.node, shard),
): NodeParts {
  const { tree } = plan
  let store: Store | undefined
  let faulty: FaultyStore | undefined
  const disk = (): StoreStats => store?.stats() ?? NO_DISK
  return {
    program: { actors: defineActors(tree, { disk }), ports: PORTS },
    frames: plan.compressLinks ? FRAMES : PLAIN_FRAMES,
    log,
    meter,
    disk,
    openStore: async () => {
      const opened = await openLevelStore({ directory: plan.storeDirectory, sync: plan.sync })
      if (plan.faults) faulty = new FaultyStore(opened)
      store = faulty ?? opened
      return { store, close: () => opened.close() }
    },
    onReady: async (ready) => {
      if (faulty !== undefined) serveDiskFaults(ready, faulty)
      // Workers carry the clients; the main thread does when it is alone.
      const hasDoor = shard > 0 || tree.workers === 0
      const door = hasDoor ? await openDoor(plan, shard, ready) : undefined
      ready.serve(REPORT, () => shardReport(ready, door))
      ready.serve(READINGS, () => meter.drain())
      ready.serve(CERTIFICATES, (identity) => door?.renew(identity as TlsIdentity))
      return door && (() => door.close())
    },
  }
}

function serveDiskFaults(ready: ReadyShard, store: FaultyStore): void {
  ready.serve(DISK_FAULT, (data) => {
    Object.assign(store, data as DiskFault)
  })
}
