/** `plasma iam key` and `plasma iam revoke`: API keys and key pairs. */

import { writeFileSync } from 'node:fs'
import { type Command, InvalidArgumentError } from 'commander'
import colors from 'picocolors'
import { newKeyFile, publicKeyOf } from '../../client/iam/key-file.ts'
import { NodeError } from '../../node/error.ts'
import { parseNumber } from '../flags.ts'
import { type ClusterFlags, clusterCommand, type Session, withAdminSession } from '../session.ts'

interface CreateFlags extends ClusterFlags {
  readonly label?: string
  readonly scope?: string
  readonly days?: string
  readonly pair?: string
}

export function addKeyCommands(iam: Command): void {
  clusterCommand(
    iam,
    'revoke <principal>',
    'Revoke all sessions, tokens and keys of a principal',
  ).action(withAdminSession(revoke))
  const key = iam.command('key').description('Manage API keys and key pairs')
  clusterCommand(key, 'create <principal>', 'Create an API key (shown only once) or a key pair')
    .option('--pair <file>', 'create a key pair and write it to this file')
    .option('--label <text>', 'description of the key')
    .option('--scope <scope>', 'restrict the key to this scope', parseScopeFlag)
    .option('--days <number>', 'days until the key expires')
    .action(withAdminSession(create))
  clusterCommand(key, 'ls <principal>', 'List the keys of a principal')
    .alias('list')
    .action(withAdminSession(list))
  clusterCommand(
    key,
    'rm <principal> <id>',
    'Delete a key and revoke the tokens issued for it',
  ).action(withAdminSession(remove))
}

/** An unset variable in a script must not give a credential all its principal's rights. */
export function parseScopeFlag(scope: string): string {
  if (scope.trim() !== '') return scope
  throw new InvalidArgumentError(
    'The scope is empty. Leave out --scope if you want no restriction.',
  )
}

const MAX_DAYS = 100_000

async function create(
  { client, out }: Session,
  { label = '', scope, days, pair }: CreateFlags,
  principal = '',
): Promise<void> {
  const file = pair && (await newKeyFile(principal, (await client.tokens.whoAmI()).issuer))
  const expiresMs =
    days === undefined ? 0 : Date.now() + 86_400_000 * parseNumber('--days', days, MAX_DAYS)
  const { id, secret } = await client.tokens.createCredential({
    principal,
    label,
    scope: scope ?? '',
    expiresMs: BigInt(Math.round(expiresMs)),
    publicKey: file ? publicKeyOf(file) : new Uint8Array(0),
  })
  if (pair && file) writeNew(pair, `${JSON.stringify(file, null, 2)}\n`)
  out.result(
    { id, ...(secret !== '' && { secret }) },
    secret === '' ? `wrote the key pair of ${principal} to ${pair}` : secret,
  )
}

function writeNew(file: string, text: string): void {
  try {
    writeFileSync(file, text, { mode: 0o600, flag: 'wx' })
  } catch (error) {
    throw new NodeError(`cannot write ${file} (${error instanceof Error ? error.message : error})`)
  }
}

const COLUMNS = ['id', 'kind', 'label', 'scope', 'expires']

async function list({ client, out }: Session, _: ClusterFlags, principal = ''): Promise<void> {
  const credentials = await client.tokens.credentials(principal)
  const rows = credentials.map(({ id, kind, label, scope, expiresMs }) => {
    return [id, kind, label, scope, formatExpiry(Number(expiresMs))]
  })
  out.show(credentials, COLUMNS, rows)
}

function formatExpiry(expiresMs: number): string {
  if (expiresMs === 0) return 'never'
  const date = new Date(expiresMs).toISOString()
  return expiresMs > Date.now() ? date : colors.red(`${date} (expired)`)
}

async function revoke({ client }: Session, _: ClusterFlags, principal = ''): Promise<void> {
  await client.tokens.revokeAll(principal)
}

async function remove(
  { client }: Session,
  _: ClusterFlags,
  principal = '',
  id = '',
): Promise<void> {
  await client.tokens.deleteCredential({ principal, id })
}
