/** Sets up one thread of a node, main or worker: its actors, store, telemetry and client server. */

import { groupRange } from '../actors/chainfire/state-keys.ts'
import type { DurableActor } from '../actors/durable/definition.ts'
import { actorKeyOf } from '../actors/flaredb/peer-bootstrap.ts'
import type { NodeActorDeps } from '../actors/options.ts'
import { defineActors, PORTS } from '../actors/tree.ts'
import { NodeActivity } from '../api/backup/activity.ts'
import { AuthMarker } from '../api/chainfire/auth/marker.ts'
import type { GroupId } from '../base/ids.ts'
import { MetricsRegistry } from '../base/metrics-registry.ts'
import type { LogLevel } from '../base/ports.ts'
import { FRAMES, PLAIN_FRAMES } from '../net/frame.ts'
import { MemoryBudget, threadMemoryBytes } from '../rpc/memory-budget.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import { shardOfKey } from '../runtime/placement.ts'
import type { ActivitySlot } from '../runtime/threads/activity-slot.ts'
import type { ReadyShard, ShardDeps } from '../runtime/threads/deps.ts'
import { openShardStore } from '../storage/level/open.ts'
import type { Store, StoreStats } from '../storage/store.ts'
import { attemptStarter } from './actors/effects.ts'
import { type Incident, logStrayErrors, stackOf, UserCodeGuard } from './actors/guard.ts'
import { INCIDENTS } from './actors/incidents.ts'
import { countingBatches } from './backup/wiring.ts'
import { CERTIFICATES } from './certificates.ts'
import { startClientServer } from './client-server.ts'
import type { RosterAccess } from './cluster/roster-channel.ts'
import { FaultyStore } from './debug/faulty-store.ts'
import { CHAINFIRE, type NodeSpec } from './spec.ts'
import { monitorEventLoopLag } from './telemetry/event-loop-lag.ts'
import { openLogger } from './telemetry/logger.ts'
import { REPORT, shardReport } from './telemetry/report.ts'

/** The shard request that drains the thread's meter. */
export const DRAIN_METRICS = 'readings'
/** The shard request that injects a `DiskFault`. */
export const DISK_FAULT = 'disk-fault'

export type DiskFault = { readonly stallMs: number } | { readonly full: boolean }

/** Reported until the store is open. Nothing writes before then. */
const NO_DISK: StoreStats = { diskBytes: 0, levelZeroFiles: 0, freeBytes: 0 }

export interface NodeThread extends ShardDeps, RosterAccess {
  readonly meter: MetricsRegistry
  readonly activity: NodeActivity
  readonly memory: MemoryBudget
  disk(): StoreStats
}

export interface UserCode {
  readonly actors: readonly DurableActor[]
  /** Only on a worker thread. */
  readonly slot?: ActivitySlot
  /** Only on the main thread. */
  readonly deploy?: NodeActorDeps['deploy']
}

/** Call once per thread. */
export function openTelemetry(
  level: LogLevel,
  node: string,
  shard: number,
): Pick<NodeThread, 'log' | 'meter'> {
  const meter = new MetricsRegistry()
  return { meter, log: openLogger({ level, node, meter, ...(shard > 0 ? { shard } : {}) }) }
}

export function setUpThread(
  spec: NodeSpec,
  shard: number,
  rosterAccess: RosterAccess,
  user: UserCode,
  { log, meter } = openTelemetry(spec.logLevel, spec.tree.node, shard),
): NodeThread {
  const { tree } = spec
  let store: Store | undefined
  let external: ReadyShard['external'] | undefined
  let faulty: FaultyStore | undefined
  const disk = (): StoreStats => store?.stats() ?? NO_DISK
  const activity = new NodeActivity(spec.activity, shard)
  const memory = new MemoryBudget({
    limitBytes: threadMemoryBytes(tree.workers, shard),
    meter,
    log,
  })
  const guard = new UserCodeGuard(spec.incidents.current, user.slot)
  const actors = defineActors(tree, {
    disk,
    authMarker: new AuthMarker(spec.authMarker),
    ...rosterAccess,
    durableActors: user.actors,
    ...(user.deploy && { deploy: user.deploy }),
    codeStatus: () => ({
      running: Atomics.load(spec.deployed.status, 0),
      hasFailed: Atomics.load(spec.deployed.status, 1) > 0,
    }),
    runUserCode: guard.run,
    stackOf,
    startAttempt: attemptStarter({
      external: () => external,
      runUserCode: guard.run,
      environment: process.env,
    }),
  })
  if (spec.actorFiles.length > 0 || shard > tree.workers) logStrayErrors(log, meter)
  return {
    program: { actors, ports: PORTS },
    controlHandlers: { [INCIDENTS]: (data) => guard.update(data as Incident[]) },
    frames: spec.compressLinks ? FRAMES : PLAIN_FRAMES,
    log,
    meter,
    activity,
    memory,
    disk,
    ...rosterAccess,
    openStore: async () => {
      const { storeDirectory: directory, sync } = spec
      const shardOf = (group: GroupId) => shardOfKey(actorKeyOf(group), tree.workers)
      const valueRange = shardOf(CHAINFIRE) === shard ? groupRange(CHAINFIRE) : undefined
      const opened = await openShardStore({ directory, sync, shard, shardOf, valueRange, log })
      if (spec.faults) faulty = new FaultyStore(opened.store)
      store = countingBatches(faulty ?? opened.store, activity)
      return { store, close: opened.close }
    },
    onReady: async (ready) => {
      external = ready.external
      if (faulty !== undefined) serveDiskFaults(ready, faulty)
      // Workers serve the clients. The main thread does so only if there are no workers.
      const servesClients = shard === 0 ? tree.workers === 0 : shard <= tree.workers
      const server = servesClients
        ? await startClientServer(
            spec,
            shard,
            ready,
            { ...rosterAccess, activity, memory },
            user.actors,
          )
        : undefined
      ready.serve(REPORT, () => shardReport(ready, server))
      ready.serve(DRAIN_METRICS, () => meter.drain())
      ready.serve(CERTIFICATES, (identity) => {
        if (spec.tls !== undefined) spec.tls.identity = identity as TlsIdentity
        server?.renew(identity as TlsIdentity)
      })
      const stopMonitor = monitorEventLoopLag(meter, shard)
      return async () => {
        stopMonitor()
        await server?.close()
      }
    },
  }
}

function serveDiskFaults(ready: ReadyShard, store: FaultyStore): void {
  ready.serve(DISK_FAULT, (data) => {
    Object.assign(store, data as DiskFault)
  })
}
