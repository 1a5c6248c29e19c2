/** Prepares a program that runs beside a cluster: its service account, API key and config file. */

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { deepCopy } from '../../base/deep-copy.ts'
import type { PlasmaClient } from '../../client/connect.ts'
import { CallFailed } from '../../client/failure.ts'
import type { Change } from '../../client/iam/client.ts'
import type { Permission } from '../../core/access/types.ts'
import type { PolicyRecord } from '../../core/iam/policy/records.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import { CommandError } from '../error.ts'
import { type ConnectionFlags, parseEndpoints } from '../flags.ts'
import { shareableTlsFiles } from '../local-node.ts'
import type { Output } from '../output.ts'

/**
 * The service account, permissions and config file to set up for a program that needs access to the
 * cluster.
 */
export interface ServiceSetup {
  /** The ID of the service account, its role and their binding, which belong to the system. */
  readonly account: string
  readonly permissions: readonly Permission[]
  /** The config file to write. The API key is written beside it, with the extension `.key`. */
  readonly file: string
  /** The YAML that follows the `cluster` section. */
  readonly settings: string
}

/**
 * Gives a program access to the cluster. Creates its service account unless that exists, sets the
 * permissions of its role, and writes a config file and a new API key. The config has the endpoints
 * and the `shareableTlsFiles` of `flags`. Returns the paths of the config and the key.
 *
 * Throws `CallFailed` if a request fails. Throws `CommandError` if a file exists or cannot be
 * written, or if an IAM record with the account's ID has another purpose. A failure leaves no file,
 * and revokes the key.
 */
export async function setUpService(
  client: PlasmaClient,
  given: ConnectionFlags,
  { account, permissions, file, settings }: ServiceSetup,
): Promise<readonly string[]> {
  const flags = deepCopy(given)
  if (account === '' || account.includes('/')) {
    throw new CommandError(`"${account}" is not the ID of a system account, such as vmc-agent`)
  }
  const keyFile = `${file.replace(/\.ya?ml$/, '')}.key`
  const existing = [file, keyFile].find(existsSync)
  if (existing !== undefined) {
    throw new CommandError(`${existing} exists; remove it, or choose another directory`)
  }
  await createAccount(client, account, permissions)
  const principal = `service-account/${account}`
  const { id, secret } = await client.tokens.createCredential({
    principal,
    label: basename(file),
    scope: '',
    expiresMs: 0n,
    publicKey: new Uint8Array(0),
  })
  try {
    makeDirectory(dirname(file))
    createFiles([
      { path: keyFile, text: `${secret}\n`, mode: 0o600 },
      { path: file, text: `${await clusterText(flags, keyFile)}${settings}`, mode: 0o666 },
    ])
  } catch (error) {
    const advice = await client.tokens.deleteCredential({ principal, id }).then(
      () => 'choose another directory',
      () => `revoke the unused key ${id} of ${principal}`,
    )
    throw new CommandError(`cannot write ${file}: ${(error as Error).message}; ${advice}`)
  }
  return [file, keyFile]
}

/**
 * Prints the files of `setUpService`, and how to start `command` with the first one as its config.
 */
export function printSetup(out: Output, files: readonly string[], command: string): void {
  const lines = [...files.map((file) => `wrote ${file}`), `start it: ${command} -c ${files[0]}`]
  out.result({ files }, lines.join('\n'))
}

async function clusterText(flags: ConnectionFlags, keyFile: string): Promise<string> {
  const files = await shareableTlsFiles(flags)
  const tlsFiles = files.map(([name, path]) => `  ${name}: ${JSON.stringify(path)}\n`)
  const endpoints = `  endpoints: ${JSON.stringify(parseEndpoints(flags))}\n`
  const tokenFile = `  tokenFile: ${JSON.stringify(basename(keyFile))}\n`
  return ['cluster:\n', endpoints, ...tlsFiles, tokenFile].join('')
}

/** Creates all files or none. */
function createFiles(files: readonly { path: string; text: string; mode: number }[]): void {
  const created: string[] = []
  try {
    for (const { path, text, mode } of files) {
      writeFileSync(path, '', { mode, flag: 'wx' })
      created.push(path)
      writeFileSync(path, text)
    }
  } catch (error) {
    for (const path of created) rmSync(path, { force: true })
    throw error
  }
}

/**
 * A service account, a role with these permissions, and their binding on the system. All have the
 * ID `id`.
 */
export function serviceAccountRecords(
  id: string,
  permissions: readonly Permission[],
  title = '',
): PolicyRecord[] {
  const principal = { kind: 'service-account', id } as const
  return [
    { of: 'service-account', record: { id, title, disabled: false, deleted: false } },
    { of: 'role', record: { id, title, permissions: deepCopy(permissions) } },
    { of: 'binding', record: { id, principal, role: id, scope: {}, effect: 'allow' } },
  ]
}

async function createAccount(
  { iam }: PlasmaClient,
  id: string,
  permissions: readonly Permission[],
): Promise<void> {
  const changes: Change[] = []
  const found: PolicyRecord[] = []
  for (const record of serviceAccountRecords(id, permissions)) {
    const stored = await iam.record(record.of, id).catch((error: unknown) => {
      if (error instanceof CallFailed && error.codeName === 'NOT_FOUND') return undefined
      throw error
    })
    if (stored === undefined) changes.push({ record })
    else found.push(stored.record)
    if (stored && record.of === 'role') changes.push({ record, revision: stored.revision })
  }
  for (const record of found) {
    const conflict = conflictOf(record, found)
    if (conflict !== undefined) throw new CommandError(`${record.of}/${id} ${conflict}`)
  }
  await iam.write(changes)
}

/** Why an existing record cannot be used. An operator may have added a condition or an expiry. */
function conflictOf({ of, record }: PolicyRecord, found: readonly PolicyRecord[]) {
  if (of === 'service-account') return record.disabled ? 'is disabled; enable it first' : undefined
  if (of === 'binding') {
    const { id, principal, role, scope, effect } = record
    const isOwn = principal.kind === 'service-account' && principal.id === id && role === id
    if (isOwn && effect === 'allow' && (scope.org ?? scope.resource) === undefined) return undefined
    return `does not grant role/${id} to service-account/${id} on the system; delete it first`
  }
  // Changing another role of that name would give its holders the service's permissions.
  const isBound = found.some((each) => each.of === 'binding')
  return isBound ? undefined : `exists without binding/${record.id}; delete it first`
}
