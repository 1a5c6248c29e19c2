/** Sets up one thread of a node, main or worker: its actors, store, telemetry and client server. */

import { groupRange } from '../actors/chainfire/state-keys.ts'
import { actorKeyOf } from '../actors/flaredb/peer-bootstrap.ts'
import type { CodeStatus, NodeActorDeps } from '../actors/options.ts'
import { defineActors, PORTS } from '../actors/tree.ts'
import { NodeActivity } from '../api/backup/activity.ts'
import { AuthMarker } from '../api/chainfire/auth/marker.ts'
import type { GroupId } from '../base/ids.ts'
import { MetricsRegistry } from '../base/metrics-registry.ts'
import type { LogLevel } from '../base/ports.ts'
import { FRAMES, PLAIN_FRAMES } from '../net/frame.ts'
import { MemoryBudget, threadMemoryBytes } from '../rpc/memory-budget.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import { isListenerThread, type ShardLayout, shardOfKey } from '../runtime/placement.ts'
import type { CloseServers, ReadyShard, ShardDeps } from '../runtime/threads/deps.ts'
import { openShardStore } from '../storage/level/open.ts'
import type { Store, StoreStats } from '../storage/store.ts'
import { accessStats } from './access-control.ts'
import { DEPLOYED } from './actors/messages.ts'
import { countingBatches } from './backup/wiring.ts'
import { CERTIFICATES } from './certificates.ts'
import { type NodeClientServer, startClientServer } from './client-server.ts'
import type { LinkAccess } from './cluster/link-channel.ts'
import type { RosterAccess } from './cluster/roster-channel.ts'
import { SIZING } from './config/sizing.ts'
import { serveDiskFaults } from './debug/faults.ts'
import { FaultyStore } from './debug/faulty-store.ts'
import { applyLiveSettings, CHAINFIRE, type LiveSettings, type NodeSpec } from './spec.ts'
import { openLogger, setLogLevel } from './telemetry/logger.ts'
import { serveTelemetry } from './telemetry/shard-report.ts'

/** The shard request that delivers the `LiveSettings` of a reloaded config. */
export const SETTINGS = 'settings'

/** Reported until the store is open. Nothing writes before then. */
const NO_DISK: StoreStats = { diskBytes: 0, levelZeroFiles: 0, freeBytes: 0 }

export interface NodeThread extends ShardDeps, RosterAccess {
  readonly meter: MetricsRegistry
  readonly activity: NodeActivity
  readonly memory: MemoryBudget
  disk(): StoreStats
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
  { peerLinks }: LinkAccess,
  /** Only on the main thread. */
  deployer?: Pick<NodeActorDeps, 'deploy' | 'confirmSave' | 'authorizeJob'>,
  { log, meter } = openTelemetry(spec.logLevel, spec.tree.node, shard),
): NodeThread {
  const { tree } = spec
  let store: Store | undefined
  let faulty: FaultyStore | undefined
  const disk = (): StoreStats => store?.stats() ?? NO_DISK
  const activity = new NodeActivity(spec.activity, shard)
  const memory = new MemoryBudget({ limitBytes: memoryBytesOf(tree, shard), meter, log })
  const actors = defineActors(tree, {
    disk,
    authMarker: new AuthMarker(spec.authMarker),
    ...rosterAccess,
    ...deployer,
    peerLinks,
    isStopping: () => Atomics.load(spec.stopping, 0) === 1,
    codeStatus: () => spec.deployed.status,
  })
  return {
    program: { actors, ports: PORTS },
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
      const level = { directory, sync, minFreeBytes: tree.limits.minFreeBytes }
      const requiredFreeBytes = () => tree.limits.minFreeBytes
      const opened = await openShardStore({
        ...level,
        requiredFreeBytes,
        shard,
        shardOf,
        valueRange,
        log,
      })
      if (spec.faults) faulty = new FaultyStore(opened.store)
      store = countingBatches(faulty ?? opened.store, activity)
      return { store, close: opened.close }
    },
    onReady: async (ready) => {
      if (faulty !== undefined) serveDiskFaults(ready, faulty)
      // Workers serve the clients. The main thread does so only if there are no workers.
      const servesClients = shard > 0 || tree.workers === 0
      const server = servesClients
        ? await startClientServer(spec, shard, ready, { ...rosterAccess, activity, memory })
        : undefined
      return manageServer(spec, ready, meter, server)
    },
  }
}

/** The port for end users takes half of the node's budget. */
export function memoryBytesOf(layout: ShardLayout, shard: number): number {
  const isListener = isListenerThread({ ...layout, shard })
  const bytes = threadMemoryBytes(isListener ? 0 : layout.workers, shard)
  return SIZING.scale(layout.hasListenerThread ? bytes / 2 : bytes)
}

/** Keeps a thread and its server, if any, up to date, and reports on them. */
export function manageServer(
  spec: NodeSpec,
  ready: ReadyShard,
  meter: MetricsRegistry,
  server: NodeClientServer | undefined,
): CloseServers {
  ready.serve(DEPLOYED, async (status) => {
    spec.deployed.status = status as CodeStatus
    const catalog = server?.access.catalog
    if (catalog !== undefined) catalog.isLoaded = await catalog.refresh()
  })
  ready.serve(SETTINGS, (settings) => {
    applyLiveSettings(spec, settings as LiveSettings)
    setLogLevel(spec.logLevel)
  })
  ready.serve(CERTIFICATES, (identity) => {
    if (spec.tls !== undefined) spec.tls.identity = identity as TlsIdentity
    server?.renew(identity as TlsIdentity)
  })
  const describeServer = () =>
    server && { connections: server.connections(), guard: accessStats(server.access) }
  const stopMonitor = serveTelemetry(ready, meter, describeServer)
  return async () => {
    stopMonitor()
    await server?.close()
  }
}
