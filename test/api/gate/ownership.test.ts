/**
 * Every data and admin call requires the owner and permission listed in docs/internals/security.md,
 * and isolates tenants.
 */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { AdminDefinition } from '../../../generated/proto/flaredb/v1/flaredb.ts'
import { ANONYMOUS } from '../../../src/api/access/rule.ts'
import { encodeRecord, recordKey } from '../../../src/api/iam/state/policy-rows.ts'
import { success } from '../../../src/core/access/outcome.ts'
import type { ServiceDefinition } from '../../../src/rpc/grpc/service.ts'
import { Code } from '../../../src/rpc/grpc/status.ts'
import { GrpcCaller } from '../../support/grpc-caller.ts'
import { MONITORING_PAGES, PUBLIC_PAGES } from '../../support/http-routes.ts'
import type { IamServer } from '../../support/iam-server.ts'
import { account, binding, project, role, user } from '../../support/policy-requests.ts'
import { RPCS } from '../../support/rpcs.ts'
import { RULES } from '../../support/services.ts'
import { inProject, runTwoTenants } from '../../support/two-tenants.ts'
import { PEER } from '../../support/unused.ts'

const ROOT = join(import.meta.dirname, '../../..')
const PAGE = readFileSync(join(ROOT, 'docs/internals/security.md'), 'utf8')
const SECTION =
  PAGE.split(/^## /m).find((section) => section.startsWith('Data objects and routes')) ?? ''
const DATA_RPCS = RPCS.filter((rpc) => !rpc.startsWith('iam.'))

const DOCUMENTED = new Map(
  [...SECTION.matchAll(/^\| `([\w.]+)`: (.+) \| (\w+) \| (.+) \|$/gm)].flatMap(
    ([, service, methods = '', owner = '', requires = '']) =>
      methods.split(', ').map((name) => [`${service}/${name.slice(1, -1)}`, { owner, requires }]),
  ),
)

const EMPTY_REQUESTS = new Map<string, object>()
for (const file of globSync('generated/proto/**/*.ts', { cwd: ROOT })) {
  for (const [name, value] of Object.entries(await import(join(ROOT, file)))) {
    if (!name.endsWith('Definition')) continue
    const { fullName, methods } = value as ServiceDefinition
    for (const method of Object.values(methods)) {
      EMPTY_REQUESTS.set(`${fullName}/${method.name}`, method.requestType.decode(new Uint8Array()))
    }
  }
}

/** Builds a request for resources of project shop, setting the fields of every method. */
function requestOf(rpc: string, overrides: object = {}): object {
  const keys = { key: Buffer.from('shop/a'), rangeEnd: Buffer.alloc(0) }
  return {
    ...EMPTY_REQUESTS.get(rpc),
    ...keys,
    namespace: 'shop',
    kind: 'shop',
    queue: 'shop',
    name: rpc.startsWith('v3') ? keys.key : 'shop',
    leader: keys,
    compare: [keys],
    mutations: [{ namespace: 'shop' }],
    keys: [{ namespace: 'shop' }],
    selections: [false, true].map((isPrefix) => ({ kind: 'shop', key: 'a', isPrefix })),
    requestUnion: { $case: 'createRequest', value: { ...keys, ...overrides } },
    ...overrides,
  }
}

it('docs/internals/security.md records every call and route, with what the gate requires', () => {
  assert.deepEqual([...DOCUMENTED.keys()].sort(), [...DATA_RPCS].sort())
  for (const [rpc, { owner, requires }] of DOCUMENTED) {
    const rule = RULES.get(rpc)
    assert.ok(rule !== undefined, `${rpc} has no rule`)
    assert.equal(rule === ANONYMOUS, requires === 'no authentication', rpc)
    if (rule === ANONYMOUS) continue
    const required = rule(requestOf(rpc))
    assert.equal(required.length === 0, requires.startsWith('any principal'), rpc)
    for (const { action, resource } of required) {
      assert.ok(requires.includes(`\`${action}\``), `${rpc} requires ${action}`)
      assert.equal(resource.kind, owner, rpc)
    }
  }
  const pages = [...MONITORING_PAGES, ...Object.keys(PUBLIC_PAGES)].filter(
    (path) => !/oauth/.test(path),
  )
  for (const path of pages) assert.ok(SECTION.includes(`\`/${path.split('/')[1]}\``), path)
})

describe('two tenants', { timeout: 120_000 }, () => {
  let node: IamServer
  let grpc: GrpcCaller
  before(async () => {
    node = await runTwoTenants(
      ...['greedy', 'watcher'].map(account),
      project('acme/greedy'),
      inProject('greedy', 'greedy', 'ProjectAdmin'),
      role('watch', { actions: ['*:*:watch'], resources: ['*'] }),
      binding('watcher', user('watcher'), 'watch'),
    )
    // A change can no longer add these patterns, but earlier releases have stored them.
    const value = encodeRecord(project('acme/greedy', 'system/*', 'lease/*'))
    const rows = [{ key: recordKey('project', 'acme/greedy'), value }]
    assert.ok((await node.policy.store.change([], () => success({ rows, value: undefined }))).ok)
    await node.policy.newest()
    grpc = new GrpcCaller(node.endpoint)
  })
  after(async () => {
    grpc.close()
    await node.close()
  })

  async function admits(userId: string, rpc: string, overrides: object = {}): Promise<boolean> {
    const [service = '', name = ''] = rpc.split('/')
    const fields = { authorization: `Bearer ${userId}` }
    const call = { method: { service, name }, fields, peer: PEER, caller: undefined }
    const rejection = await node.gate.admit(call, requestOf(rpc, overrides))
    if (rejection !== undefined)
      assert.equal(rejection.code, Code.PERMISSION_DENIED, rejection.message)
    return rejection === undefined
  }

  it("no call reaches another tenant's objects or the system's", async () => {
    for (const [rpc, { owner, requires }] of DOCUMENTED) {
      const open = /^(any principal|no authentication)/.test(requires)
      assert.equal(await admits('root', rpc), true, rpc)
      assert.equal(await admits('nobody', rpc), open, rpc)
      // Lease ownership is checked by the handlers; see lease-tenancy.test.ts.
      if (owner === 'lease') continue
      for (const userId of ['bank-admin', 'greedy'])
        assert.equal(await admits(userId, rpc), open, rpc)
      if (owner === 'system') assert.equal(await admits('acme-admin', rpc), open, rpc)
    }
  })

  it('a transaction needs the permission for the namespace of every key', async () => {
    const own = [{ namespace: 'shop' }]
    for (const rpc of ['Commit', 'Retry', 'Release'].map((name) => `flaredb.v1.Txn/${name}`)) {
      assert.equal(await admits('shop-admin', rpc, { keys: own, mutations: own }), true, rpc)
      for (const namespace of ['bank', '']) {
        const keys = [...own, { namespace }]
        assert.equal(await admits('shop-admin', rpc, { keys, mutations: keys }), false, rpc)
      }
    }
  })

  it('a tenant lists alarms, as a health check does, but does not change them', async () => {
    const alarm = (action: number) =>
      admits('shop-admin', 'etcdserverpb.Maintenance/Alarm', { action })
    assert.deepEqual([await alarm(0), await alarm(1), await alarm(2)], [true, false, false])
  })

  it('resource patterns do not move leases into a project', async () => {
    const { id } = await node.clientAs('root').lease.grant(600)
    await assert.rejects(node.clientAs('greedy').lease.revoke(id), /permission denied/)
  })

  it('previous values in a watch need the permission to read', async () => {
    for (const rpc of ['etcdserverpb.Watch/Watch', 'flaredb.v1.Kv/Watch']) {
      assert.equal(await admits('watcher', rpc), true)
      assert.equal(await admits('watcher', rpc, { prevKv: true, previous: true }), false)
    }
  })

  const { fullName, methods } = AdminDefinition
  const metadataFor = (userId: string) => ({ authorization: `Bearer ${userId}` })

  it('only the system takes timestamps in bulk', async () => {
    const reserve = (userId: string, count: number) =>
      grpc.call(fullName, methods.timestamps, { count }, metadataFor(userId))
    await reserve('nobody', 1024)
    await assert.rejects(reserve('acme-admin', 1025), /may not flare:timestamp:reserve/)
    await Promise.all([reserve('root', 2 ** 20), reserve('root', 2 ** 20)])
  })

  it('a tenant cannot remove the limits of its namespace', async () => {
    const name = 'shop'
    const create = () =>
      grpc.call(fullName, methods.createNamespace, { name, mode: 0 }, metadataFor('shop-admin'))
    const drop = (userId: string) =>
      grpc.call(fullName, methods.dropNamespace, { name }, metadataFor(userId))
    const limit = (userId: string, maxKeys: bigint) =>
      grpc.call(
        fullName,
        methods.limitNamespace,
        { name, maxKeys, maxBytes: undefined },
        metadataFor(userId),
      )
    await create()
    await limit('root', 10n)
    for (const userId of ['shop-admin', 'acme-admin']) {
      await assert.rejects(limit(userId, 0n), /PERMISSION_DENIED/)
      await assert.rejects(drop(userId), /namespace shop has limits/)
    }
    await drop('root')
    await create()
    await drop('shop-admin')
  })
})

it('a malformed name of a queue does not spare a worker its permission', () => {
  for (const rpc of ['plasma.v1.Actors/Poll', 'plasma.v1.Actors/Report']) {
    const rule = RULES.get(rpc)
    assert.ok(typeof rule === 'function')
    assert.equal(rule(requestOf(rpc, { queue: 'a/*' }))[0]?.action, 'actor:queue:work')
  }
})
