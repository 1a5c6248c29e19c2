/** Leases of several tenants, through the gRPC services and the IAM gate. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, it, type TestContext } from 'node:test'
import {
  KVDefinition,
  PutRequest,
  type RequestOp,
} from '../../../generated/proto/etcdserverpb/kv.ts'
import { LeaseDefinition } from '../../../generated/proto/etcdserverpb/lease.ts'
import type { Command } from '../../../src/core/chainfire/kv/types.ts'
import { GrpcCaller } from '../../support/grpc-caller.ts'
import type { IamServer } from '../../support/iam-server.ts'
import { account, binding, project, role, user } from '../../support/policy-requests.ts'
import { inProject, runTwoTenants } from '../../support/two-tenants.ts'

const DENIED = /PERMISSION_DENIED/
const LEASE = LeaseDefinition.methods

describe('leases with IAM', { timeout: 120_000 }, () => {
  let node: IamServer
  let grpc: GrpcCaller
  before(async () => {
    node = await runTwoTenants(
      ...['both', 'viewer', 'restricted', 'all-leases'].map(account),
      inProject('shop', 'both', 'ProjectMember'),
      inProject('bank', 'both', 'ProjectMember'),
      inProject('shop', 'viewer', 'ProjectViewer'),
      role('secrets', {
        actions: ['chainfire:kv:read', 'chainfire:kv:delete'],
        resources: ['key/shop/secret*'],
      }),
      inProject('shop', 'restricted', 'ProjectMember'),
      inProject('shop', 'restricted', 'secrets', 'deny'),
      ...['moved', 'crowded'].flatMap((userId) => [
        account(userId),
        inProject('shop', userId, 'ProjectMember'),
      ]),
      inProject('bank', 'moved', 'ProjectMember'),
      account('squatter'),
      ...Array.from({ length: 16 }, (_, i) => `a${i}`).flatMap((name) => [
        project(`acme/${name}`),
        inProject(name, 'squatter', 'ProjectAdmin'),
        inProject(name, 'crowded', 'ProjectMember'),
      ]),
      role('leases', { actions: ['chainfire:lease:*'], resources: ['*'] }),
      binding('all-leases', user('all-leases'), 'leases'),
    )
    grpc = new GrpcCaller(node.endpoint)
  })
  after(async () => {
    grpc.close()
    await node.close()
  })

  const putOf = (key: string, overrides: Partial<PutRequest>): PutRequest => ({
    ...PutRequest.decode(new Uint8Array()),
    key: Buffer.from(key),
    ...overrides,
  })
  const nested = (op: RequestOp): RequestOp => ({
    request: { $case: 'requestTxn', value: { compare: [], success: [op], failure: [] } },
  })

  function clientAs(userId: string) {
    const fields = { authorization: `Bearer ${userId}` }
    const [kv, lease] = [KVDefinition.fullName, LeaseDefinition.fullName]
    return {
      grant: async (ID = 0n) =>
        (await grpc.call(lease, LEASE.leaseGrant, { ID, TTL: 600n }, fields)).ID,
      revoke: (ID: bigint) => grpc.call(lease, LEASE.leaseRevoke, { ID }, fields),
      read: (ID: bigint, keys = false) =>
        grpc.call(lease, LEASE.leaseTimeToLive, { ID, keys }, fields),
      lists: async (id: bigint) =>
        (await grpc.call(lease, LEASE.leaseLeases, {}, fields)).leases.some(({ ID }) => ID === id),
      put: (key: string, overrides: Partial<PutRequest>) =>
        grpc.call(kv, KVDefinition.methods.put, putOf(key, overrides), fields),
      putNested(key: string, id: bigint) {
        const op = nested(
          nested({ request: { $case: 'requestPut', value: putOf(key, { lease: id }) } }),
        )
        return grpc.call(
          kv,
          KVDefinition.methods.txn,
          { compare: [], success: [op], failure: [] },
          fields,
        )
      },
      /** Renews the leases over one stream and returns their TTLs. */
      async renew(...ids: readonly bigint[]): Promise<bigint[]> {
        const stream = grpc.stream(lease, LEASE.leaseKeepAlive, fields)
        const ttls: bigint[] = []
        stream.on('data', ({ TTL }) => ttls.push(TTL))
        for (const ID of ids) stream.write({ ID })
        await once(stream.end(), 'end')
        return ttls
      },
    }
  }
  const [shop, bank, root] = [clientAs('shop-member'), clientAs('bank-member'), clientAs('root')]
  const exists = async (key: string) => (await node.clientAs('root').kv.get(key)).kvs.length > 0

  /** Runs `change` after the next write was authorized and before it is proposed. */
  function beforeNextWrite(t: TestContext, change: () => Promise<unknown>): void {
    const mock = t.mock.method(node.chainfire, 'write', async (command: Command) => {
      mock.mock.restore()
      await change()
      return node.chainfire.write(command)
    })
  }

  for (const userId of ['shop-member', 'shop-admin', 'both', 'acme-admin', 'root']) {
    it(`${userId} can use a lease of project shop in every way`, async () => {
      const id = await shop.grant()
      const caller = clientAs(userId)
      await caller.put('shop/a', { lease: id, value: Buffer.from('1') })
      assert.equal((await caller.put('shop/a', { lease: id, prevKv: true })).prevKv?.lease, id)
      await caller.put('shop/a', { ignoreLease: true })
      await caller.putNested('shop/b', id)
      assert.deepEqual(await caller.renew(id), [600n])
      assert.equal((await caller.read(id, true)).keys.length, 2)
      assert.equal(await caller.lists(id), true)
      await caller.revoke(id)
      assert.equal(await exists('shop/a'), false)
    })
  }

  for (const creator of ['shop-member', 'both', 'acme-admin', 'root']) {
    it(`project bank cannot use a lease granted by ${creator}`, async () => {
      const [id, own] = [await clientAs(creator).grant(), await bank.grant()]
      await assert.rejects(bank.put('bank/x', { lease: id }), DENIED)
      await assert.rejects(bank.putNested('bank/x', id), DENIED)
      await assert.rejects(bank.read(id), DENIED)
      await assert.rejects(bank.revoke(id), DENIED)
      await assert.rejects(bank.grant(id), /lease already exists/)
      assert.equal(await bank.lists(id), false)
      assert.deepEqual(await bank.renew(id, own), [0n, 600n])
      assert.equal(await exists('bank/x'), false)
      await clientAs(creator).revoke(id)
    })
  }

  it("a tenant cannot make a node read the keys of another tenant's lease", async (t) => {
    const id = await shop.grant()
    const { mock } = t.mock.method(node.chainfire, 'timeToLive')
    await assert.rejects(bank.read(id, true), DENIED)
    await assert.rejects(bank.revoke(id), DENIED)
    assert.deepEqual(
      mock.calls.map(({ arguments: [, withKeys] }) => withKeys),
      [false, false],
    )
  })

  it('a tenant cannot end a foreign lease by unbinding its creator', async () => {
    const creator = clientAs('moved')
    const id = await creator.grant()
    await node.clientAs('bank-admin').iam.remove('binding', 'acme/bank/moved-allow')
    await creator.put('shop/kept', { lease: id })
    assert.deepEqual(await creator.renew(id), [600n])
    assert.equal(await creator.lists(id), true)
    await node.clientAs('shop-admin').iam.remove('binding', 'acme/shop/moved-allow')
    await assert.rejects(creator.renew(id), DENIED)
  })

  it('a tenant cannot take over a foreign lease by binding its creator in many projects', async () => {
    const id = await clientAs('crowded').grant()
    assert.deepEqual(await clientAs('squatter').renew(id), [0n])
    await assert.rejects(clientAs('squatter').revoke(id), DENIED)
    await clientAs('crowded').revoke(id)
  })

  it('a missing lease produces the same responses as in etcd', async () => {
    await assert.rejects(shop.put('shop/x', { lease: 404n }), /requested lease not found/)
    await assert.rejects(shop.revoke(404n), /requested lease not found/)
    assert.equal((await shop.read(404n, true)).TTL, -1n)
    assert.deepEqual(await shop.renew(404n), [0n])
  })

  it('a viewer can only read, and a principal without a role has no access', async () => {
    const id = await shop.grant()
    assert.equal((await clientAs('viewer').read(id)).grantedTTL, 600n)
    await assert.rejects(clientAs('nobody').lists(id), DENIED)
    for (const caller of [clientAs('viewer'), clientAs('nobody')]) {
      await assert.rejects(caller.grant(), DENIED)
      await assert.rejects(caller.renew(id), DENIED)
      await assert.rejects(caller.revoke(id), DENIED)
    }
  })

  it('a lease grants no permissions on keys', async () => {
    const id = await shop.grant()
    await clientAs('restricted').put('shop/secret', {})
    await assert.rejects(clientAs('restricted').put('shop/secret', { lease: id }), DENIED)
    for (const key of ['shop/a', 'shop/secret', 'shop/z']) await shop.put(key, { lease: id })
    for (const caller of [clientAs('restricted'), clientAs('all-leases')]) {
      assert.equal((await caller.read(id)).grantedTTL, 600n)
      await assert.rejects(caller.read(id, true), DENIED)
      await assert.rejects(caller.revoke(id), DENIED)
    }
    await shop.put('shop/secret', {})
    await clientAs('restricted').revoke(id)
    assert.deepEqual([await exists('shop/secret'), await exists('shop/z')], [true, false])
  })

  it('a key attached during a revoke is authorized too', async (t) => {
    const id = await shop.grant()
    beforeNextWrite(t, () => shop.put('shop/secret', { lease: id }))
    await assert.rejects(clientAs('restricted').revoke(id), DENIED)
    beforeNextWrite(t, () => root.put('bank/late', { lease: id }))
    await assert.rejects(shop.revoke(id), DENIED)
    const other = await shop.grant()
    beforeNextWrite(t, () => shop.put('shop/late', { lease: other }))
    await shop.revoke(other)
    assert.deepEqual([await exists('bank/late'), await exists('shop/late')], [true, false])
  })

  it('an ID that another tenant takes over during a request is not touched', async (t) => {
    for (const request of [
      (id: bigint) => shop.revoke(id),
      (id: bigint) => shop.put('shop/y', { lease: id }),
    ]) {
      const id = await shop.grant(7n)
      beforeNextWrite(t, () => root.revoke(id).then(() => bank.grant(id)))
      await assert.rejects(request(id), DENIED)
      assert.deepEqual(await shop.renew(id), [0n])
      assert.deepEqual((await bank.read(id, true)).keys, [])
      await bank.revoke(id)
    }
  })
})
