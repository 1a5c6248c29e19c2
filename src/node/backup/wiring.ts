/** Connects backups to a thread of a node. */

import type { NodeActivity } from '../../api/backup/activity.ts'
import { type BackupDeps, takeBackup } from '../../api/backup/source.ts'
import type { Log, Meter } from '../../base/ports.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import type { Store } from '../../storage/store.ts'
import type { RosterAccess } from '../cluster/roster-channel.ts'
import type { NodeConfig } from '../config/schema.ts'
import { flareRouter, routerTimeoutMs } from '../routers.ts'
import type { NodeSpec } from '../spec.ts'
import { BackupSchedule, filePrefix } from './schedule.ts'

export interface BackupThread extends Pick<RosterAccess, 'roster' | 'versions'> {
  readonly activity: NodeActivity
}

const TICK_MS = 1000

export const backupDeps = (
  spec: NodeSpec,
  external: ExternalCaller,
  { activity, roster, versions }: BackupThread,
): BackupDeps => ({
  node: spec.tree.node,
  clusterName: spec.cluster,
  plasmaVersion: spec.version,
  diskVersion: () => versions().disk,
  settings: spec.settings,
  timeoutMs: routerTimeoutMs(spec.tree),
  flare: spec.tree.flare && flareRouter(spec, external),
  external,
  activity,
  roster,
})

/** Counts the batches of `store`, so that backups notice when the node is being written to. */
export const countingBatches = (store: Store, activity: NodeActivity): Store => ({
  commit(ops, done) {
    activity.countBatch()
    store.commit(ops, done)
  },
  writeLog(ops, done) {
    activity.countBatch()
    store.writeLog(ops, done)
  },
  readLog: (group, from, maxBytes) => store.readLog(group, from, maxBytes),
  get: (key) => store.get(key),
  getMany: (keys, done) => store.getMany(keys, done),
  scan: (range, limit, done) => store.scan(range, limit, done),
  compact: (range, done) => store.compact(range, done),
  stats: () => store.stats(),
})

/** Starts the schedule, if the config has one. Returns a function that stops it. */
export function scheduleBackups(
  { backup, data, limits }: NodeConfig,
  deps: BackupDeps,
  { log, meter }: { readonly log: Log; readonly meter: Meter },
): () => void {
  if (backup.directory === undefined) return () => {}
  const schedule = new BackupSchedule({
    directory: backup.directory,
    intervalMs: backup.intervalSeconds * 1000,
    keep: backup.keep,
    data,
    // Writes are rejected at `minFreeBytes`, and need room to continue.
    reservedBytes: 2 * limits.minFreeBytes,
    prefix() {
      const clusterId = deps.roster()?.clusterId
      return clusterId && filePrefix(deps.clusterName, clusterId, deps.node)
    },
    take: () => takeBackup(deps),
    nowMs: Date.now,
    log,
    meter,
  })
  const timer = setInterval(() => void schedule.tick(), TICK_MS).unref()
  return () => {
    clearInterval(timer)
    schedule.stop()
  }
}
