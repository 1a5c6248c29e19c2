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
import type { BackupDestination } from './destination.ts'
import { directoryDestination } from './directory-destination.ts'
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

async function destinationOf({
  backup,
  data,
  limits,
}: NodeConfig): Promise<BackupDestination | undefined> {
  const { directory, s3, recipients } = backup
  if (s3 !== undefined) {
    const { BucketDestination } = await import('./bucket-destination.ts')
    return new BucketDestination(s3, recipients, data)
  }
  // Writes are rejected at `minFreeBytes`, and need room to continue.
  const reservedBytes = () => 2 * limits.minFreeBytes
  return directory === undefined
    ? undefined
    : directoryDestination({ directory, recipients, data, reservedBytes })
}

type Telemetry = { readonly log: Log; readonly meter: Meter }

/** Runs the schedule of backups, if the config has one. */
export class NodeBackups {
  readonly #config: NodeConfig
  readonly #deps: BackupDeps
  readonly #telemetry: Telemetry
  #stopper: Promise<() => void>

  constructor(config: NodeConfig, deps: BackupDeps, telemetry: Telemetry) {
    this.#config = config
    this.#deps = deps
    this.#telemetry = telemetry
    this.#stopper = this.#start()
  }

  /** Call it when the config's section `backup` has changed. It abandons a running backup. */
  restart(): void {
    this.stop()
    this.#stopper = this.#start()
  }

  stop(): void {
    void this.#stopper.then((stop) => stop())
  }

  /** Resolves to the function that stops the schedule. */
  async #start(): Promise<() => void> {
    const deps = this.#deps
    const { log, meter } = this.#telemetry
    const { intervalSeconds, keep } = this.#config.backup
    const destination = await destinationOf(this.#config)
    if (destination === undefined) return () => {}
    const schedule = new BackupSchedule({
      destination,
      intervalMs: intervalSeconds * 1000,
      keep,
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
}
