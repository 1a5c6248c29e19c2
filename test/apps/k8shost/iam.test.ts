/** The server's use of IAM and Chainfire, with its real permissions and without Kubernetes. */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { PlasmaClient } from 'plasma-cluster/client'
import { requestApi } from '../../../apps/k8shost/api-client.ts'
import { ACCOUNT_PREFIX, objectPrefix, ROOT } from '../../../apps/k8shost/names.ts'
import { issueToken } from '../../../apps/k8shost/planes.ts'
import type { ServerConfig } from '../../../apps/k8shost/server/config.ts'
import { loadRecord, removeStorage, replaceApiKey } from '../../../apps/k8shost/server/storage.ts'
import { serveWebhooks } from '../../../apps/k8shost/server/webhooks.ts'
import { SERVER_PERMISSIONS } from '../../../apps/k8shost/setup.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { SYSTEM_CLOCK } from '../../../src/runtime/threads/system.ts'
import { type IamServer, startAuthenticatingServer } from '../../support/iam-server.ts'
import {
  account,
  authorizeRequestOf,
  binding,
  org,
  project,
  role,
  user,
} from '../../support/policy-requests.ts'
import { NOTE, unwrap } from '../../support/token-cluster.ts'

const KEY = 'acme/shop/dev'
const SHOP = { org: 'acme', project: 'shop' }
const HOST = '127.0.0.1'
const CONFIG = { host: HOST, advertise: HOST, ports: { first: 7000, last: 7100 } } as ServerConfig

let node: IamServer
let server: PlasmaClient

async function keyOf(id: string, scope = ''): Promise<string> {
  const key = {
    principal: user(id),
    scope,
    label: '',
    publicKey: undefined,
    createdMs: 0,
    expiresMs: 0,
  }
  return unwrap(await node.tokens.credentials.create(key, NOTE)).secret ?? ''
}

before(async () => {
  node = await startAuthenticatingServer(
    SYSTEM_CLOCK,
    ...['root', 'server', 'ada', 'ed', 'vic'].map(account),
    org('acme'),
    project('acme/shop'),
    role('server', ...SERVER_PERMISSIONS),
    role('editor', { actions: ['k8s:objects:*', 'k8s:secrets:*'], resources: ['*'] }),
    role('access', { actions: ['k8s:access:admin'], resources: ['*'] }),
    binding('root', user('root'), 'SystemAdmin'),
    binding('server', user('server'), 'server'),
    binding('acme/shop/ada', user('ada'), 'ProjectAdmin', SHOP),
    binding('acme/shop/ed', user('ed'), 'editor', SHOP),
    binding('acme/shop/vic', user('vic'), 'access', SHOP, 'deny'),
  )
  server = node.clientAs(await keyOf('server'))
})
after(() => node.close())

test("a tenant cannot find a control plane's account, and so cannot block its start or deletion", async () => {
  const ada = node.clientAs(await keyOf('ada'))
  const record = await loadRecord(server, CONFIG, 'p1')
  const earlier = node.clientAs(await replaceApiKey(server, 'p1', record))
  const candidates = [`${ACCOUNT_PREFIX}p1`]
  for (const [action, kind, id] of [
    ['chainfire:lease:grant', 'vm', 'x'],
    ['chainfire:lease:grant', 'lease', '1'],
    ['chainfire:kv:read', 'key', `${objectPrefix('p1')}/a`],
  ] as const) {
    const query = authorizeRequestOf(undefined, action, {
      kind,
      id,
      orgId: 'acme',
      projectId: 'shop',
    })
    const found = await ada.iam.whoCan({ ...query, pageSize: 100, pageToken: '' }).catch(() => {})
    candidates.push(...(found?.principals ?? []).map(({ id }) => id))
  }
  assert.ok(candidates.includes('ada'))
  for (const id of candidates) {
    const principal = { kind: 'service-account', id } as const
    await assert.rejects(ada.iam.create(binding('acme/shop/x', principal, 'ProjectViewer', SHOP)))
  }

  assert.deepEqual(await loadRecord(server, CONFIG, 'p1'), record)
  const { kv, lease } = node.clientAs(await replaceApiKey(server, 'p1', record))
  await kv.put(`${objectPrefix('p1')}/a`, '', { lease: (await lease.grant(600)).id })
  await assert.rejects(kv.put(`${objectPrefix('p10')}/a`, ''), { codeName: 'PERMISSION_DENIED' })
  await assert.rejects(earlier.kv.put(`${objectPrefix('p1')}/a`, ''), {
    codeName: 'UNAUTHENTICATED',
  })
  await removeStorage(server, 'p1')
  await removeStorage(server, 'p1')
  assert.equal((await server.kv.get(ROOT, { prefix: true })).count, 0)
})

test('a review needs each permission, and one that IAM cannot parse is denied', async (t) => {
  const { pki } = await loadRecord(server, CONFIG, 'p2')
  const webhooks = await serveWebhooks(server, KEY, pki.leaves.serving, NOOP_LOG)
  t.after(() => {
    webhooks.close()
    return removeStorage(server, 'p2')
  })
  const review = async (id: string, namespace: string, scope = '') => {
    const spec = {
      user: `plasma:user/${id}`,
      extra: { 'plasma/scope': [scope] },
      resourceAttributes: { verb: 'create', resource: 'secrets', namespace },
    }
    const options = { ca: pki.ca.cert, headers: { authorization: `Bearer ${webhooks.token}` } }
    const body = { apiVersion: 'v1', kind: 'SubjectAccessReview', spec }
    const { status } = JSON.parse((await requestApi(webhooks.url, options, body)).text)
    return status.allowed ? 'allowed' : status.denied ? 'denied' : 'RBAC'
  }
  assert.equal(await review('ada', 'kube-system'), 'allowed')
  assert.equal(await review('ed', 'web'), 'allowed')
  assert.equal(await review('ed', 'kube-system'), 'RBAC')
  assert.equal(await review('vic', 'web'), 'RBAC')
  assert.equal(await review('vic', 'kube-system'), 'denied')
  assert.equal(await review('absent', 'web'), 'RBAC')
  assert.equal(await review('', 'web'), 'denied')
  assert.equal(await review('ada', 'web', '@@'), 'denied')
})

test('a credential with a narrower scope gets advice instead of a token', async () => {
  await issueToken(server, KEY, await keyOf('ed', 'k8s:*'))
  const narrow = await keyOf('ed', 'k8s:objects:read')
  await assert.rejects(issueToken(server, KEY, narrow), /scope includes "k8s:.*kubectl --token/)
})
