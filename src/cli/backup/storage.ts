/**
 * `plasma backup list` and `plasma backup keygen`, and the flags with which a command reads from a
 * bucket or decrypts.
 */

import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import type { Command } from 'commander'
import { generateKeyPair } from '../../node/backup/encryption.ts'
import { fileError, isObjectUrl } from '../../node/backup/file.ts'
import type { S3Config } from '../../node/config/schema.ts'
import { NodeError } from '../../node/error.ts'
import { readFlagFile } from '../auth/credentials.ts'
import { programFormat } from '../config-format.ts'
import { formatSize, outputOf, printNotice } from '../output.ts'

export const CONFIG_FLAG = [
  '-c, --config <path>',
  'a config file or directory whose backup.s3 says how to reach the storage',
] as const

/** Returns the first section `backup.s3` in the configs at a path. */
export async function s3ConfigAt(path: string | undefined): Promise<S3Config | undefined> {
  if (path === undefined) return undefined
  const { loadNodeConfigs } = await import('../node-configs.ts')
  const [s3] = loadNodeConfigs(await programFormat(), path, []).flatMap(
    ({ config }) => config.backup.s3 ?? [],
  )
  if (s3 === undefined)
    throw new NodeError(
      `${path} has no section backup.s3; name a config that has one, or list the files of backup.directory with ls`,
    )
  return s3
}

/**
 * Reads the key of `--identity`. On the standard input, it need not be saved on a node's machine.
 */
export const readIdentity = async (file: string | undefined): Promise<string | undefined> =>
  file === '-' ? text(process.stdin) : readFlagFile('--identity', file)

export function addStorageCommands(backup: Command): void {
  backup
    .command('list')
    .description('List the backups in S3-compatible storage, oldest first')
    .argument('[url]', 'the folder, such as s3://backups/plasma (default: that of the config)')
    .option(...CONFIG_FLAG)
    .action(async (url: string | undefined, { config }) =>
      list(url, await s3ConfigAt(config), backup.opts()),
    )
  backup
    .command('keygen')
    .description('Create a private key for encrypted backups, and print its public key')
    .argument('<file>', 'where to save the private key')
    .action(keygen)
}

async function list(
  given: string | undefined,
  s3: S3Config | undefined,
  flags: { readonly json?: boolean },
): Promise<void> {
  const url = given ?? s3?.url ?? ''
  if (!isObjectUrl(url))
    throw new NodeError('name a folder such as s3://backups/plasma, or a config with --config')
  const folder = url.replace(/\/*$/, '/')
  const { ObjectStore } = await import('../../node/backup/bucket.ts')
  const timeOf = (name: string) => name.slice(name.lastIndexOf('_'))
  const backups = (await new ObjectStore(s3).list(folder))
    .filter(({ name }) => name.includes('.backup'))
    .sort((a, b) => timeOf(a.name).localeCompare(timeOf(b.name)))
    .map(({ name, bytes }) => ({ url: folder + name, bytes }))
  outputOf(flags).show(
    { backups },
    ['backup', ['size', 'right']],
    backups.map((each) => [each.url, formatSize(each.bytes)]),
  )
}

async function keygen(file: string): Promise<void> {
  const { identity, recipient } = await generateKeyPair()
  try {
    writeFileSync(file, `# public key: ${recipient}\n${identity}\n`, {
      flag: 'wx',
      mode: 0o600,
      flush: true,
    })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST')
      throw fileError(`cannot write ${file}`, error)
    throw new NodeError(`${file} exists, and older backups may need it; choose another name`)
  }
  console.log(recipient)
  printNotice(
    `add this public key to backup.recipients; keep ${file} away from the nodes, because no backup can be read without it`,
  )
}
