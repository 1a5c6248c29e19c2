/** A client port behind the policy: Chainfire by keys, administration, decisions; and streams whose right ends. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { RULES } from '../../../src/api/gate/rules/all.ts'
import type { PlasmaClient } from '../../../src/client/connect.ts'
import type { Iam } from '../../../src/client/iam/client.ts'
import { authorizeRequest, decisionOf } from '../../../src/client/iam/convert.ts'
import { decide, policyOf } from '../../../src/client/iam/index.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import type { AuthorizeResponse } from '../../../src/rpc/proto/iam/v1/iam.ts'
import { type GuardedDoor, runGuarded } from '../../support/guarded-door.ts'
import {
  account,
  binding,
  changeOf,
  creating,
  deleting,
  org,
  project,
  questionOf,
  role,
  user,
} from '../../support/policy-requests.ts'
import { RPCS } from '../../support/rpcs.ts'

const ACME = { org: 'acme' }
const SHOP = { org: 'acme', project: 'shop' }
type BindingOf = Extract<PolicyRecord, { readonly of: 'binding' }>
const PAGE = { pageSize: 0, pageToken: '' }

describe('a client port behind the policy', { timeout: 600_000 }, () => {
  let door: GuardedDoor
  let [root, ada, bob, eve]: PlasmaClient[] = []
  before(async () => {
    door = await runGuarded(
      org('acme'),
      project('acme/shop', 'key/shop/*'),
      ...['root', 'ada', 'bob', 'eve'].map(account),
      binding('root', user('root'), 'SystemAdmin'),
      binding('acme/shop/ada', user('ada'), 'ProjectMember', SHOP),
      binding('acme/bob', user('bob'), 'ProjectViewer', ACME),
    )
    ;[root, ada, bob, eve] = ['root', 'ada', 'bob', 'eve'].map((id) => door.as(id))
  })
  after(() => door.close())
  const denied = { message: 'etcdserver: permission denied' }

  it('refuses every call without a proof', async () => {
    await assert.rejects(door.as().kv.get('shop/1'), { message: 'who is it?' })
  })

  it('lets a project use its keys, and read them who may read in its org', async () => {
    await ada?.kv.put('shop/1', 'tea')
    assert.equal((await bob?.kv.get('shop/', { prefix: true }))?.count, 1)
    await assert.rejects(bob?.kv.put('shop/1', 'milk') as Promise<unknown>, denied)
    await assert.rejects(eve?.kv.get('shop/1') as Promise<unknown>, denied)
    // A range that reaches beyond is refused as a whole, and so is a transaction for one of its parts.
    await assert.rejects(ada?.kv.get('s', { prefix: true }) as Promise<unknown>, denied)
    await assert.rejects(
      ada?.kv.txn({
        compare: [],
        success: [{ op: 'put', key: 'shop/2', value: '1' }],
        failure: [{ op: 'get', key: 'secret' }],
      }) as Promise<unknown>,
      denied,
    )
  })

  it('security 16: answers everybody about himself, and about others who may ask', async () => {
    const shop = { kind: 'key', id: 'shop/1', orgId: 'acme', projectId: 'shop' }
    const own = await ada?.iam.authorize(questionOf(undefined, 'chainfire:kv:write', shop))
    assert.deepEqual([own?.allowed, own?.matchedRole], [true, 'ProjectMember'])
    const about = questionOf(user('ada'), 'chainfire:kv:write', shop)
    await assert.rejects(eve?.iam.authorize(about) as Promise<unknown>, /iam:decision:ask/)
    assert.equal((await root?.iam.authorize(about))?.allowed, true)
    const told = await root?.iam.explain(questionOf(user('eve'), 'chainfire:kv:write', shop))
    assert.equal(told?.decision?.reason, 'no-permission')
  })

  it('security 4: believes the time and address that somebody tells of himself only from who may ask about others', async () => {
    const condition = { key: 'request.ip', is: 'ip-in', of: ['203.0.113.0/24'] } as const
    const { record, of } = binding('office', user('eve'), 'ProjectViewer') as BindingOf
    await root?.iam.create({ of, record: { ...record, condition } })
    const question = questionOf(user('eve'), 'chainfire:kv:read', { kind: 'key', id: 'a' })
    const context = { timestamp: 0n, httpMethod: '', requestPath: '', metadata: {} }
    const told = { ...question, context: { ...context, sourceIp: '203.0.113.9' } }
    assert.equal((await eve?.iam.authorize(told))?.allowed, false)
    assert.equal((await root?.iam.authorize(told))?.allowed, true)
    await root?.iam.remove('binding', 'office')
  })

  it('security 17: says the same of what another tenant has and of what there is not', async () => {
    const heard = async (id: string): Promise<string> => {
      const asked = eve?.iam.get({ kind: 'project', id }) as Promise<unknown>
      const [ended] = await Promise.allSettled([asked])
      assert.equal(ended.status, 'rejected')
      return String((ended as PromiseRejectedResult).reason.message).replaceAll(id, 'IT')
    }
    assert.equal(await heard('acme/shop'), await heard('acme/none'))
    assert.equal(await heard('acme/shop'), await heard('none/none'))
  })

  it('gives its policy to programs that decide themselves, as it does', async () => {
    const snapshot = await policyOf(root?.iam as Iam)
    const vm = { kind: 'vm', id: 'web', org: 'acme', project: 'shop' }
    for (const id of ['root', 'ada', 'bob', 'eve']) {
      for (const action of ['compute:vm:start', 'chainfire:kv:read']) {
        const asked = { principal: user(id), action, resource: vm, context: { nowMs: Date.now() } }
        const told = decisionOf(
          (await root?.iam.authorize(authorizeRequest(asked))) as AuthorizeResponse,
        )
        assert.deepEqual(decide(snapshot, asked), told)
      }
    }
    await assert.rejects(policyOf(eve?.iam as Iam), /may not iam:org:list/)
  })

  it('security 23: answers so many questions at once and no more, and who can only to who may ask', async () => {
    const key = { kind: 'key', id: 'shop/1', orgId: 'acme', projectId: 'shop' }
    const question = questionOf(undefined, 'chainfire:kv:read', key)
    const many = new Array(1_001).fill(question)
    await assert.rejects(
      root?.iam.batchAuthorize(many) as Promise<unknown>,
      /requests: 1000 at most/,
    )
    const ranges = new Array(21).fill(
      questionOf(undefined, 'chainfire:kv:read', { kind: 'key', id: '', end: '' }),
    )
    await assert.rejects(
      eve?.iam.batchAuthorize(ranges) as Promise<unknown>,
      /requests: 20 about ranges at most/,
    )
    assert.equal((await eve?.iam.batchAuthorize(ranges.slice(1)))?.length, 20)
    const whoCan = { ...question, pageSize: 1, pageToken: '' }
    await assert.rejects(eve?.iam.whoCan(whoCan) as Promise<unknown>, /iam:decision:ask/)
    const first = await root?.iam.whoCan(whoCan)
    assert.deepEqual([first?.principals.length, first?.nextPageToken === ''], [1, false])
    const greedy = { ...whoCan, pageSize: 1_001 }
    await assert.rejects(root?.iam.whoCan(greedy) as Promise<unknown>, /page_size: 1000 at most/)
  })

  it('security 29: shows nothing of what IAM keeps to clients of the stores, whatever they may do', async () => {
    await root?.kv.put('mine', '1')
    const all = await root?.kv.get('', { prefix: true })
    const keys = all?.kvs.map(({ key }) => new TextDecoder().decode(key)) ?? []
    assert.ok(keys.includes('mine'))
    assert.deepEqual(
      keys.filter((key) => /^(iam|audit)/.test(key)),
      [],
    )
  })

  it('security 17: decides by where the records have a key, whatever a question says, and about ranges as the gate does', async () => {
    const read = (id: string, more = {}) =>
      questionOf(undefined, 'chainfire:kv:read', { kind: 'key', id, ...more })
    assert.equal((await ada?.iam.authorize(read('shop/1')))?.allowed, true)
    assert.equal((await ada?.iam.authorize(read('shop/', { end: 'shop0' })))?.allowed, true)
    assert.equal((await ada?.iam.authorize(read('s', { end: 't' })))?.allowed, false)
    await root?.iam.create(project('acme/bar', 'key/bär/*'))
    const claimed = { orgId: 'acme', projectId: 'shop' }
    assert.equal((await ada?.iam.authorize(read('bär/1', claimed)))?.allowed, false)
    await root?.kv.put('bär/1', 'honey')
    await assert.rejects(ada?.kv.get('bär/1') as Promise<unknown>, denied)
    assert.equal((await bob?.kv.get('bär/1'))?.count, 1)
    const all = { kind: 'key', id: '', end: '' }
    const about = questionOf(user('bob'), 'chainfire:kv:read', all)
    const { changes } = (await root?.iam.explain(about)) ?? { changes: [] }
    assert.match(
      changes.join('\n'),
      /^key\/bär\/ up to bär0 alone, which project acme\/bar has, is allowed$/m,
    )
  })

  it('security 17: tells nobody of tenants whose keys he claims for a project of his own', async () => {
    const own = { org: 'stall', project: 'own' }
    await root?.iam.change(
      changeOf(
        creating(org('stall')),
        creating(project('stall/own')),
        creating(binding('stall/own/eve', user('eve'), 'ProjectAdmin', own)),
      ),
    )
    const claimed = { kind: 'key', orgId: 'stall', projectId: 'own' }
    for (const place of [{ id: '', end: '' }, { id: 'nobodys' }]) {
      const about = questionOf(user('bob'), 'chainfire:kv:read', { ...claimed, ...place })
      await assert.rejects(eve?.iam.explain(about) as Promise<unknown>, /iam:decision:ask/)
      await assert.rejects(eve?.iam.authorize(about) as Promise<unknown>, /iam:decision:ask/)
      const herself = questionOf(undefined, 'chainfire:kv:read', { ...claimed, ...place })
      assert.equal((await eve?.iam.authorize(herself))?.allowed, false, 'as the gate decides')
    }
    await root?.iam.remove('binding', 'stall/own/eve')
  })

  it('security 17: tells of a range who may ask about all of it', async () => {
    const about = questionOf(user('bob'), 'chainfire:kv:read', { kind: 'key', id: '', end: '' })
    await root?.iam.create(binding('auditor', user('eve'), 'SystemAuditor'))
    assert.equal((await eve?.iam.explain(about))?.decision?.allowed, false)
    await root?.iam.create(binding('acme/shop/hush', user('eve'), 'SystemAuditor', SHOP, 'deny'))
    await assert.rejects(eve?.iam.explain(about) as Promise<unknown>, /iam:decision:ask/)
    await root?.iam.remove('binding', 'acme/shop/hush')
    await root?.iam.remove('binding', 'auditor')
  })

  it('administers: pages, revisions, and errors that name the field', async () => {
    await root?.iam.change(
      changeOf(...['a', 'b', 'c'].map((id) => creating(account(`acme/${id}`)))),
    )
    const first = await root?.iam.list({ ...PAGE, kind: 'user', within: 'acme', pageSize: 2 })
    const pageToken = first?.nextPageToken ?? ''
    const second = await root?.iam.list({
      ...PAGE,
      kind: 'user',
      within: 'acme',
      pageSize: 2,
      pageToken,
    })
    assert.deepEqual(
      [first?.records.length, second?.records.length, second?.nextPageToken],
      [2, 1, ''],
    )
    const wrong = changeOf(creating(binding('acme/x', user('nobody'), 'OrgMember', ACME)))
    await assert.rejects(root?.iam.change(wrong) as Promise<unknown>, {
      message: 'iam: invalid: operations[0].principal: there is no user nobody',
    })
    await assert.rejects(
      eve?.iam.change(wrong) as Promise<unknown>,
      /user\/eve may not iam:binding:create/,
    )
  })

  it('simulates a change, and changes nothing', async () => {
    const shop = { kind: 'key', id: 'shop/1', orgId: 'acme', projectId: 'shop' }
    const told = await root?.iam.simulate({
      operations: changeOf(deleting('binding', 'acme/shop/ada')).operations,
      questions: [questionOf(user('ada'), 'chainfire:kv:write', shop)],
    })
    const [answer] = told?.answers ?? []
    assert.deepEqual([answer?.before?.allowed, answer?.after?.allowed], [true, false])
    await ada?.kv.put('shop/1', 'still')
  })

  it('simulates with the keys that a project would have', async () => {
    const records = [
      project('acme/tea', 'key/tea/*'),
      binding('acme/tea/eve', user('eve'), 'ProjectMember', { org: 'acme', project: 'tea' }),
    ]
    const told = await root?.iam.simulate({
      operations: changeOf(...records.map(creating)).operations,
      questions: [questionOf(user('eve'), 'chainfire:kv:write', { kind: 'key', id: 'tea/1' })],
    })
    const [answer] = told?.answers ?? []
    assert.deepEqual([answer?.before?.allowed, answer?.after?.allowed], [false, true])
  })

  it('simulates for those alone who may ask about the places of the change', async () => {
    const probe = changeOf(deleting('binding', 'acme/shop/ada')).operations
    for (const operations of [probe, []]) {
      for (const client of [eve, bob]) {
        const tried = client?.iam.simulate({ operations, questions: [] })
        await assert.rejects(tried as Promise<unknown>, /iam:decision:ask/)
      }
      await root?.iam.simulate({ operations, questions: [] })
    }
  })

  it('a deny on a part of a range stops all of it', async () => {
    const mute = role('acme/blind', { actions: ['chainfire:kv:read'], resources: ['key/shop/x/*'] })
    const deny = binding('acme/shop/blind', user('bob'), 'acme/blind', SHOP, 'deny')
    await root?.iam.change(changeOf(creating(mute), creating(deny)))
    assert.equal((await bob?.kv.get('shop/1'))?.count, 1)
    await assert.rejects(bob?.kv.get('shop/', { prefix: true }) as Promise<unknown>, denied)
    await root?.iam.change(changeOf(deleting('binding', 'acme/shop/blind')))
  })

  it('security 31: ends a watch when its right is taken away', async () => {
    const batches = (ada as PlasmaClient).watch('shop/', { prefix: true })
    assert.equal((await batches.next()).value?.created, true)
    await ada?.kv.put('shop/1', 'seen')
    assert.equal((await batches.next()).value?.events.length, 1)
    const deny = role('acme/mute', { actions: ['chainfire:kv:watch'], resources: ['*'] })
    await root?.iam.change(
      changeOf(creating(deny), creating(binding('acme/m', user('ada'), 'acme/mute', ACME, 'deny'))),
    )
    await assert.rejects(batches.next(), denied)
  })

  it('does not let the administrator of a tenant named "any" list other tenants', async () => {
    const records = [
      org('any'),
      project('acme/any'),
      account('mal'),
      binding('any/mal', user('mal'), 'OrgAdmin', { org: 'any' }),
      binding('acme/any/mal', user('mal'), 'ProjectAdmin', { org: 'acme', project: 'any' }),
    ]
    await root?.iam.change(changeOf(...records.map(creating)))
    const { iam } = door.as('mal')
    await assert.rejects(iam.list({ kind: 'org', within: '', ...PAGE }), /may not/)
    await assert.rejects(iam.list({ kind: 'project', within: 'acme', ...PAGE }), /may not/)
    await iam.list({ kind: 'project', within: 'any', ...PAGE })
  })

  it('checks revocations and issuers against the principals that they affect', async () => {
    const boss = user('acme/shop/boss')
    const records = [
      ...[boss.id, 'pia'].map(account),
      role('issuers', { actions: ['iam:issuer:*'], resources: ['*'] }),
      binding('issuers', user('pia'), 'issuers'),
      binding('acme/shop/pia', user('pia'), 'ProjectAdmin', SHOP),
      binding('acme/boss', boss, 'OrgAdmin', ACME),
      binding('acme/sso', { kind: 'federated', id: 'corp#boss' }, 'OrgAdmin', ACME),
    ]
    await root?.iam.change(changeOf(...records.map(creating)))
    const { tokens } = door.as('pia')
    const principal = `user/${boss.id}`
    await assert.rejects(tokens.revokeAll(principal), /administers the org/)
    await assert.rejects(tokens.deleteCredential({ principal, id: 'x' }), /administers the org/)
    const issuer = {
      issuer: 'https://a.test',
      audience: 'a',
      subjectClaim: '',
      required: [],
      origins: [],
    }
    await assert.rejects(tokens.putIssuer({ ...issuer, id: 'corp' }), /users of issuer corp/)
  })

  it('has a rule for every method that there is', () => {
    assert.deepEqual(
      RPCS.filter((name) => !RULES.has(name)),
      [],
    )
    assert.ok(RPCS.length > 80)
  })
})
