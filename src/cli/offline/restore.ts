/** `plasma restore`: creates a new cluster from a backup file. See docs/guides/backup.md. */

import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { describeDefect } from '../../formats/backup/defects.ts'
import { showDuration } from '../../formats/history.ts'
import type { BackupAccess } from '../../node/backup/file.ts'
import type { NodeConfig } from '../../node/config/schema.ts'
import { NodeError } from '../../node/error.ts'
import type { BackupPass, Restored } from '../../node/restore/restore.ts'
import { readFlagFile } from '../auth/credentials.ts'
import { defectObject } from '../backup/summary.ts'
import { outputOf } from '../output.ts'
import {
  type NewClusterFlags,
  newClusterOptions,
  withNewClusterFlags,
} from './new-cluster-flags.ts'

interface Flags extends NewClusterFlags {
  readonly config: string
  readonly identity?: string
  readonly allowIncomplete?: boolean
  readonly pauseEffects?: boolean
}

export function addRestoreCommand(program: Command): void {
  const command = program
    .command('restore')
    .description('Create a new cluster from a backup (see docs/guides/backup.md)')
    .argument(
      '<file>',
      'from plasma backup or etcdctl snapshot save, or the s3:// URL of a scheduled backup',
    )
    .option('--identity <file>', 'the private key of an encrypted backup')
    .requiredOption(
      '-c, --config <path>',
      "the new cluster's config directory, or the config file of its first node",
    )
    .option('--allow-incomplete', 'accept a backup with parts that may be stale or are missing')
    .option('--pause-effects', 'begin no effect until plasma effect resume')
  withNewClusterFlags(command).action(restore)
}

async function restore(file: string, flags: Flags): Promise<void> {
  const { loadNodeConfigs } = await import('../node-configs.ts')
  const { restoreBackup } = await import('../../node/restore/restore.ts')
  const configs = loadNodeConfigs(flags.config, flags.set ?? []).map(({ config }) => config)
  const [s3] = configs.flatMap(({ backup }) => backup.s3 ?? [])
  const access = { s3, keyFile: readFlagFile('--identity', flags.identity) }
  const restored = await restoreBackup(
    configs as [NodeConfig, ...NodeConfig[]],
    passesOver(file, access),
    {
      ...newClusterOptions(flags),
      allowIncomplete: flags.allowIncomplete === true,
      pauseEffects: flags.pauseEffects === true,
    },
  )
  const { clusterId, config, backup, work, pauses } = restored
  const out = outputOf(flags)
  const manifest = { ...backup.manifest, defects: backup.manifest.defects.map(defectObject) }
  const result = {
    clusterId,
    node: config.node,
    data: config.data,
    backup: { ...backup, manifest },
    lost: { fromMs: backup.header.createdMs, toMs: Date.now() },
    repeated: work,
    pauses,
  }
  out.result(result, messageOf(restored))
}

function passesOver(file: string, access: BackupAccess): BackupPass {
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
      return await readBackupFile(file, counted, (bytes) => progress.add(0, bytes), access)
    } finally {
      progress.stop()
    }
  }
}

function describeLoss({ backup: { header }, work, pauses }: Restored): string {
  const age = showDuration(Math.max(0, Date.now() - header.createdMs))
  const lost = `What the old cluster has done since then, for up to ${age}, is lost.\n`
  const lines = work.map(({ kind, runs, effects, timers, messages }) => {
    const counts = Object.entries({
      'unfinished runs': runs,
      'effects in progress': effects,
      'due timers': timers,
      'unsent messages': messages,
    })
    return `  ${kind}: ${counts.flatMap(([name, count]) => (count > 0 ? `${name}: ${count}` : [])).join(', ')}\n`
  })
  const isPaused = pauses.some(({ scope }) => scope === 'all')
  const next = isPaused
    ? 'Effects are paused; run plasma effect resume --all when you are ready.\n'
    : 'This work resumes as soon as the cluster starts. To inspect it first, empty the data directory, and restore with --pause-effects.\n'
  if (lines.length === 0) return lost + (isPaused ? next : '')
  return (
    `${lost}The following work continues from its state in the backup, so it repeats whatever it did after the backup:\n${lines.join('')}` +
    `Steps of workflows and effects in progress keep their idempotency keys. The later effects of other actors get new ones, unless they have a key.\n${next}`
  )
}

function messageOf(restored: Restored): string {
  const { clusterId, config, backup } = restored
  const { header, manifest } = backup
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
    `with the new ID ${clusterId}.\n${describeLoss(restored)}Make sure that no node of the old cluster runs. ${next}`
  )
}
