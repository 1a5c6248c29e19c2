/** Prepares a program that runs beside a cluster: its service account, API key and config file. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import type { PlasmaClient } from '../client/connect.ts'
import { CallFailed } from '../client/failure.ts'
import type { Change } from '../client/iam/client.ts'
import type { PolicyRecord } from '../core/iam/policy/records.ts'
import type { Permission } from '../core/iam/types.ts'
import { CommandError } from './error.ts'
import { type ConnectionFlags, parseEndpoints } from './flags.ts'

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
 * Creates the account unless it exists, sets its role's permissions, and writes a new API key and a
 * config with the endpoints and TLS files of `flags`. Returns the files. Throws `CommandError` if one
 * of them exists, and `CallFailed`.
 */
export async function setUpService(
  client: PlasmaClient,
  flags: ConnectionFlags,
  { account, permissions, file, settings }: ServiceSetup,
): Promise<readonly string[]> {
  const keyFile = `${file.replace(/\.ya?ml$/, '')}.key`
  const existing = [file, keyFile].find(existsSync)
  if (existing !== undefined) {
    throw new CommandError(`${existing} exists; remove it, or choose another directory`)
  }
  await createAccount(client, account, permissions)
  const { secret } = await client.tokens.createCredential({
    principal: `service-account/${account}`,
    label: basename(file),
    scope: '',
    expiresMs: 0n,
    publicKey: new Uint8Array(0),
  })
  const tlsFiles = (['cacert', 'cert', 'key'] as const).flatMap((name) => {
    const path = flags[name]
    return path === undefined ? [] : `  ${name}: ${JSON.stringify(resolve(path))}`
  })
  const section = [
    'cluster:',
    `  endpoints: ${JSON.stringify(parseEndpoints(flags))}`,
    ...tlsFiles,
    `  tokenFile: ${basename(keyFile)}`,
  ]
  try {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(keyFile, `${secret}\n`, { mode: 0o600, flag: 'wx' })
    writeFileSync(file, `${section.join('\n')}\n${settings}`, { flag: 'wx' })
  } catch (error) {
    throw new CommandError(`cannot write ${file}: ${(error as Error).message}`)
  }
  return [file, keyFile]
}

async function createAccount(
  { iam }: PlasmaClient,
  id: string,
  permissions: readonly Permission[],
): Promise<void> {
  const principal = { kind: 'service-account', id } as const
  const records: PolicyRecord[] = [
    { of: 'service-account', record: { id, title: '', disabled: false, deleted: false } },
    { of: 'role', record: { id, title: '', permissions } },
    { of: 'binding', record: { id, principal, role: id, scope: {}, effect: 'allow' } },
  ]
  const changes: Change[] = []
  for (const record of records) {
    const stored = await iam.record(record.of, id).catch((error: unknown) => {
      if (error instanceof CallFailed && error.codeName === 'NOT_FOUND') return undefined
      throw error
    })
    if (stored === undefined) changes.push({ record })
    else if (record.of === 'role') changes.push({ record, revision: stored.revision })
  }
  await iam.write(changes)
}
