/** `plasma restore`: creates a new cluster from a backup file. See docs/guides/backup.md. */

import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { describeDefect } from '../../formats/backup/defects.ts'
import type { BackupAccess } from '../../node/backup/file.ts'
import { readBackupFile } from '../../node/backup/file.ts'
import type { NodeConfig } from '../../node/config/format.ts'
import { NodeError } from '../../node/error.ts'
import type { BackupPass, Restored } from '../../node/restore/restore.ts'
import { restoreBackup } from '../../node/restore/restore.ts'
import { loadConfigFormat, loadParts, type ServiceList, servicesOf } from '../../node/service.ts'
import { formatAge } from '../../node/telemetry/node-findings.ts'
import { readIdentity } from '../backup/storage.ts'
import { defectObject } from '../backup/summary.ts'
import { loadNodeConfigs } from '../node-configs.ts'
import { outputOf } from '../output.ts'
import { Progress } from '../progress.ts'
import {
  DRY_RUN_MESSAGE,
  formatSteps,
  type NewClusterFlags,
  newClusterOptions,
  nextSteps,
  withNewClusterFlags,
} from './new-cluster.ts'

interface Flags extends NewClusterFlags {
  readonly config: string
  readonly identity?: string
  readonly allowIncomplete?: boolean
}

export async function defineCommand(command: Command, services: ServiceList): Promise<void> {
  command
    .argument(
      '<file>',
      'from plasma backup or etcdctl snapshot save, or the s3:// URL of a scheduled backup',
    )
    .option(
      '--identity <file>',
      'the private key of an encrypted backup, or - for the standard input',
    )
    .requiredOption(
      '-c, --config <path>',
      "the new cluster's config directory, or the config file of its first node",
    )
    .option('--allow-incomplete', 'accept a backup with parts that may be stale or are missing')
  withNewClusterFlags(command, await loadParts(services, 'offline')).action(
    async (file: string, flags: Flags) => restore(services, file, flags),
  )
}

async function restore(services: ServiceList, file: string, flags: Flags): Promise<void> {
  const nodes = loadNodeConfigs(await loadConfigFormat(services), flags.config, flags.set ?? [])
  const configs = nodes.map(({ config }) => config) as [NodeConfig, ...NodeConfig[]]
  const [s3] = configs.flatMap(({ backup }) => backup.s3 ?? [])
  const access = { s3, keyFile: await readIdentity(flags.identity) }
  const restored = await restoreBackup(
    configs,
    await loadParts(servicesOf(services, configs[0]), 'offline'),
    passesOver(file, access),
    {
      ...newClusterOptions(flags),
      allowIncomplete: flags.allowIncomplete === true,
      isDryRun: flags.dryRun === true,
    },
  )
  const { clusterId, config, backup, reports } = restored
  const out = outputOf(flags)
  const manifest = { ...backup.manifest, defects: backup.manifest.defects.map(defectObject) }
  const steps = nextSteps(configs, startSteps(config))
  const result = {
    ...(flags.dryRun ? {} : { clusterId, steps }),
    node: config.node,
    data: config.data,
    backup: { ...backup, manifest },
    lost: { fromMs: backup.header.createdMs, toMs: Date.now() },
    ...Object.assign({}, ...reports.map(({ fields }) => fields)),
  }
  const { header } = backup
  const contents = `cluster ${header.clusterId} as of ${new Date(header.createdMs).toISOString()}`
  const message = flags.dryRun
    ? `${config.data} would hold ${contents}.\n${describeLoss(restored)}${DRY_RUN_MESSAGE}`
    : `${config.data} now holds ${contents}, with the new ID ${clusterId}.\n${describeLoss(restored)}${formatSteps(steps)}`
  out.result(result, describeDefects(restored) + message)
}

function passesOver(file: string, access: BackupAccess): BackupPass {
  const stats = existsSync(file) ? statSync(file) : undefined
  if (file === '-' || stats?.isFile() === false) {
    throw new NodeError(`${file} is not a regular file; a restore must read the backup twice`)
  }
  return async (pass, onRecord) => {
    const verb = pass === 'verify' ? 'verified' : 'restored'
    const progress = new Progress(verb, { totalBytes: stats?.size ?? 0, quiet: false })
    const counted: typeof onRecord = (record) => {
      if (record.type === 'pairs') progress.add(record.pairs.length, 0)
      if (record.type === 'rows' || record.type === 'actor-rows')
        progress.add(record.rows.length, 0)
      return onRecord(record)
    }
    progress.start()
    try {
      return await readBackupFile(file, counted, (bytes) => progress.add(0, bytes), access)
    } finally {
      progress.stop()
    }
  }
}

function describeLoss({ backup: { header }, reports }: Restored): string {
  const age = formatAge(Math.max(0, Date.now() - header.createdMs))
  const lost = `That was ${age} ago. What the old cluster has done since then is lost.\n`
  return lost + reports.map(({ text }) => text).join('')
}

const describeDefects = ({ backup }: Restored): string =>
  backup.manifest.defects
    .map((defect) => {
      const ended = defect.state === 'unfinished' ? '; it has ended, and cannot be resumed' : ''
      return `Warning: ${describeDefect(defect)}${ended}.\n`
    })
    .join('')

function startSteps({ node, cluster }: NodeConfig): string[] {
  const others = cluster.nodes.filter((name) => name !== node)
  if (others.length === 0) return [`Start ${node}.`]
  return [
    `Start ${node}, and ${others.join(', ')} with empty data directories, in any order. The cluster serves once all are up.`,
    `Keep ${node} running until plasma status says that the cluster can lose it.`,
  ]
}
