/** Connects backups to a thread of a node. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeActivity } from '../../api/backup/activity.ts'
import { type BackupDeps, takeBackup } from '../../api/backup/source.ts'
import type { Log, Meter } from '../../base/ports.ts'
import type { Finding } from '../../core/health/findings.ts'
import type { Store } from '../../storage/store.ts'
import type { NodeConfig } from '../config/format.ts'
import type { Serving } from '../serving.ts'
import type { BackupDestination } from './destination.ts'
import { directoryDestination } from './directory-destination.ts'
import { clusterFinding, destinationFindings } from './findings.ts'
import { BackupLedger, type LedgerDeps } from './ledger.ts'
import { clusterPrefix } from './names.ts'
import { BackupSchedule, type DestinationState } from './schedule.ts'

const TICK_MS = 1000
const REFRESH_MS = 10_000
const AGE = 'plasma_backup_age_seconds'

export function backupDeps({ thread, handlers }: Serving, activity: NodeActivity): BackupDeps {
  const { spec, node, external, timeoutMs, clock, roster, versions } = thread
  return {
    ...{ node, external, timeoutMs, clock, roster, activity },
    clusterName: spec.cluster,
    plasmaVersion: spec.version,
    diskVersion: () => versions().disk,
    settings: spec.settings,
    groups: spec.groups.map(({ id }) => id),
    sections: handlers.flatMap(({ backup }) => backup ?? []),
  }
}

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

interface NodeBackupsDeps {
  readonly config: NodeConfig
  readonly source: BackupDeps
  readonly records: LedgerDeps['records']
  readonly log: Log
  readonly meter: Meter
}

/** Watches over the cluster's backups, and takes part in them if the config has a destination. */
export class NodeBackups {
  readonly #deps: NodeBackupsDeps
  readonly #ledger: BackupLedger
  readonly #timers = [
    setInterval(() => void this.#tick(), TICK_MS).unref(),
    setInterval(() => void this.#ledger.refresh(), REFRESH_MS).unref(),
  ]
  #schedule: Promise<BackupSchedule | undefined>
  /** The destination's state at the last tick, or undefined if this node has no destination. */
  #destination: DestinationState | undefined

  constructor(deps: NodeBackupsDeps) {
    const { records, source } = deps
    const clusterId = () => source.roster()?.clusterId
    this.#deps = deps
    this.#ledger = new BackupLedger({ records, node: source.node, clusterId, nowMs: Date.now })
    this.#schedule = this.#createSchedule()
    void this.#ledger.refresh()
  }

  *findings(): Generator<Finding> {
    const { config, source } = this.#deps
    const [{ record }, roster] = [this.#ledger, source.roster()]
    if (record && roster && config.backup.expected)
      yield clusterFinding(record, roster.clusterId, Date.now())
    if (this.#destination) yield* destinationFindings(source.node, this.#destination)
  }

  /** Call it when the config's section `backup` has changed. It abandons a running backup. */
  restart(): void {
    this.#schedule = this.#schedule.then(async (old) => {
      old?.stop()
      // The new schedule would take the old one's upload for the remains of a crash.
      while (old?.isRunning) await sleep(TICK_MS, undefined, { ref: false })
      return this.#createSchedule()
    })
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer)
    void this.#schedule.then((schedule) => schedule?.stop())
  }

  async #tick(): Promise<void> {
    this.#reportAge()
    const schedule = await this.#schedule
    this.#destination = schedule?.state
    await schedule?.tick()
  }

  #reportAge(): void {
    const { meter, source } = this.#deps
    const { record } = this.#ledger
    if (record === undefined) return
    const last = record.clusterId === source.roster()?.clusterId ? record.last : undefined
    meter.gauge(AGE, last ? Math.max(0, Date.now() - last.startedMs) / 1000 : Infinity)
  }

  async #createSchedule(): Promise<BackupSchedule | undefined> {
    const { config, source, log, meter } = this.#deps
    const { intervalSeconds, keep } = config.backup
    const destination = await destinationOf(config)
    if (destination === undefined) return undefined
    return new BackupSchedule({
      destination,
      ledger: this.#ledger,
      node: source.node,
      intervalMs: intervalSeconds * 1000,
      keep,
      prefix() {
        const clusterId = source.roster()?.clusterId
        return clusterId && clusterPrefix(source.clusterName, clusterId)
      },
      take: () => takeBackup(source),
      nowMs: Date.now,
      log,
      meter,
    })
  }
}
