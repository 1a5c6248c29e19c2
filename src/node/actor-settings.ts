/**
 * Derives the settings of a node's actors from its config. Real nodes and simulated ones both use this file, so a new
 * setting reaches the simulator without a second schema.
 */

import { FLARE_OPTIONS, type FlareOptions } from '../actors/flaredb/options.ts'
import { GROUP_LIMITS, type GroupLimits } from '../actors/options.ts'
import { DURABLE_LIMITS, type DurableLimits, withRetention } from '../core/durable/limits.ts'
import { parseLabel } from '../core/membership/failure-domains.ts'
import { heapSizesOf } from '../runtime/threads/heap.ts'
import { actorMemoryOf, type NodeConfig } from './config/schema.ts'
import { SIZING } from './config/sizing.ts'

export const actorSettingsOf = (config: NodeConfig) => ({
  limits: groupLimits(config),
  flare: flareOptions(config),
  durable: durableLimits(config),
})

export function groupLimits({ raft, limits }: NodeConfig): GroupLimits {
  return {
    ...raftLimits(raft),
    ...limits,
    keepMs: limits.keepSeconds * 1000,
    corruptCheckMs: limits.corruptCheckSeconds * 1000,
  }
}

/** Returns the default limits of a Raft group, changed by the config's section `raft`. */
export const raftLimits = (raft: NodeConfig['raft']): GroupLimits => ({
  ...GROUP_LIMITS,
  tickMs: raft.tickMs,
  electionTicks: raft.electionTicks,
  compactEntries: raft.snapshotCount,
  keepEntries: raft.catchUpEntries,
})

export function flareOptions({
  cluster,
  flare,
  limits,
  debug,
}: NodeConfig): FlareOptions | undefined {
  if (!flare.enabled) return undefined
  const labels = flare.labels.map(parseLabel)
  const { leaderZone } = cluster
  const { replicas, deadSeconds, regionBytes: splitBytes, scanCacheBytes } = flare
  const scale = splitBytes / FLARE_OPTIONS.region.splitBytes
  const { region, placement: defaults } = FLARE_OPTIONS
  const merge = { ...defaults.merge, enabled: flare.merge, bytes: defaults.merge.bytes * scale }
  const deadMs = deadSeconds * 1000
  const silentMs = Math.min(defaults.silentMs, deadMs / 2)
  const versionCacheBytes = SIZING.scale(region.versionCacheBytes)

  const scaled = {
    ...region,
    splitBytes,
    maxBytes: region.maxBytes * scale,
    versionCacheBytes,
    scanCacheBytes,
  }
  // A store still accepts writes after it has received the largest region.
  const minFreeBytes = limits.minFreeBytes + scaled.maxBytes
  const placement = { ...defaults, replicas, leaderZone, deadMs, silentMs, merge, minFreeBytes }
  if (debug.retentionSeconds > 0) {
    placement.keepVersionsMs = 1000 * debug.retentionSeconds
    merge.cooldownMs = placement.keepVersionsMs
  }
  return { ...FLARE_OPTIONS, labels, placement, region: scaled }
}

/** The default caches and queues of an actor process are meant for a heap of this size. */
const AMPLE_HEAP_BYTES = 512 * 1024 * 1024

function durableLimits(config: NodeConfig): DurableLimits {
  const { debug, users } = config
  const scale = Math.min(1, heapSizesOf(actorMemoryOf(config)).oldBytes / AMPLE_HEAP_BYTES)
  const scaled = (name: `${'cache' | 'rowCache' | 'threadMailbox' | 'subscription'}Bytes`) =>
    Math.floor(scale * DURABLE_LIMITS[name])
  const retentionMs = 1000 * debug.retentionSeconds
  return {
    ...DURABLE_LIMITS,
    cacheBytes: scaled('cacheBytes'),
    rowCacheBytes: scaled('rowCacheBytes'),
    threadMailboxBytes: scaled('threadMailboxBytes'),
    subscriptionBytes: scaled('subscriptionBytes'),
    keepsHistory: debug.history,
    ...(retentionMs > 0 && withRetention(retentionMs)),
    ...(users && { userMsPerSecond: users.handlerMsPerSecond, userStoredBytes: users.storedBytes }),
  }
}
