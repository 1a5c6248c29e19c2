/** `plasma backup` and `plasma backup verify`. */

import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { createLogUpdate } from 'log-update'
import type { BackupChunk } from '../../client/backup.ts'
import { CallFailed } from '../../client/failure.ts'
import { describeDefects } from '../../formats/backup/defects.ts'
import {
  type BackupSummary,
  copyBackup,
  fileError,
  INCOMPLETE_SUFFIX,
  isIncomplete,
  isObjectUrl,
  readBackupFile,
  saveBackupFile,
} from '../../node/backup/file.ts'
import { NodeError } from '../../node/error.ts'
import { secondsOption } from '../flags.ts'
import { useLocalNode } from '../local-node.ts'
import { EXIT, formatSize, printNotice } from '../output.ts'
import { barOf } from '../progress.ts'
import { type ClusterFlags, type Session, withAdminSession, withClusterFlags } from '../session.ts'
import { onShutdownSignal } from '../shutdown.ts'
import { addStorageCommands, CONFIG_FLAG, readIdentity, s3ConfigAt } from './storage.ts'
import { formatSummary } from './summary.ts'

interface BackupFlags extends ClusterFlags {
  readonly force?: boolean
  /** In milliseconds. */
  readonly timeout: number
}

const RENDER_INTERVAL_MS = 100
const MAX_ATTEMPTS = 3

/** The connection was lost during the download. */
class Interrupted extends CallFailed {}

export function defineCommand(backup: Command): void {
  withClusterFlags(backup)
    .argument('<file>', 'the file to create, or - for the standard output')
    .option('--force', 'replace the file if it exists')
    .addOption(secondsOption('--timeout', 'how long the node may send nothing', 60))
    .hook('preAction', async (_, command) => {
      if (!process.stdout.isTTY && command.args[0] !== '-') backup.setOptionValue('json', true)
      if (command === backup) await useLocalNode(backup)
    })
    .action(withAdminSession(create))
  backup
    .command('verify')
    .description('Check a backup file without a cluster, and print what it contains')
    .argument('<file>', 'the backup, its s3:// URL, or - for the standard input')
    .option(...CONFIG_FLAG)
    .option(
      '--identity <file>',
      'the private key of an encrypted backup, or - for the standard input',
    )
    .option('--json', 'print JSON, which is the default for a pipe')
    .action(async (file: string, { config, identity }) => {
      if (file === '-' && identity === '-')
        throw new NodeError('the standard input can have either the backup or its key; name a file')
      const access = { s3: await s3ConfigAt(config), keyFile: await readIdentity(identity) }
      const json = backup.opts().json === true || !process.stdout.isTTY
      report(console.log, file, await readBackupFile(file, undefined, undefined, access), json)
    })
  addStorageCommands(backup)
}

async function create({ client, out }: Session, flags: BackupFlags, file = ''): Promise<void> {
  if (file === '') throw new NodeError('the name of the file is empty')
  if (isObjectUrl(file))
    throw new NodeError(
      'only scheduled backups go to a bucket; set backup.s3 in the config, or name a file',
    )
  // Exiting removes the partial file.
  onShutdownSignal(() => process.exit(130))
  const download = () => withProgress(client.backup({ idleMs: flags.timeout }))
  if (file === '-') return report(console.error, file, await toStdout(download()), out.json)
  // The file that --force would replace may be the last good backup.
  const incompletePath = existsSync(file) ? file + INCOMPLETE_SUFFIX : file
  const options = { overwrite: flags.force === true, incompletePath }
  for (let attempt = 1; ; attempt++) {
    try {
      const summary = await saveBackupFile(file, download(), options)
      return report(console.log, isIncomplete(summary) ? incompletePath : file, summary, out.json)
    } catch (error) {
      if (!(error instanceof Interrupted) || attempt === MAX_ATTEMPTS) throw error
      printNotice(`${error.message}; starting again`)
    }
  }
}

function report(
  print: (text: string) => void,
  file: string,
  summary: BackupSummary,
  json: boolean,
): void {
  print(formatSummary(file, summary, json))
  if (!isIncomplete(summary)) return
  process.exitCode = EXIT.damaged
  // A script may discard the standard output.
  if (json && print !== console.error)
    console.error(`plasma: ${file} is incomplete: ${describeDefects(summary.manifest.defects)}`)
}

function toStdout(source: AsyncIterable<Uint8Array>): Promise<BackupSummary> {
  const { stdout } = process
  if (stdout.isTTY) throw new NodeError('a backup is binary; redirect the output, or name a file')
  // Other commands exit with 0 if their reader goes away, but here that leaves half a backup.
  stdout.removeAllListeners('error').on('error', () => {})
  return copyBackup(source, (bytes) =>
    new Promise<void>((resolve, reject) => {
      stdout.write(bytes, (error) => (error ? reject(error) : resolve()))
    }).catch((error: unknown) => {
      throw fileError('cannot write to the standard output', error)
    }),
  )
}

/**
 * Shows a progress bar if stderr is a terminal, and adds the node and the position to a failure.
 */
async function* withProgress(chunks: AsyncIterable<BackupChunk>): AsyncGenerator<Uint8Array> {
  const render = process.stderr.isTTY
    ? createLogUpdate(process.stderr, { showCursor: true })
    : undefined
  const startMs = performance.now()
  let renderedMs = Number.NEGATIVE_INFINITY
  let received = 0
  let share = 0
  try {
    for await (const { bytes, remainingBytes } of chunks) {
      received += bytes.length
      const nowMs = performance.now()
      if (nowMs - renderedMs >= RENDER_INTERVAL_MS) {
        renderedMs = nowMs
        // The node only estimates what remains, and may say 0 too early. The bar stands still if
        // the estimate rises.
        if (remainingBytes > 0) share = Math.max(share, received / (received + remainingBytes))
        const rate = formatSize((1000 * received) / (nowMs - startMs))
        render?.(` ${barOf(share)}  ${formatSize(received)}, ${rate}/s`)
      }
      yield bytes
    }
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error
    const { endpoint, code, message, outcome } = error
    const position = received > 0 ? ` after ${formatSize(received)}` : ''
    const isUnreachable = outcome === 'unknown' || message.startsWith('no connection')
    const fix = isUnreachable ? '; check that the node is running, or use another' : ''
    const text = `the backup from ${endpoint} failed${position}: ${message.trim()}${fix}`
    const Failure = received > 0 && outcome !== 'refused' ? Interrupted : CallFailed
    throw new Failure(endpoint, code, text, outcome)
  } finally {
    render?.clear()
  }
}
