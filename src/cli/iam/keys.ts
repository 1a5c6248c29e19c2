/** `plasma iam key`: API keys and key pairs of principals. */

import { writeFileSync } from 'node:fs'
import type { Command } from 'commander'
import colors from 'picocolors'
import { newKeyFile, publicKeyOf } from '../../client/key-file.ts'
import { NodeRefused } from '../../node/refused.ts'
import { numberOf } from '../flare/run.ts'
import { asSomebody, type ClusterFlags, type IamSession, withClusterFlags } from './cluster.ts'

interface CreateFlags extends ClusterFlags {
  readonly label?: string
  readonly scope?: string
  readonly days?: string
  readonly pair?: string
}

export function addKeyCommands(iam: Command): void {
  withClusterFlags(
    iam
      .command('revoke <principal>')
      .description('end all that a principal was given until now: logins, tokens, keys'),
  ).action(asSomebody(revoke))
  const key = iam.command('key').description('API keys and key pairs')
  const add = (text: string, description: string): Command =>
    withClusterFlags(key.command(text).description(description))
  add('create <principal>', 'make an API key, which is shown once; or a key pair, for a file')
    .option('--pair <file>', 'make a key pair, and write it there')
    .option('--label <text>', 'where it is used')
    .option('--scope <scope>', 'it may do no more than this')
    .option('--days <number>', 'it ends after so long')
    .action(asSomebody(create))
  add('ls <principal>', 'all that a principal may prove itself with').action(asSomebody(list))
  add('rm <principal> <id>', 'end a key, and all tokens that it gave').action(asSomebody(remove))
}

const DAYS_MAX = 100_000

async function create(
  { client, out }: IamSession,
  { label = '', scope = '', days, pair }: CreateFlags,
  principal = '',
): Promise<void> {
  const file = pair && (await newKeyFile(principal, (await client.tokens.whoAmI()).issuer))
  const lastsMs =
    days === undefined ? 0 : Date.now() + 86_400_000 * numberOf('--days', days, DAYS_MAX)
  const { id, secret } = await client.tokens.createCredential({
    principal,
    label,
    scope,
    expiresMs: BigInt(Math.round(lastsMs)),
    publicKey: file ? publicKeyOf(file) : new Uint8Array(0),
  })
  if (pair && file) writeNew(pair, `${JSON.stringify(file, null, 2)}\n`)
  if (out.json) out.line({ id, ...(secret !== '' && { secret }) })
  else console.log(secret === '' ? `${pair} proves who is ${principal}` : secret)
}

function writeNew(file: string, text: string): void {
  try {
    writeFileSync(file, text, { mode: 0o600, flag: 'wx' })
  } catch (error) {
    throw new NodeRefused(
      `${file} cannot be written (${error instanceof Error ? error.message : error})`,
    )
  }
}

const COLUMNS = [
  ['id', 'left'],
  ['kind', 'left'],
  ['label', 'left'],
  ['scope', 'left'],
  ['good until', 'left'],
] as const

async function list({ client, out }: IamSession, _: ClusterFlags, principal = ''): Promise<void> {
  const credentials = await client.tokens.credentials(principal)
  const rows = credentials.map(({ id, kind, label, scope, expiresMs }) => {
    return [id, kind, label, scope, untilOf(Number(expiresMs))]
  })
  out.show(credentials, COLUMNS, rows)
}

function untilOf(expiresMs: number): string {
  if (expiresMs === 0) return 'it is removed'
  const date = new Date(expiresMs).toISOString()
  return expiresMs > Date.now() ? date : colors.red(`over since ${date}`)
}

async function revoke({ client }: IamSession, _: ClusterFlags, principal = ''): Promise<void> {
  await client.tokens.revokeAll(principal)
}

async function remove(
  { client }: IamSession,
  _: ClusterFlags,
  principal = '',
  id = '',
): Promise<void> {
  await client.tokens.deleteCredential({ principal, id })
}
