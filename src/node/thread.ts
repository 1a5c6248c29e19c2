/** Sets up one thread of a node, main or worker: its actors, store, telemetry and client server. */

import { groupRange } from '../actors/chainfire/state-keys.ts'
import { type DiagnosticsSource, defineDiagnostics } from '../actors/diagnostics/actor.ts'
import type { NodeActorDeps } from '../actors/options.ts'
import {
  actorKeyOfGroup,
  defineActors,
  PORTS,
  type ServiceActors,
  valueAreasOf,
} from '../actors/tree.ts'
import { NodeActivity } from '../api/backup/activity.ts'
import type { GroupId } from '../base/ids.ts'
import { MetricsRegistry } from '../base/metrics-registry.ts'
import type { LogLevel } from '../base/ports.ts'
import { FRAMES, PLAIN_FRAMES } from '../net/frame.ts'
import { MemoryBudget, threadMemoryBytes } from '../rpc/memory-budget.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import { isListenerThread, shardOfKey } from '../runtime/placement.ts'
import type { CloseServers, ReadyShard, ShardDeps } from '../runtime/threads/deps.ts'
import { openShardStore } from '../storage/level/open.ts'
import { STORE_LIMITS } from '../storage/shard-store.ts'
import type { Store, StoreStats } from '../storage/store.ts'
import { groupArea } from '../storage/values/area.ts'
import { countingBatches } from './backup/wiring.ts'
import { CERTIFICATES } from './certificates.ts'
import { type NodePort, startClientServer } from './client-server.ts'
import type { LinkAccess } from './cluster/link-channel.ts'
import type { RosterAccess } from './cluster/roster-channel.ts'
import { sizingOf } from './config/sizing.ts'
import { assignDeeply, type ConfiguredSpec } from './configured-spec.ts'
import { serveDiskFaults } from './debug/faults.ts'
import { FaultyStore } from './debug/faulty-store.ts'
import type { NodeService } from './node-service.ts'
import { loadParts, type ServiceList } from './service.ts'
import type { NodeSpec } from './spec.ts'
import { openEmbeddedLogger, openLogger, setLogLevel } from './telemetry/logger.ts'
import { serveTelemetry } from './telemetry/shard-report.ts'

/** The shard request that delivers the `ConfiguredSpec` of a reloaded config. */
export const SETTINGS = 'settings'

/** Reported until the store is open. Nothing writes before then. */
const NO_DISK: StoreStats = { levelZeroFiles: 0, writeBufferBytes: 0, freeBytes: 0 }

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
  isEmbedded = false,
): Pick<NodeThread, 'log' | 'meter'> {
  const meter = new MetricsRegistry()
  const open = isEmbedded ? openEmbeddedLogger : openLogger
  return { meter, log: open({ level, node, meter, ...(shard > 0 ? { shard } : {}) }) }
}

/** The parts of the node's services that each of its threads needs. */
export interface ThreadServices {
  readonly actors: readonly ServiceActors[]
  readonly node: readonly NodeService[]
}

export async function loadThreadServices(
  list: ServiceList,
  tree: ConfiguredSpec['tree'],
): Promise<ThreadServices> {
  const [actors, node] = await Promise.all([
    loadParts(list, 'actors', tree),
    loadParts(list, 'node'),
  ])
  return { actors, node }
}

export interface ThreadOptions {
  readonly services: ThreadServices
  readonly spec: NodeSpec
  readonly shard: number
  readonly rosterAccess: RosterAccess
  readonly linkAccess: LinkAccess
  /** What the services' actors need on the main thread only. */
  readonly mainDeps?: readonly (object | undefined)[]
  /** On the main thread only. It returns undefined until the node has started. */
  readonly diagnostics?: () => DiagnosticsSource | undefined
  /** Default: the thread opens its own. */
  readonly telemetry?: Pick<NodeThread, 'log' | 'meter'>
}

export function setUpThread(options: ThreadOptions): NodeThread {
  const { services, spec, shard, rosterAccess, linkAccess, mainDeps = [] } = options
  const { log, meter } =
    options.telemetry ?? openTelemetry(spec.logLevel, spec.tree.node, shard, spec.isEmbedded)
  const { tree } = spec
  let store: Store | undefined
  let faulty: FaultyStore | undefined
  const disk = (): StoreStats => store?.stats() ?? NO_DISK
  const activity = new NodeActivity(spec.activity, shard)
  const memory = new MemoryBudget({ limitBytes: memoryBytesOf(spec, shard), meter, log })
  const deps: NodeActorDeps = {
    disk,
    ...rosterAccess,
    peerLinks: linkAccess.peerLinks,
    isStopping: () => Atomics.load(spec.stopping, 0) === 1,
  }
  Object.assign(deps, ...services.node.map((service) => service.actorDeps?.(spec)), ...mainDeps)
  const actors = [
    ...defineActors(tree, deps, services.actors),
    defineDiagnostics(() => options.diagnostics?.()),
  ]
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
      const shardOf = (group: GroupId) =>
        shardOfKey(actorKeyOfGroup(services.actors, group), tree.workers)
      const areas = valueAreasOf(services.actors, tree, deps, shard)
      // The first key-value group keeps its large values in files, and the others do not.
      const [{ id: first }] = spec.groups
      if (shardOf(first) === shard)
        areas.push(groupArea(groupRange(first), STORE_LIMITS.largeBytes))
      const caches = sizingOf(spec).storeCaches
      const level = { directory, sync, caches, minFreeBytes: tree.limits.minFreeBytes }
      const requiredFreeBytes = () => tree.limits.minFreeBytes
      const opened = await openShardStore({
        ...level,
        requiredFreeBytes,
        shard,
        shardOf,
        areas,
        readFiles: spec.readFiles,
        log,
      })
      if (spec.faults) faulty = new FaultyStore(opened.store)
      store = countingBatches(faulty ?? opened.store, activity)
      return { store, close: opened.close }
    },
    onReady: async (ready) => {
      if (faulty !== undefined) serveDiskFaults(ready, faulty)
      // Workers serve the clients. The main thread does so only if there are no workers.
      const servesClients = !spec.client.isClosed && (shard > 0 || tree.workers === 0)
      const server = servesClients
        ? await startClientServer(services.node, spec, ready, { ...rosterAccess, activity, memory })
        : undefined
      return manageServer(services.node, spec, ready, meter, server)
    },
  }
}

/** A service's own port takes half of the node's budget. */
export function memoryBytesOf(spec: ConfiguredSpec, shard: number): number {
  const layout = spec.tree
  const isListener = isListenerThread({ ...layout, shard })
  const bytes = threadMemoryBytes(isListener ? 0 : layout.workers, shard)
  return sizingOf(spec).scale(layout.hasListenerThread ? bytes / 2 : bytes)
}

/** Keeps a thread and its server, if any, up to date, and reports on them. */
export function manageServer(
  services: readonly NodeService[],
  spec: NodeSpec,
  ready: ReadyShard,
  meter: MetricsRegistry,
  server: NodePort | undefined,
): CloseServers {
  const handlers = server?.serving.handlers ?? []
  for (const [i, service] of services.entries()) service.onShardReady?.(spec, ready, handlers[i])
  ready.serve(SETTINGS, (settings) => {
    assignDeeply(spec, settings as ConfiguredSpec)
    setLogLevel(ready.log, spec.logLevel)
  })
  ready.serve(CERTIFICATES, (identity) => {
    if (spec.tls !== undefined) spec.tls.identity = identity as TlsIdentity
    server?.renew(identity as TlsIdentity)
  })
  const stopMonitor = serveTelemetry(ready, meter, (info) =>
    Object.assign(
      { connections: server?.connections() ?? 0 },
      spec.tls?.identity.ca !== undefined && { connectionsByCa: server?.connectionsByCa() },
      ...services.map((service, i) => service.report?.(info, handlers[i])),
    ),
  )
  return async () => {
    stopMonitor()
    await server?.close()
  }
}
