/**
 * Wires up the HTTP port on the main thread: health, metrics, status, the console, the services'
 * pages and debug endpoints.
 */

import { groupActor } from '../actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../actors/chainfire/system/names.ts'
import type { Faults } from '../api/admin/faults.ts'
import { MetricText } from '../api/admin/metric-text.ts'
import { HELP, metricsSnapshotOf, type NodeStats } from '../api/admin/metrics.ts'
import { adminPages } from '../api/admin/pages.ts'
import type { Chainfire } from '../api/group/chainfire.ts'
import { CLUSTER_VERSION, ETCD_VERSION, memberIdOf } from '../api/membership/etcd-identity.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import { MetricsRegistry, type MetricsSnapshot } from '../base/metrics-registry.ts'
import type { SwarmLinks } from '../net/swarm/swarm-links.ts'
import type { ConnectionSlots } from '../rpc/connection-slots.ts'
import type { HttpRoutes } from '../rpc/http.ts'
import type { JsonGateway } from '../rpc/json/gateway.ts'
import { askAsync } from '../runtime/index.ts'
import type { NodeShards } from '../runtime/threads/node-shards.ts'
import type { StoreStats } from '../storage/store.ts'
import { runtimeFaults } from './debug/faults.ts'
import { groupLoadHandler } from './debug/group-load.ts'
import type { NodeService } from './node-service.ts'
import { commonPages } from './pages.ts'
import { groupRouter } from './routers.ts'
import type { Serving } from './serving.ts'
import type { NodeSpec } from './spec.ts'
import { serveMetrics } from './telemetry/metrics-channel.ts'
import { type ReportDeps, shardReporter, statusReport } from './telemetry/report.ts'
import { DRAIN_METRICS } from './telemetry/shard-report.ts'

const TRANSFER_TIMEOUT_MS = 2000

interface MetricsDeps extends ReportDeps {
  readonly services: readonly NodeService[]
  readonly chainfire: Chainfire
  disk(): StoreStats
}

/** Serves `/metrics`. Each scrape drains the meters of all threads into the running totals. */
function createMetrics(deps: MetricsDeps): MetricText {
  const totals = new MetricsRegistry()
  return new MetricText(
    async () => {
      await deps.shards.poll(DRAIN_METRICS, (response) => {
        if (response.ok) totals.merge(response.data as MetricsSnapshot)
      })
      return metricsSnapshotOf(await collectMetrics(deps, totals))
    },
    Object.assign({}, HELP, ...deps.services.map(({ metricHelp }) => metricHelp)),
  )
}

async function collectMetrics(deps: MetricsDeps, totals: MetricsRegistry): Promise<NodeStats> {
  const { spec, links, chainfire } = deps
  const shards = await deps.shardReports()
  return {
    cluster: spec.cluster,
    node: spec.tree.node,
    role: deps.roster()?.members.find(({ name }) => name === spec.tree.node)?.role ?? 'voter',
    version: spec.version,
    etcdVersion: ETCD_VERSION,
    clusterVersion: CLUSTER_VERSION,
    memberId: memberIdOf(deps.roster(), spec.tree.node),
    members: deps.roster()?.members ?? [],
    chainfire: await chainfire.status(),
    disk: { freeBytes: deps.disk().freeBytes, minFreeBytes: spec.tree.limits.minFreeBytes },
    shards: shards.map(({ fallen, ...shard }) => ({ ...shard, failedActors: fallen.length })),
    links: links.peers(),
    meters: totals.snapshot(),
    serviceGauges: deps.services.flatMap((service) => service.gauges?.(shards) ?? []),
  }
}

type Shards = Pick<
  NodeShards,
  'external' | 'hasUserThreads' | 'poll' | 'request' | 'requestAll' | 'requestSystem'
>
type Links = Pick<SwarmLinks, 'peers' | 'network' | 'faults'>

export interface HttpPortDeps {
  readonly services: readonly NodeService[]
  readonly serving: Serving
  readonly shards: Shards
  readonly links: Links
  readonly slots: ConnectionSlots
  readonly findings?: ReportDeps['findings']
  disk(): StoreStats
}

/** Returns the pages of the HTTP port, and the gateway of the service that has one. */
export function httpPortOf(deps: HttpPortDeps): {
  routes: HttpRoutes
  gateway: JsonGateway | undefined
  status(): Promise<object>
  metrics(): Promise<string>
  /** Stops serving the metrics to the other threads. */
  close(): void
} {
  const { services, serving, shards, links, slots, findings, disk } = deps
  const { spec, roster } = serving.thread
  const report = {
    spec,
    shards,
    links,
    roster,
    findings,
    shardReports: shardReporter(spec, shards),
  }
  const pages = commonPages(services, serving, () => metrics.render())
  const metrics: MetricText = createMetrics({
    ...report,
    services,
    chainfire: pages.chainfire,
    disk,
  })
  const close = serveMetrics(spec, () => metrics.render())
  const port = { gate: serving.gate, slots, maxRequestBytes: spec.clientLimits.maxRequestBytes }
  const added = serving.handlers.flatMap((each) => each.httpPort?.(port) ?? [])
  const hasDebugGroups = spec.faults || spec.tree.groups.length > spec.groups.length
  const routes = adminPages({
    ...pages,
    reports: { '/status': () => statusReport(report), ...pages.reports },
    extraRoutes: Object.assign(
      { ...pages.extraRoutes },
      ...added.map((each) => each.routes),
      hasDebugGroups && { '/debug/groups': groupLoadHandler(groupRouters(spec, shards)) },
    ),
    ...(spec.faults ? { faults: faultInjector(spec, shards, links) } : {}),
  })
  return {
    routes,
    gateway: added.find(({ gateway }) => gateway)?.gateway,
    status: () => statusReport(report),
    metrics: pages.metrics,
    close,
  }
}

function groupRouters(spec: NodeSpec, shards: Shards): ReadonlyMap<GroupId, Chainfire> {
  return new Map(
    loadableGroups(spec).map((group) => [group, groupRouter(spec, 0, shards.external, group)]),
  )
}

/** Excludes the system group, whose keys belong to the node's own code. */
const loadableGroups = ({ tree }: NodeSpec): readonly GroupId[] =>
  tree.groups.filter((group) => group !== SYSTEM)

function faultInjector({ tree }: NodeSpec, shards: Shards, links: Links): Faults {
  return {
    ...runtimeFaults(shards, links),
    transferLeader: async (group, to) => {
      const member = groupActor.ref(tree.node, group as GroupId)
      const transfer = { kind: 'transfer-leader', node: to as NodeName } as const
      const result = await askAsync(shards.external, member, transfer, TRANSFER_TIMEOUT_MS)
      if (!result.ok) throw new Error(`the group ${group} does not respond on this node`)
      const { rejection } = result.value
      if (rejection !== undefined) throw new Error(`the transfer was rejected: ${rejection}`)
    },
  }
}
