/** Builds the `/status` report from the main thread's state and a report from each shard. */

import { groupActor } from '../../actors/chainfire/group/protocol.ts'
import { regionActor } from '../../actors/flaredb/region/protocol.ts'
import type { RegionInspection } from '../../actors/flaredb/region/status.ts'
import type { GroupStatus } from '../../api/chainfire/router/chainfire.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { SwarmLinks } from '../../net/swarm/swarm-links.ts'
import type { ActorInfo, ShardInfo } from '../../runtime/inspect.ts'
import { isUserThread, lastShard } from '../../runtime/placement.ts'
import type { ReadyShard } from '../../runtime/threads/deps.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import { accessStats } from '../access-control.ts'
import type { NodeClientServer } from '../client-server.ts'
import type { NodeSpec } from '../spec.ts'
import type { GroupReport, ShardReport, StatusReport } from './status-report.ts'

/** The shard request that returns a `ShardReport`. */
export const REPORT = 'report'

/**
 * Summarizes a shard. The result stays small regardless of how much its actors expose to
 * inspection.
 */
export function shardReport(
  { shard, platform }: ReadyShard,
  server: NodeClientServer | undefined,
): ShardReport {
  const info = shard.inspect()
  return {
    shard: info.shard,
    isUserThread: isUserThread(platform),
    turns: info.turns,
    inputs: info.inputs,
    deepestMailbox: Math.max(0, ...info.actors.map(({ depth }) => depth)),
    batches: info.batch,
    actors: info.actors.length,
    fallen: failedActors(info),
    connections: server?.connections() ?? 0,
    groups: info.actors.filter(({ kind }) => kind === groupActor.kind).flatMap(groupReport),
    regions: countRegions(info),
    guard: server && accessStats(server.access),
  }
}

function failedActors({ actors }: ShardInfo): string[] {
  return actors
    .filter(({ state }) => state !== 'running')
    .map(({ kind, key, state, failure }) => `${kind}/${key} is ${state} (${failure})`)
}

function countRegions({ actors }: ShardInfo): ShardReport['regions'] {
  const regions = actors.filter(({ kind }) => kind === regionActor.kind)
  const leaders = regions.filter(({ detail }) => (detail as Partial<RegionInspection>).leads)
  return { peers: regions.length, leaders: leaders.length }
}

function groupReport({ key, detail }: ActorInfo): GroupReport[] {
  const { status } = detail as { status?: GroupStatus }
  if (status === undefined) return []
  return [{ group: key, ...status }]
}

export interface ReportDeps {
  readonly spec: NodeSpec
  readonly shards: NodeShards
  readonly shardReports: () => Promise<ShardReport[]>
  readonly roster: () => Roster | undefined
  readonly links: SwarmLinks
}

const EMPTY_REPORT = {
  turns: 0,
  inputs: 0,
  batches: 0,
  actors: 0,
  deepestMailbox: 0,
  connections: 0,
  groups: [],
  regions: { peers: 0, leaders: 0 },
}

/** Returns a function that reports on all shards. For a busy user thread, it has the last report. */
export function shardReporter(
  { tree }: NodeSpec,
  shards: NodeShards,
): () => Promise<ShardReport[]> {
  const latest: ShardReport[] = []
  const without = (shard: number, fallen: string[]): ShardReport => ({
    ...EMPTY_REPORT,
    shard,
    isUserThread: isUserThread({ ...tree, shard }),
    fallen,
  })
  return async () => {
    await shards.poll(REPORT, (response, shard) => {
      latest[shard] = response.ok
        ? (response.data as ShardReport)
        : without(shard, [response.reason])
    })
    const length = 1 + (shards.hasUserThreads ? lastShard(tree) : tree.workers)
    return Array.from({ length }, (_, i) => latest[i] ?? without(i, []))
  }
}

export async function statusReport({
  spec,
  shardReports,
  links,
  roster,
}: ReportDeps): Promise<StatusReport> {
  return {
    cluster: spec.cluster,
    clusterId: Atomics.load(spec.clusterId, 0).toString(16).padStart(16, '0'),
    node: spec.tree.node,
    version: spec.version,
    pid: process.pid,
    uptimeSeconds: Math.floor(process.uptime()),
    memoryBytes: process.memoryUsage.rss(),
    ...spec.advertised,
    noSync: !spec.sync,
    members: (roster()?.members ?? []).map(({ id, name, role, state }) => ({
      id,
      name,
      role,
      state,
    })),
    shards: await shardReports(),
    links: links.peers(),
    network: links.network(),
  }
}
