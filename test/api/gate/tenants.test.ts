/** Two tenants on one cluster, from nothing, each step over gRPC and as JSON over HTTP: what the original's acceptance tests were. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type GuardedDoor, runGuarded } from '../../support/guarded-door.ts'
import { account, binding, org, project, role, user } from '../../support/policy-requests.ts'
import { overGrpc, overHttp, type TenantDoor } from '../../support/tenant-doors.ts'

const ACME = { org: 'acme' }
const SHOP = { org: 'acme', project: 'shop' }

for (const [way, open] of Object.entries({ gRPC: overGrpc, HTTP: overHttp })) {
  describe(`tenants over ${way}`, { timeout: 600_000 }, () => {
    let door: GuardedDoor
    let iam: TenantDoor
    before(async () => {
      door = await runGuarded(account('root'), binding('root', user('root'), 'SystemAdmin'))
      iam = await open(door)
    })
    after(async () => {
      iam.close()
      await door.close()
    })

    const may = (who: string, action: string): Promise<boolean> => iam.may('root', who, action)

    it('are set up by the one who administers the system, and then by their own', async () => {
      await iam.create(
        'root',
        org('acme'),
        org('rival'),
        ...['olga', 'ada', 'bob', 'sam', 'eve'].map(account),
        binding('acme/olga', user('olga'), 'OrgAdmin', ACME),
        binding('rival/eve', user('eve'), 'OrgAdmin', { org: 'rival' }),
        project('acme/shop', 'key/shop/*'),
      )
      await iam.create(
        'olga',
        binding('acme/shop/ada', user('ada'), 'ProjectAdmin', SHOP),
        binding('acme/shop/bob', user('bob'), 'ProjectMember', SHOP),
      )
    })

    it('do not reach each other', async () => {
      assert.equal(await may('eve', 'compute:vm:start'), false)
      const inside = binding('acme/eve', user('eve'), 'OrgAdmin', ACME)
      await assert.rejects(
        iam.create('eve', inside),
        /may not iam:binding:create on binding\/acme\/eve/,
      )
      await assert.rejects(iam.project('eve', 'acme/shop'), /may not iam:project:get/)
      await assert.rejects(door.as('eve').kv.get('shop/1'), /permission denied/)
    })

    it('have projects with admins and members', async () => {
      assert.equal(await may('ada', 'iam:binding:create'), true)
      assert.equal(await may('bob', 'iam:binding:create'), false)
      await door.as('bob').kv.put('shop/1', 'tea')
    })

    it('inherit what holds above: from the system to the org to the project', async () => {
      for (const who of ['root', 'olga', 'ada'])
        assert.equal(await may(who, 'compute:vm:start'), true)
      assert.equal(await may('sam', 'compute:vm:start'), false)
    })

    it('make roles of their own, and bindings add up', async () => {
      const storage = { actions: ['storage:bucket:*'], resources: ['*'] }
      await iam.create(
        'olga',
        role('acme/storage-operator', storage),
        binding('acme/sam', user('sam'), 'acme/storage-operator', ACME),
      )
      const both = ['storage:bucket:create', 'chainfire:kv:read']
      const held = () => Promise.all(both.map((action) => may('sam', action)))
      assert.deepEqual(await held(), [true, false])
      await iam.create('olga', binding('acme/shop/sam', user('sam'), 'ProjectViewer', SHOP))
      assert.deepEqual(await held(), [true, true])
    })
  })
}
