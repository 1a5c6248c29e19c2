/** What each shard tells the main thread about itself. */

import { groupActor } from '../../actors/chainfire/group/protocol.ts'
import type { GroupStatus } from '../../api/group/chainfire.ts'
import type { MetricsRegistry } from '../../base/metrics-registry.ts'
import type { ActorInfo, ShardInfo } from '../../runtime/inspect.ts'
import { isListenerThread, isUserThread } from '../../runtime/placement.ts'
import type { ReadyShard } from '../../runtime/threads/deps.ts'
import { PROFILE, recordProfile } from '../diagnostics/profiler.ts'
import { monitorEventLoopLag } from './event-loop-lag.ts'
import type { GroupReport, ShardReport } from './status-report.ts'

/** The shard request that returns a `ShardReport`. */
export const REPORT = 'report'
/** The shard request that drains the thread's meter. */
export const DRAIN_METRICS = 'readings'

/** Returns the members of a report that the thread's server and services supply. */
type DescribeMore = (info: ShardInfo) => Partial<ShardReport>

/**
 * Serves a shard's report, metrics and profiles to the main thread. Returns a function that stops
 * measuring.
 */
export function serveTelemetry(
  ready: ReadyShard,
  meter: MetricsRegistry,
  describeMore?: DescribeMore,
): () => void {
  ready.serve(REPORT, () => shardReport(ready, describeMore))
  ready.serve(DRAIN_METRICS, () => meter.drain())
  ready.serve(PROFILE, (durationMs) => recordProfile(durationMs as number))
  return monitorEventLoopLag(meter, ready.platform.shard)
}

/**
 * Summarizes a shard. The result stays small regardless of how much its actors expose to
 * inspection.
 */
function shardReport(
  { shard, platform }: ReadyShard,
  describeMore: DescribeMore | undefined,
): ShardReport {
  const info = shard.inspect()
  return {
    shard: info.shard,
    isUserThread: isUserThread(platform),
    isListenerThread: isListenerThread(platform),
    turns: info.turns,
    inputs: info.inputs,
    deepestMailbox: Math.max(0, ...info.actors.map(({ depth }) => depth)),
    batches: info.batch,
    actors: info.actors.length,
    fallen: failedActors(info),
    connections: 0,
    groups: info.actors.flatMap(groupReport),
    regions: { peers: 0, leaders: 0 },
    ...describeMore?.(info),
  }
}

function failedActors({ actors }: ShardInfo): string[] {
  return actors
    .filter(({ state }) => state !== 'running')
    .map(({ kind, key, state, failure }) => `${kind}/${key} is ${state} (${failure})`)
}

/** An actor of a service can report its Raft group too. */
function groupReport({ kind, key, detail }: ActorInfo): GroupReport[] {
  const { status, groupReport } = { ...detail } as {
    status?: GroupStatus
    groupReport?: GroupReport
  }
  if (kind !== groupActor.kind) return groupReport ? [groupReport] : []
  if (status === undefined) return []
  return [{ group: key, ...status }]
}
