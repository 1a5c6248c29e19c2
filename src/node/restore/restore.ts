/**
 * Creates the data directory of a new cluster's first node from a backup. See
 * docs/guides/backup.md.
 */

import { randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import { nodeName } from '../../base/ids.ts'
import {
  differingSettings,
  PROGRAM_SETTING,
  sortedMembers,
} from '../../core/membership/identity.ts'
import { describeDefects } from '../../formats/backup/defects.ts'
import type { BackupSummary } from '../../formats/backup/reader.ts'
import type { BackupHeader, BackupRecord } from '../../formats/backup/records.ts'
import { StoreOpenError } from '../../storage/level/level-store.ts'
import type { Store, StoreOp } from '../../storage/store.ts'
import { clusterSettings } from '../cluster/settings.ts'
import type { NodeConfig } from '../config/format.ts'
import {
  beginRestore,
  checkJoinable,
  checkRestorable,
  releaseDataDirectory,
  writeFormat,
} from '../disk/data-directory.ts'
import { createPrivateFiles } from '../disk/permissions.ts'
import { NodeError } from '../error.ts'
import { checkReason, type ForceOptions } from '../new-cluster/force.ts'
import type { OfflineService, Restorer, RestoreTarget } from '../offline/service.ts'
import { withStore } from '../offline/stopped-node.ts'
import { checkNoForeignOwner } from '../os/owners.ts'
import { replicatedGroups } from '../spec.ts'
import { RestoredContents } from './contents.ts'

/**
 * Reads and verifies the entire backup. Throws `NodeError`, and passes on the errors of `onRecord`.
 */
export type BackupPass = (
  pass: 'verify' | 'write',
  onRecord: (record: BackupRecord) => void | Promise<void>,
) => Promise<BackupSummary>

export interface Restored {
  readonly config: NodeConfig
  readonly clusterId: string
  readonly backup: BackupSummary
  /** What the services have to say about it. */
  readonly reports: readonly ReturnType<NonNullable<Restorer['report']>>[]
}

/**
 * `configs` are those of the new cluster's nodes on this machine. Nothing is written until the
 * backup has been verified. Throws `NodeError`.
 */
export async function restoreBackup(
  configs: readonly [NodeConfig, ...NodeConfig[]],
  services: readonly OfflineService[],
  read: BackupPass,
  options: ForceOptions & {
    readonly allowIncomplete?: boolean
    /** Does everything except to write. */
    readonly isDryRun?: boolean
    /** Is called once the data directory is locked, before any data is written. */
    onLocked?(): void
  },
): Promise<Restored> {
  checkReason(options.reason)
  const config = firstNodeOf(configs)
  const { data: path, cluster } = config
  checkRestorable(path)
  if (!options.isDryRun) checkNoForeignOwner(path)
  for (const other of configs) if (other !== config) checkJoinable(other.data)
  const node = nodeName(config.node)
  const clusterId = randomBytes(8).toString('hex')
  const convert = (incarnation: string) =>
    converterOf({ config, node, incarnation, flags: options.flags }, services, {
      ...options,
      clusterId,
    })
  const rehearsal = options.isDryRun ? convert('') : undefined
  const verified = await read('verify', (record) => {
    if (record.type === 'header') checkSettings(config, record)
    rehearsal?.add(record)
  })
  const { defects } = verified.manifest
  if (defects.length > 0 && !options.allowIncomplete) {
    throw new NodeError(
      `the backup is incomplete (${describeDefects(defects)}); use another, or pass --allow-incomplete`,
    )
  }
  if (rehearsal !== undefined) {
    rehearsal.finish(verified)
    return { config, clusterId, backup: verified, reports: rehearsal.reports() }
  }

  createPrivateFiles(config)
  const identity = beginRestore({ path, clusterName: cluster.name, node }, clusterId)
  try {
    options.onLocked?.()
    const converter = convert(identity.incarnation)
    const areas = services.flatMap((service) => service.restoredArea ?? [])
    const write = async (store: Store): Promise<void> => {
      const commit = (ops: readonly StoreOp[]) => promisify(store.commit.bind(store))(ops)
      const backup = await read('write', (record) => commit(converter.add(record)))
      if (backup.sha256 !== verified.sha256) {
        throw new NodeError('the backup changed during the restore; run plasma restore again')
      }
      await commit(converter.finish(backup))
    }
    await withStore(config, write, areas).catch((error: Error) => {
      if (!isStoreError(error)) throw error
      throw new NodeError(`${path} cannot be written (${error.message}); fix that, and try again`)
    })
    writeFormat(path, { ...identity, restore: { clusterId, isFinished: true } })
    return { config, clusterId, backup: verified, reports: converter.reports() }
  } finally {
    releaseDataDirectory(path)
  }
}

/** Returns the functions that turn the records of a backup into the rows of the target's store. */
function converterOf(
  target: RestoreTarget,
  services: readonly OfflineService[],
  completion: ForceOptions & { readonly clusterId: string },
) {
  const restorers = services.flatMap((service) => service.restorer?.(target, services) ?? [])
  const groups = replicatedGroups(target.config, undefined)
  const contents = new RestoredContents({ node: target.node, groups }, restorers)
  return {
    add: (record: BackupRecord) => contents.add(record),
    finish: (backup: BackupSummary) =>
      contents.finish(backup, { ...completion, nowMs: Date.now() }),
    reports: () => restorers.flatMap((each) => each.report?.() ?? []),
  }
}

const isStoreError = (error: Error): boolean => error instanceof StoreOpenError || 'code' in error

/**
 * Only the first of `cluster.nodes` bootstraps a cluster. If it has the backup, the others cannot
 * form an empty cluster without it, and no second node can be restored.
 */
function firstNodeOf(configs: readonly [NodeConfig, ...NodeConfig[]]): NodeConfig {
  const firstOf = ({ cluster }: NodeConfig) => sortedMembers(cluster.nodes)[0]
  const config = configs.find((each) => each.node === firstOf(each))
  if (config !== undefined) return config
  const first = firstOf(configs[0])
  throw new NodeError(
    first === undefined
      ? `the config of ${configs[0].node} has no cluster.nodes; create the configs of a new cluster with plasma init`
      : `only ${first} is restored, because it sorts first in cluster.nodes; run this command with the config of ${first}, and start ${configs[0].node} with an empty data directory`,
  )
}

/** The issuer may differ, because no token outlives a restore. */
function checkSettings(config: NodeConfig, { settings }: BackupHeader): void {
  const differences = differingSettings(clusterSettings(config), settings)
  const difference = differences.find(({ key }) => key !== 'iam.issuer')
  if (difference === undefined) return
  const { key, ours, theirs } = difference
  if (key === PROGRAM_SETTING)
    throw new NodeError(
      `the backup is of a cluster that runs ${theirs}, but the config is for ${ours}; only a config of runtime actors has the key runtimeActors`,
    )
  throw new NodeError(
    `${key} is ${ours} in the config, but ${theirs} in the backup; set it to ${theirs} on all nodes. ` +
      'After the first start, you can change it with --update-settings',
  )
}
