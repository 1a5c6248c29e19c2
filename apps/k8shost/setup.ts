/** Creates the server's account, the roles for users, and the server's config. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { CommandError } from 'plasma/cli'
import type { PlasmaClient } from 'plasma/client'
import { stringify } from 'yaml'
import { API_RESOURCE, accountId, REGISTRY_KEY, REGISTRY_KIND, ROOT } from './names.ts'
import { isAdvertisable } from './server/config.ts'
import { requireSupport } from './server/server.ts'
import { createAccount, createApiKey, unless } from './server/storage.ts'

const ACCOUNT = 'k8shost-server'
const KEY_FILE = 'api-key'

const allow = (resource: string, ...actions: string[]) => ({ actions, resources: [resource] })

/** It can grant only what it holds, so the accounts that it creates are confined to its keys. */
const SERVER_PERMISSIONS = [
  allow(`key/${ROOT}*`, 'chainfire:kv:*'),
  allow('*', 'chainfire:lease:grant', 'chainfire:lease:keep-alive', 'chainfire:lease:revoke'),
  allow('*', 'chainfire:member:read'),
  allow(`actor/${REGISTRY_KIND}/${REGISTRY_KEY}`, 'actor:durable:call', 'actor:durable:read'),
  allow(`${API_RESOURCE}/*`, 'iam:decision:ask'),
  ...['service-account', 'role', 'binding'].map((kind) =>
    allow(`${kind}/${accountId('*')}`, `iam:${kind}:create`, `iam:${kind}:delete`),
  ),
  allow(`service-account/${accountId('*')}`, 'iam:credential:*'),
]

const CONNECT = ['k8s:cluster:get', 'k8s:cluster:connect']
const USER_ROLES = [
  ['KubernetesUser', 'Connects to control planes', CONNECT],
  ['KubernetesViewer', 'Reads Kubernetes objects, except Secrets', [...CONNECT, 'k8s:objects:read']],
  ['KubernetesEditor', 'Runs workloads', [...CONNECT, 'k8s:objects:*', 'k8s:secrets:*']],
  ['KubernetesAdmin', 'Full access to control planes', ['k8s:*']],
] as const

export interface SetupOptions {
  readonly endpoints: readonly string[]
  /** The paths of TLS files. */
  readonly cacert?: string | undefined
  readonly cert?: string | undefined
  readonly key?: string | undefined
  readonly advertise?: string | undefined
}

/** Keeps the IAM records that exist, and adds an API key. Returns the path of the config file. */
export async function setUp(
  client: PlasmaClient,
  directory: string,
  { endpoints, cacert, cert, key, advertise }: SetupOptions,
): Promise<string> {
  const [file, keyFile] = [join(directory, 'k8shost.yaml'), join(directory, KEY_FILE)]
  const existing = [file, keyFile].find((path) => existsSync(path))
  if (existing) throw new CommandError(`${existing} exists; remove it, or choose another directory`)
  if (advertise !== undefined && !isAdvertisable(advertise)) {
    throw new CommandError(`--advertise ${advertise} is not a host name or the address of a host`)
  }
  await requireSupport(client)
  await createAccount(client, ACCOUNT, 'k8shost-server', SERVER_PERMISSIONS)
  for (const [id, title, actions] of USER_ROLES) {
    const record = { id, title, permissions: [allow('*', ...actions)] }
    await unless('ALREADY_EXISTS', client.iam.create({ of: 'role', record }))
  }
  const tls = Object.entries({ cacert, cert, key }).map(([name, path]) => [
    name,
    path && resolve(path),
  ])
  const config = {
    cluster: { endpoints, ...Object.fromEntries(tls), tokenFile: `./${KEY_FILE}` },
    data: './data',
    host: advertise === undefined ? '127.0.0.1' : advertise.includes(':') ? '::' : '0.0.0.0',
    advertise,
  }
  const apiKey = await createApiKey(client, ACCOUNT)
  try {
    mkdirSync(directory, { recursive: true })
    writeFileSync(keyFile, `${apiKey}\n`, { mode: 0o600, flag: 'wx' })
    writeFileSync(file, stringify(config))
  } catch (error) {
    throw new CommandError(`cannot write to ${directory}: ${(error as Error).message}`)
  }
  return file
}
