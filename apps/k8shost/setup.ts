/** Creates the server's account, the roles for users, and the server's config. */

import { join } from 'node:path'
import { type ClusterFlags, CommandError, setUpService } from 'plasma-cluster/cli'
import type { PlasmaClient } from 'plasma-cluster/client'
import { ACCOUNT_PREFIX, API_RESOURCE, REGISTRY_KEY, REGISTRY_KIND, ROOT } from './names.ts'
import { isAdvertisable } from './server/config.ts'
import { requireSupport } from './server/server.ts'
import { unless } from './server/storage.ts'

const allow = (resource: string, ...actions: string[]) => ({ actions, resources: [resource] })

/** It can grant only what it holds, so the accounts that it creates are confined to its keys. */
export const SERVER_PERMISSIONS = [
  allow(`key/${ROOT}*`, 'chainfire:kv:*'),
  allow('*', 'chainfire:lease:grant', 'chainfire:lease:keep-alive', 'chainfire:lease:revoke'),
  allow('*', 'chainfire:member:read'),
  allow(`actor/${REGISTRY_KIND}/${REGISTRY_KEY}`, 'actor:durable:call', 'actor:durable:subscribe'),
  allow(`${API_RESOURCE}/*`, 'iam:decision:ask'),
  ...['service-account', 'role', 'binding'].map((kind) =>
    allow(`${kind}/${ACCOUNT_PREFIX}*`, `iam:${kind}:create`, `iam:${kind}:delete`),
  ),
  allow(`service-account/${ACCOUNT_PREFIX}*`, 'iam:credential:*'),
]

const CONNECT = ['k8s:cluster:get', 'k8s:cluster:connect']
const USER_ROLES = [
  ['KubernetesUser', 'Connects to control planes', CONNECT],
  [
    'KubernetesViewer',
    'Reads Kubernetes objects, except Secrets',
    [...CONNECT, 'k8s:objects:read'],
  ],
  ['KubernetesEditor', 'Runs workloads', [...CONNECT, 'k8s:objects:*', 'k8s:secrets:*']],
  ['KubernetesAdmin', 'Full access to control planes', ['k8s:*']],
] as const

export interface SetupFlags extends ClusterFlags {
  readonly advertise?: string
}

/** Keeps the users' roles if they exist. Returns the paths of the config and the API key. */
export async function setUp(
  client: PlasmaClient,
  flags: SetupFlags,
  directory: string,
): Promise<readonly string[]> {
  const { advertise } = flags
  if (advertise !== undefined && !isAdvertisable(advertise)) {
    throw new CommandError(`--advertise ${advertise} is not a host name or the address of a host`)
  }
  await requireSupport(client)
  for (const [id, title, actions] of USER_ROLES) {
    const record = { id, title, permissions: [allow('*', ...actions)] }
    await unless('ALREADY_EXISTS', client.iam.create({ of: 'role', record }))
  }
  const address =
    advertise === undefined
      ? 'host: 127.0.0.1'
      : `host: "${advertise.includes(':') ? '::' : '0.0.0.0'}"\nadvertise: "${advertise}"`
  return setUpService(client, flags, {
    account: 'k8shost-server',
    permissions: SERVER_PERMISSIONS,
    file: join(directory, 'k8shost.yaml'),
    settings: `data: ./data\n${address}\n`,
  })
}
