/** `plasma restore`: creates a new cluster from a backup file. See docs/guides/backup.md. */

import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { describeDefect } from '../../formats/backup/defects.ts'
import type { NodeConfig } from '../../node/config/schema.ts'
import { NodeError } from '../../node/error.ts'
import type { BackupPass, Restored } from '../../node/restore/restore.ts'
import { defectObject } from '../backup/summary.ts'
import { outputOf } from '../output.ts'
import {
  type NewClusterFlags,
  newClusterOptions,
  withNewClusterFlags,
} from './new-cluster-flags.ts'

interface Flags extends NewClusterFlags {
  readonly config: string
  readonly allowIncomplete?: boolean
}

export function addRestoreCommand(program: Command): void {
  const command = program
    .command('restore')
    .description('Create a new cluster from a backup (see docs/guides/backup.md)')
    .argument('<file>', 'from plasma backup or etcdctl snapshot save')
    .requiredOption(
      '-c, --config <path>',
      "the new cluster's config directory, or the config file of its first node",
    )
    .option('--allow-incomplete', 'accept a backup with parts that may be stale or are missing')
  withNewClusterFlags(command).action(restore)
}

async function restore(file: string, flags: Flags): Promise<void> {
  const { loadNodeConfigs } = await import('../node-configs.ts')
  const { restoreBackup } = await import('../../node/restore/restore.ts')
  const configs = loadNodeConfigs(flags.config, flags.set ?? []).map(({ config }) => config)
  const restored = await restoreBackup(configs as [NodeConfig, ...NodeConfig[]], passesOver(file), {
    ...newClusterOptions(flags),
    allowIncomplete: flags.allowIncomplete === true,
  })
  const { clusterId, config, backup } = restored
  const out = outputOf(flags)
  const manifest = { ...backup.manifest, defects: backup.manifest.defects.map(defectObject) }
  const result = {
    clusterId,
    node: config.node,
    data: config.data,
    backup: { ...backup, manifest },
  }
  out.result(result, messageOf(restored))
}

function passesOver(file: string): BackupPass {
  const stats = existsSync(file) ? statSync(file) : undefined
  if (file === '-' || stats?.isFile() === false) {
    throw new NodeError(`${file} is not a regular file; a restore must read the backup twice`)
  }
  return async (pass, onRecord) => {
    const { readBackupFile } = await import('../../node/backup/file.ts')
    const { Progress } = await import('../progress.ts')
    const verb = pass === 'verify' ? 'verified' : 'restored'
    const progress = new Progress(verb, { totalBytes: stats?.size ?? 0, quiet: false })
    const counted: typeof onRecord = (record) => {
      if (record.type === 'pairs') progress.add(record.pairs.length, 0)
      if (record.type === 'rows') progress.add(record.rows.length, 0)
      return onRecord(record)
    }
    progress.start()
    try {
      return await readBackupFile(file, counted, (bytes) => progress.add(0, bytes))
    } finally {
      progress.stop()
    }
  }
}

function messageOf({ clusterId, config, backup: { header, manifest } }: Restored): string {
  const others = config.cluster.nodes.filter((name) => name !== config.node)
  const next =
    others.length === 0
      ? `Start ${config.node}.`
      : `Start ${config.node}, and ${others.join(', ')} with empty data directories, in any order. ` +
        'The cluster serves once all are up.'
  const warnings = manifest.defects.map((defect) => {
    const ended = defect.state === 'unfinished' ? '; it has ended, and cannot be resumed' : ''
    return `Warning: ${describeDefect(defect)}${ended}.\n`
  })
  return (
    `${warnings.join('')}${config.data} now holds cluster ${header.clusterId} as of ${new Date(header.createdMs).toISOString()}, ` +
    `with the new ID ${clusterId}.\nMake sure that no node of the old cluster runs. ${next}`
  )
}
