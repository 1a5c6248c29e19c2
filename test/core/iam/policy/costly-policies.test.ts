/**
 * A tenant's policy can make neither a decision nor a call take long, and cannot use that limit
 * against others.
 */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Condition, Permission, PrincipalRef } from '../../../../src/core/access/types.ts'
import { decide } from '../../../../src/core/iam/decide.ts'
import { DecisionBudget } from '../../../../src/core/iam/decision-budget.ts'
import { disclose } from '../../../../src/core/iam/disclosure.ts'
import { explain } from '../../../../src/core/iam/explain.ts'
import { ORG_QUOTA_BYTES, quotaBytesOf } from '../../../../src/core/iam/org-usage.ts'
import type { PolicyRecord } from '../../../../src/core/iam/policy/records.ts'
import { whatCan, whoCan } from '../../../../src/core/iam/reverse.ts'
import { countSteps } from '../../../../src/core/iam/step-limit.ts'
import { account, org, project, role, user } from '../../../support/policy-requests.ts'
import {
  ACME,
  create,
  GatedPolicy,
  group,
  guardrail,
  permissionFor,
  remove,
  roleBinding,
  SHOP,
  update,
} from './gated-policy.ts'

const [root, olga, pia, zed] = ['root', 'olga', 'pia', 'zed'].map(user) as [
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
]

const times = <T>(count: number, create: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => create(index))

/** root administers the system, olga the org acme, pia its project, and zed another org. */
const policyWith = (...more: readonly PolicyRecord[]): GatedPolicy =>
  new GatedPolicy([
    ...[org('acme'), org('zeta'), project('acme/shop', 'key/shop/*')],
    ...[root, olga, pia, zed].map(({ id }) => account(id)),
    roleBinding('root', root, 'SystemAdmin', {}),
    roleBinding('olga', olga, 'OrgAdmin', ACME),
    roleBinding('pia', pia, 'ProjectAdmin', SHOP),
    roleBinding('zed', zed, 'OrgAdmin', { org: 'zeta' }),
    ...more,
  ])

/** Has 4,096 combinations of an action and a resource. */
const WIDE: Permission = {
  actions: times(64, (index) => `shop:item${index}:read`),
  resources: times(64, (index) => `key/shop/${index}/*`),
}

/**
 * Never holds, which it takes about this many steps to find out for a principal of three or four
 * letters.
 */
const conditionWithSteps = (steps: number): Condition => ({
  any: times(steps / 1000, () => ({
    key: 'principal.id',
    is: 'string-like',
    of: times(200, () => '*!'),
  })),
})
const COSTLY: Permission = { ...permissionFor('*'), condition: conditionWithSteps(250_000) }

const readOf = (principal: PrincipalRef) => ({
  principal,
  action: 'chainfire:kv:read',
  resource: { kind: 'key', id: 'shop/a', ...SHOP },
  context: { nowMs: 0 },
})

it('a change or a key that grants too much at once is refused, and a smaller one is not', () => {
  const policy = policyWith(role('acme/shop/wide', WIDE), account('acme/shop/app'))
  const app = user('acme/shop/app')
  const bindings = times(200, (index) => roleBinding(`b${index}`, app, 'acme/shop/wide', SHOP))
  assert.equal(policy.change(pia, ...bindings.map(create)), 'invalid')
  assert.match(policy.error, /takes too long.*make fewer changes at once/)
  assert.equal(policy.change(pia, ...bindings.slice(0, 10).map(create)), 'done')
  assert.equal(policy.createKey(pia, app), 'done')
  for (const binding of bindings) policy.store(binding)
  assert.equal(policy.createKey(pia, app), 'invalid')
})

it('a request whose rules take too long is denied, and only those with a role learn why', () => {
  const { snapshot } = policyWith(guardrail('costly', SHOP, COSTLY)).records
  const reasonFor = (principal: PrincipalRef) =>
    disclose(snapshot, readOf(principal), decide(snapshot, readOf(principal))).reason
  assert.deepEqual([reasonFor(pia), reasonFor(zed)], ['too-costly', 'no-permission'])
  assert.match(explain(snapshot, readOf(pia)).changes.join(), /take too long to evaluate/)
})

it('a glob that backtracks counts every step', () => {
  const condition: Condition = {
    key: 'resource.id',
    is: 'string-like',
    of: [`*${'a'.repeat(2000)}!`],
  }
  const { snapshot } = policyWith(
    guardrail('glob', SHOP, { ...permissionFor('*'), condition }),
  ).records
  const resource = { kind: 'key', id: `shop/${'a'.repeat(4000)}`, ...SHOP }
  assert.equal(decide(snapshot, { ...readOf(pia), resource }).reason, 'too-costly')
  assert.equal(decide(snapshot, readOf(pia)).reason, 'allowed')
})

it('a page of who-can ends early if its decisions are costly, and no principal is skipped', () => {
  const members = times(300, (index) => user(`u${100 + index}`))
  const { snapshot } = policyWith(
    ...members.map(({ id }) => account(id)),
    group('acme/team', ...members),
    roleBinding('team', { kind: 'group', id: 'acme/team' }, 'ProjectViewer', SHOP),
    guardrail('slow', SHOP, { ...COSTLY, condition: conditionWithSteps(50_000) }),
  ).records
  const first = whoCan(snapshot, readOf(pia), { limit: 1000 })
  const second = whoCan(snapshot, readOf(pia), { limit: 1000, after: first.next ?? assert.fail() })
  assert.equal(second.next, undefined)
  assert.deepEqual([...first.principals, ...second.principals], [olga, pia, root, ...members])
})

it("a project's costly rules stop neither its superiors from deleting them, nor the changes of another org", () => {
  const onOlga = (name: string, effect: 'allow' | 'deny') =>
    roleBinding(name, olga, 'acme/shop/costly', SHOP, { effect })
  const policy = policyWith(
    role('acme/shop/costly', COSTLY, ...times(100, () => WIDE)),
    ...times(20, (index) => guardrail(`costly${index}`, SHOP, COSTLY)),
    ...times(2000, (index) => onOlga(`deny${index}`, 'deny')),
    onOlga('allow', 'allow'),
  )
  assert.equal(
    policy.change(zed, create(roleBinding('pia', pia, 'OrgAuditor', { org: 'zeta' }))),
    'done',
  )
  const deletions = [
    remove('guardrail', 'acme/shop/costly0'),
    remove('binding', 'acme/shop/deny0'),
    remove('binding', 'acme/shop/allow'),
  ]
  assert.equal(policy.change(olga, ...deletions), 'done', policy.error)
})

it("the system's own costly rules deny its administrator's reads, but not their deletion", () => {
  const policy = policyWith(
    guardrail('costly', {}, COSTLY),
    roleBinding(
      'deny',
      root,
      'SystemAdmin',
      {},
      { effect: 'deny', condition: conditionWithSteps(250_000) },
    ),
  )
  assert.equal(decide(policy.records.snapshot, readOf(root)).reason, 'too-costly')
  assert.equal(policy.change(root, remove('guardrail', 'costly')), 'done', policy.error)
  assert.equal(policy.change(root, remove('binding', 'deny')), 'done', policy.error)
  assert.equal(decide(policy.records.snapshot, readOf(root)).reason, 'allowed')
})

it("another org's groups cost an administrator's change no steps, although they list that administrator", () => {
  const ids = times(3000, (index) => `zeta/g${index}`)
  const policy = policyWith(
    ...ids.flatMap((id, index) => [
      group(id, olga, root),
      roleBinding(`g${index}`, { kind: 'group', id }, 'OrgAuditor', { org: 'zeta' }),
    ]),
  )
  const users = (prefix: string) => times(200, (index) => create(account(`${prefix}u${index}`)))
  assert.equal(policy.change(olga, ...users('acme/')), 'done', policy.error)
  assert.equal(policy.change(root, ...users('')), 'done', policy.error)
})

it("a series of decisions denies an org's costly requests in the end, but nobody's ordinary ones", () => {
  const slow = {
    actions: ['chainfire:kv:read'],
    resources: ['*'],
    condition: conditionWithSteps(100_000),
  }
  const { snapshot } = policyWith(guardrail('slow', SHOP, slow)).records
  const budget = new DecisionBudget()
  const reasons = times(200, () => budget.decide(snapshot, readOf(pia)).reason)
  assert.deepEqual([reasons[0], reasons.at(-1)], ['allowed', 'too-costly'])
  const write = { ...readOf(pia), action: 'chainfire:kv:write' }
  assert.equal(budget.decide(snapshot, write).reason, 'allowed')
})

it("ranges over one tenant's costly rules do not use up the steps of another caller's ranges", () => {
  const slow = (steps: number) => ({ ...permissionFor('*'), condition: conditionWithSteps(steps) })
  const { snapshot, tenancy } = policyWith(
    ...['a', 'b'].map((name) => project(`zeta/${name}`, `key/z/${name}/*`)),
    roleBinding('viewer', zed, 'ProjectViewer', {}),
    guardrail('hostile', SHOP, slow(100_000)),
    guardrail('slow', { org: 'zeta' }, slow(5000)),
  ).records
  const budget = new DecisionBudget()
  const read = (principal: PrincipalRef, id: string, end: string) =>
    budget.decide(snapshot, { ...readOf(principal), ...tenancy.locate({ kind: 'key', id, end }) })
  assert.equal(times(200, () => read(root, 's', 't')).at(-1)?.reason, 'too-costly')
  assert.equal(read(zed, 'z/', 'z0').reason, 'allowed')
})

it('a series of decisions also counts the rules that it only has to list', () => {
  const onKey = (index: number) => ({ ...SHOP, resource: { kind: 'key', id: `shop/z${index}` } })
  const read = readOf(pia)
  const range = { ...read, resource: { ...read.resource, end: 'shop/b' } }
  for (const [overrides, scopeOf, request] of [
    [{ effect: 'deny' }, onKey, range],
    [{ expiresAt: -1 }, () => SHOP, read],
  ] as const) {
    const policy = policyWith()
    for (let index = 0; index < 10_000; index++)
      policy.records.put(roleBinding(`b${index}`, pia, 'OrgMember', scopeOf(index), overrides), 1)
    policy.store(roleBinding('z', pia, 'ProjectViewer', ACME))
    policy.records.remove('binding', 'acme/shop/pia', 2)
    const budget = new DecisionBudget()
    const reasons = times(1200, () => budget.decide(policy.records.snapshot, request).reason)
    assert.deepEqual([reasons[0], reasons.at(-1)], ['allowed', 'too-costly'])
  }
})

it('many bindings of one large role make no large answer, and what-can still lists them all', () => {
  const key = `request.attribute.${'x'.repeat(200_000)}`
  const large = { ...permissionFor('*'), condition: { key, is: 'bool', of: true } } as const
  const { snapshot } = policyWith(
    role('acme/large', large, large, large),
    ...times(100, (index) => roleBinding(`b${index}`, zed, 'acme/large', SHOP)),
  ).records
  assert.match(explain(snapshot, readOf(zed)).changes.join(), /take too long/)
  const sizes: number[] = []
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = whatCan(snapshot, zed, readOf(zed).resource, 0, { after, limit: 1000 })
    sizes.push(page.held.length)
    after = page.next
  }
  assert.deepEqual(
    sizes,
    times(150, () => 2),
  )
})

it('a change is refused if its operations walk the same large part of the policy again and again', () => {
  const members = times(5000, (index) => ({ kind: 'federated', id: `corp#${index}` }) as const)
  const groups = times(20, (index) => ({ kind: 'group', id: `acme/g${index}` }) as const)
  const policy = policyWith(
    role('acme/common', permissionFor('a:b:c')),
    ...members.map((member, index) => roleBinding(`b${index}`, member, 'acme/common', ACME)),
    ...groups.map(({ id }) => group(id, ...members)),
  )
  for (const operations of [
    times(200, (index) => update(role('acme/common', permissionFor(`a:b:c${index}`)))),
    times(200, (index) => create(group(`acme/outer${index}`, ...groups))),
  ]) {
    assert.equal(policy.change(olga, ...operations), 'invalid')
    assert.equal(policy.change(olga, ...operations.slice(0, 10)), 'done', policy.error)
  }
})

it("a tenant's denies do not stop a superior who may bind any role, not even a temporary one", () => {
  const temp = user('temp')
  const policy = policyWith(
    account(temp.id),
    roleBinding('temp', temp, 'SystemAdmin', {}, { expiresAt: 100 }),
    ...[temp, root].flatMap((admin) =>
      times(2000, (index) =>
        roleBinding(`${admin.id}${index}`, admin, 'SystemAdmin', ACME, { effect: 'deny' }),
      ),
    ),
  )
  const grant = (name: string, expiresAt: number) =>
    create(roleBinding(name, zed, 'ProjectViewer', {}, { expiresAt }))
  assert.equal(policy.change(root, grant('a', 1000)), 'done', policy.error)
  assert.equal(policy.change(temp, grant('b', 100)), 'done', policy.error)
  assert.notEqual(policy.change(temp, grant('c', 101)), 'done')
  assert.notEqual(policy.change(temp, remove('binding', 'acme/temp0')), 'done')
})

it("no number of a project's bindings protects an account from a revocation", () => {
  const app = user('acme/shop/app')
  const policy = policyWith(account(app.id))
  for (let index = 0; index < 350_000; index++)
    policy.records.put(roleBinding(`b${index}`, app, 'OrgMember', SHOP), 1)
  assert.equal(policy.revokeAll(olga, app), 'done')
})

it('the memberships among nested groups count towards a call, and towards a series of decisions', () => {
  const members = times(300, (index) => user(`acme/u${index}`))
  const middle = times(300, (index) => ({ kind: 'group', id: `acme/w${index}` }) as const)
  const policy = policyWith(
    ...members.map(({ id }) => account(id)),
    group('acme/base', ...members),
    ...middle.map(({ id }) => group(id, { kind: 'group', id: 'acme/base' })),
    ...middle.map(({ id }) => group(`${id}-outer`, ...middle)),
    roleBinding('all', { kind: 'group', id: 'acme/w0-outer' }, 'ProjectViewer', SHOP),
  )
  const { snapshot } = policy.records
  const { next, principals } = whoCan(snapshot, readOf(pia), { limit: 1000 })
  assert.ok(next !== undefined && principals.length < 150)
  const budget = new DecisionBudget()
  const inZeta = (member: PrincipalRef) => ({
    ...readOf(member),
    resource: { kind: 'key', id: 'z', org: 'zeta' },
  })
  const [, , listing] = countSteps(() =>
    members.map((each) => budget.decide(snapshot, inZeta(each))),
  )
  assert.ok(
    listing <= 20 * members.length,
    "a request about another org does not follow acme's groups",
  )
  for (const member of members) assert.ok(budget.decide(snapshot, readOf(member)).allowed)
  assert.deepEqual(
    [readOf(pia), inZeta(pia)].map((each) => budget.hasListedTooMuch(each)),
    [true, false],
  )
})

it('one change cannot delete hundreds of very large records', () => {
  const large = { actions: ['a:b:c'], resources: times(100, () => `key/${'x'.repeat(4000)}`) }
  const ids = times(150, (index) => `acme/r${index}`)
  const policy = policyWith(...ids.map((id) => role(id, large)))
  const deletions = ids.map((id) => remove('role', id))
  assert.equal(policy.change(olga, ...deletions), 'invalid')
  assert.equal(policy.change(olga, ...deletions.slice(0, 50)), 'done', policy.error)
})

it("one project's denies cost a range in another project no steps", () => {
  const policy = policyWith(project('acme/bank', 'key/bank/*'))
  for (let index = 0; index < 21_000; index++)
    policy.records.put(roleBinding(`d${index}`, olga, 'OrgMember', SHOP, { effect: 'deny' }), 1)
  assert.ok(policy.allows(olga, 'chainfire:kv:read', { kind: 'key', id: 'bank/a', end: 'bank/b' }))
})

it("a tenant's web of groups around a system group does not stop the removal of a member", () => {
  const inner = times(700, (index) => ({ kind: 'group', id: `acme/in${index}` }) as const)
  const policy = policyWith(group('ops', zed))
  for (const { id } of inner) {
    policy.records.put(group(id, { kind: 'group', id: 'ops' }), 1)
    policy.records.put(group(`${id}-out`, ...inner), 1)
  }
  assert.equal(policy.change(root, update(group('ops'))), 'done', policy.error)
})

it("an org's records have a quota, which stops neither deletions nor the system's administrators", () => {
  const ci = { kind: 'service-account', id: 'acme/ci' } as const
  const large = (index: number) => role(`acme/large${index}`, WIDE)
  const count = Math.floor(ORG_QUOTA_BYTES / quotaBytesOf(large(10_000).record))
  const ciRecord = (disabled: boolean): PolicyRecord => ({
    of: ci.kind,
    record: { id: ci.id, title: '', disabled, deleted: false },
  })
  const policy = policyWith(ciRecord(false), ...times(count, (index) => large(10_000 + index)))
  const permission = permissionFor('iam:role:get')
  const more = (prefix: string) =>
    times(20, (index) => create(role(`${prefix}${index}`, permission)))

  assert.equal(policy.change(olga, ...more('acme/a')), 'in-use')
  assert.match(policy.error, /records of org acme have reached their limit/)
  assert.equal(policy.change(zed, ...more('zeta/a')), 'done')
  assert.equal(policy.change(root, ...more('acme/b')), 'done')
  assert.equal(policy.change(olga, update(ciRecord(true))), 'done')

  const deletions = times(10, (index) => remove('role', `acme/large${10_000 + index}`))
  assert.equal(policy.change(olga, ...deletions), 'done')
  assert.equal(policy.change(olga, ...more('acme/a')), 'done')
})
