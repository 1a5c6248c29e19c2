/**
 * One test for each known privilege escalation: exceeding a grant, undoing a restriction from a
 * higher scope, or locking out that scope's administrators.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { explain } from '../../../../src/core/iam/explain.ts'
import type { Operation } from '../../../../src/core/iam/policy/change.ts'
import { checkNewCredential } from '../../../../src/core/iam/policy/credentials.ts'
import type { PolicyRecord } from '../../../../src/core/iam/policy/records.ts'
import { isScopeWithin, parseScope } from '../../../../src/core/iam/token/scope.ts'
import type { Condition, PrincipalRef } from '../../../../src/core/iam/types.ts'
import { account, org, project, role, user } from '../../../support/policy-requests.ts'
import {
  ACME,
  bound,
  create,
  GatedPolicy,
  group,
  guardrail,
  may,
  remove,
  SHOP,
  switched,
  update,
} from './gated-policy.ts'

const [root, olga, pia, temp, app] = ['root', 'olga', 'pia', 'temp', 'acme/shop/app'].map(user) as [
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
]
const team: PrincipalRef = { kind: 'group', id: 'acme/shop/team' }
const WRITE = may('chainfire:kv:write')
const UNTIL = { expiresAt: 100 }
const DENY = { effect: 'deny' } as const
const is = ({ id }: PrincipalRef): Condition => ({
  key: 'principal.id',
  is: 'string-equals',
  of: [id],
})

/** root administers the system, olga the org, pia the project, and temp the project until time 100. */
const policyWith = (...more: readonly PolicyRecord[]): GatedPolicy =>
  new GatedPolicy([
    org('acme'),
    project('acme/shop', 'key/shop/*'),
    ...[root, olga, pia, temp, app].map(({ id }) => account(id)),
    group(team.id),
    role('acme/shop/custom', may('chainfire:kv:read')),
    bound('root', root, 'SystemAdmin', {}),
    bound('olga', olga, 'OrgAdmin', ACME),
    bound('pia', pia, 'ProjectAdmin', SHOP),
    bound('temp', temp, 'ProjectAdmin', SHOP, UNTIL),
    ...more,
  ])

function accepts(policy: GatedPolicy, caller: PrincipalRef, ...operations: readonly Operation[]) {
  assert.equal(policy.change(caller, ...operations), 'done', policy.error)
}

describe('a temporary administrator', () => {
  const member = bound('app', app, 'ProjectMember', SHOP)
  const rail = guardrail('rail', SHOP, WRITE)
  const ways: Record<string, readonly [given: PolicyRecord[], ...Operation[]]> = {
    'bind itself': [[], create(bound('b', temp, 'ProjectAdmin', SHOP))],
    'bind another account': [
      [],
      create(bound('b', app, 'ProjectViewer', SHOP, { expiresAt: 101 })),
    ],
    'bind a group': [[], create(bound('b', team, 'ProjectViewer', SHOP))],
    'extend its binding': [[], update(bound('temp', temp, 'ProjectAdmin', SHOP))],
    'redirect a binding': [[member], update(bound('app', temp, 'ProjectMember', SHOP))],
    'join a group': [[bound('b', team, 'ProjectMember', SHOP)], update(group(team.id, temp))],
    'widen a role': [
      [bound('b', temp, 'acme/shop/custom', SHOP)],
      update(role('acme/shop/custom', WRITE)),
    ],
    'replace a role': [
      [bound('b', temp, 'acme/shop/custom', SHOP)],
      remove('role', 'acme/shop/custom'),
      create(role('acme/shop/custom', WRITE)),
    ],
    'enable an account': [[member, switched(app.id, true)], update(switched(app.id, false))],
    'remove a deny': [
      [bound('b', app, 'ProjectMember', SHOP, DENY)],
      remove('binding', 'acme/shop/b'),
    ],
    'remove a guardrail': [
      [rail, bound('b', temp, 'ProjectMember', SHOP)],
      remove('guardrail', rail.record.id),
    ],
  }
  for (const [name, [given, ...operations]] of Object.entries(ways)) {
    it(`cannot ${name} beyond its own expiry`, () => {
      const policy = policyWith(...given)
      assert.equal(policy.change(temp, ...operations), 'denied')
      accepts(policy, pia, ...operations)
    })
  }

  it('can grant until its own expiry, as the error explains', () => {
    const policy = policyWith()
    policy.change(temp, create(member))
    assert.match(policy.error, /for longer than you hold it; set an expiry/)
    accepts(policy, temp, create(bound('app', app, 'ProjectAdmin', SHOP, UNTIL)))
    assert.equal(policy.createKey(temp, app), 'done')
  })

  it('gets no key, however short, of an account that outlasts it', () => {
    const policy = policyWith(member)
    assert.equal(policy.createKey(temp, app), 'denied')
    assert.equal(policy.createKey(pia, app), 'done')
  })

  it('is bound by its expiry even with iam:role:bind, and cannot become break-glass', () => {
    const rescuer = user('recovery-1')
    const glass = { ...UNTIL, breakGlass: true } as const
    const policy = policyWith(
      bound('temp', temp, 'SystemAdmin', {}, UNTIL),
      account(rescuer.id),
      bound('rescue', rescuer, 'SystemAdmin', {}, glass),
    )
    const permanent = create(bound('b', temp, 'SystemAdmin', {}))
    accepts(policy, temp, create(bound('glass', temp, 'SystemAdmin', {}, glass)))
    assert.equal(policy.change(temp, permanent), 'denied')
    assert.equal(policy.createKey(temp, rescuer), 'denied')
    accepts(policy, rescuer, permanent)
  })
})

describe('a restriction that a higher level placed on a project', () => {
  const rail = guardrail('rail', SHOP, WRITE)
  const deny = bound('no', team, 'acme/shop/custom', SHOP, DENY)
  const restricted = (author: PrincipalRef): GatedPolicy => {
    const policy = policyWith(group(team.id, app))
    accepts(policy, author, create(rail), create(deny), update(switched(app.id, true)))
    return policy
  }
  const ways: Record<string, readonly Operation[]> = {
    'deleting the guardrail': [remove('guardrail', rail.record.id)],
    'editing the guardrail': [update(guardrail('rail', SHOP, may('compute:vm:stop')))],
    'deleting the deny': [remove('binding', deny.record.id)],
    'turning the deny into an allow': [update(bound('no', team, 'acme/shop/custom', SHOP))],
    'editing its role': [update(role('acme/shop/custom', may('compute:vm:stop')))],
    'replacing its role': [
      remove('role', 'acme/shop/custom'),
      create(role('acme/shop/custom', may('compute:vm:stop'))),
    ],
    'emptying its group': [update(group(team.id))],
    'deleting its group': [remove('group', team.id)],
    'adding an administrator to its group': [update(group(team.id, app, root))],
    'enabling the account': [update(switched(app.id, false))],
    'taking over the disabled account': [update(switched(app.id, true))],
  }
  for (const [name, operations] of Object.entries(ways)) {
    it(`is not changed from below by ${name}`, () => {
      assert.equal(restricted(root).change(olga, ...operations), 'denied')
      assert.equal(restricted(olga).change(pia, ...operations), 'denied')
      for (const author of [root, olga, pia]) accepts(restricted(author), author, ...operations)
      accepts(restricted(pia), olga, ...operations)
    })
  }

  it('is not shed by deleting the project or moving its keys', () => {
    const keys = role('keys', { actions: ['*'], resources: ['key/*'] })
    const policy = policyWith(keys, bound('keys', olga, 'keys', {}))
    accepts(policy, root, create(rail))
    assert.equal(policy.change(olga, update(project('acme/shop'))), 'denied')
    assert.equal(policy.change(olga, remove('project', 'acme/shop')), 'denied')
    accepts(policy, olga, update(project('acme/shop', 'key/shop/*', 'key/more/*')))
  })

  it('is not evaded through another account when it tests the principal', () => {
    const personal = [
      guardrail('rail', SHOP, { ...WRITE, condition: is(pia) }),
      guardrail('rail', SHOP, may('iam:*'), {
        kind: 'ceiling',
        permissions: [may('iam:*'), { ...WRITE, condition: is(app) }],
      }),
    ]
    for (const each of personal) {
      const policy = policyWith(bound('app', app, 'ProjectMember', SHOP))
      accepts(policy, root, create(each))
      assert.equal(policy.change(pia, create(bound('b', app, 'ProjectMember', SHOP))), 'denied')
      assert.equal(policy.createKey(pia, app), 'denied')
      assert.equal(policy.createKey(root, app), 'done')
      accepts(policy, pia, create(bound('b', app, 'OrgAuditor', SHOP)))
    }
  })

  it('does not stop grants to accounts that it restricts too', () => {
    const policy = policyWith()
    accepts(
      policy,
      root,
      create(guardrail('only-app', {}, { ...WRITE, condition: { not: is(app) } })),
    )
    accepts(policy, pia, create(bound('b', temp, 'ProjectMember', SHOP)))
    accepts(policy, pia, create(bound('t', team, 'acme/shop/custom', SHOP)))
    accepts(policy, pia, update(group(team.id, temp)))
    accepts(policy, pia, update(role('acme/shop/custom', WRITE)))
    const worker = user('acme/shop/worker')
    accepts(policy, pia, create(account(worker.id)), update(group(team.id, worker)))
    assert.equal(policy.createKey(pia, worker), 'done')

    const inner = { kind: 'group', id: 'acme/shop/inner' } as const
    accepts(policy, pia, create(group(inner.id, app)))
    const reader = role('acme/shop/reader', may('chainfire:kv:read'))
    accepts(policy, pia, create(reader), create(bound('r', inner, reader.record.id, SHOP)))
    for (const evasion of [
      create(bound('c', app, 'ProjectMember', SHOP)),
      create(bound('c', inner, 'ProjectMember', SHOP)),
      update(group(team.id, app)),
      update(group(team.id, inner)),
      update(role(reader.record.id, WRITE)),
    ]) {
      assert.equal(policy.change(pia, evasion), 'denied', JSON.stringify(evasion))
    }
  })

  it('can forbid iam:role:bind', () => {
    const grant = create(bound('b', pia, 'OrgAdmin', ACME))
    const security = bound('security', app, 'SecurityAdmin', ACME)
    const bind = may('iam:role:bind')
    for (const permission of [bind, { ...bind, condition: { not: is(olga) } }]) {
      const policy = policyWith(security)
      accepts(policy, root, create(guardrail('rail', ACME, permission)))
      assert.equal(policy.change(app, grant), 'denied')
      accepts(policy, root, remove('guardrail', 'acme/rail'))
      accepts(policy, app, grant)
    }
    const own = policyWith(security)
    accepts(own, app, create(guardrail('freeze', SHOP, may('*'))))
    accepts(own, app, remove('guardrail', 'acme/shop/freeze'))
  })

  it('has the owner that the server determines, whatever the request says', () => {
    const policy = policyWith()
    accepts(policy, pia, create(guardrail('rail', SHOP, WRITE, { imposedBy: 'system' })))
    assert.equal(policy.records.get('guardrail', rail.record.id)?.imposedBy, undefined)
  })
})

describe('a tenant', () => {
  const self = { ...SHOP, resource: { kind: 'guardrail', id: 'acme/shop/lock' } }
  const locks = (victim: PrincipalRef): readonly PolicyRecord[] => [
    guardrail('lock', SHOP, may('*')),
    guardrail('lock', SHOP, may('compute:*'), { kind: 'ceiling' }),
    guardrail('lock', SHOP, { ...may('*'), condition: { not: is(pia) } }),
    guardrail('lock', self, may('*')),
    bound('lock', victim, 'ProjectAdmin', SHOP, DENY),
    bound('lock', team, 'ProjectAdmin', SHOP, DENY),
  ]

  it('cannot lock out the administrators above it', () => {
    for (const victim of [root, olga]) {
      for (const lock of locks(victim)) {
        const policy = policyWith(group(team.id, victim))
        accepts(policy, pia, create(lock))
        accepts(policy, victim, create(bound('b', app, 'OrgAdmin', ACME)))
        accepts(policy, victim, remove('binding', 'acme/shop/pia'))
        assert.equal(policy.createKey(victim, app), 'done')
        accepts(policy, victim, remove(lock.of, lock.record.id))
      }
    }
  })

  it('still restricts data access for everyone, and explain lists only rules that apply', () => {
    const policy = policyWith()
    accepts(policy, pia, create(guardrail('lock', SHOP, may('*'))))
    const resource = { kind: 'key', id: 'shop/a', ...SHOP }
    const rules = (action: string) =>
      explain(policy.records.snapshot, {
        principal: root,
        action,
        resource,
        context: { nowMs: 10 },
      })
    assert.equal(rules('chainfire:kv:read').decision.reason, 'guardrail')
    assert.deepEqual(
      rules('iam:decision:ask').considered.map(({ rule }) => rule),
      ['root'],
    )
  })

  it('cannot disable, delete or log out its account that administers a higher scope', () => {
    const policy = policyWith(bound('app', app, 'OrgAdmin', ACME))
    assert.equal(policy.change(pia, update(switched(app.id, true))), 'denied')
    assert.equal(policy.change(pia, remove('user', app.id)), 'denied')
    assert.equal(policy.revokeAll(pia, app), 'denied')
    assert.equal(policy.revokeAll(olga, app), 'done')
    assert.equal(policyWith(bound('app', app, 'OrgMember', ACME)).revokeAll(pia, app), 'done')
  })
})

describe('the system', () => {
  it('can freeze a project completely, and undo that', () => {
    const policy = policyWith()
    accepts(policy, root, create(guardrail('freeze', SHOP, may('*'))))
    const thaw = remove('guardrail', 'acme/shop/freeze')
    for (const tenant of [pia, olga]) assert.equal(policy.change(tenant, thaw), 'gate')
    accepts(policy, root, thaw)
  })

  it('keeps an administrator at all times and from every address', () => {
    const later: Condition = { key: 'request.time', is: 'date-after', of: 1_000 }
    const office: Condition = { key: 'request.ip', is: 'ip-in', of: ['10.0.0.0/8'] }
    const policy = policyWith(role('r', WRITE), bound('no', root, 'r', {}, DENY))
    const ways = [
      create(guardrail('g', {}, { ...may('*'), condition: later })),
      create(guardrail('g', {}, { ...may('*'), condition: { not: later } }, { kind: 'ceiling' })),
      create(guardrail('g', {}, { actions: ['*'], resources: ['guardrail/g'] })),
      create(bound('b', root, 'SecurityAdmin', {}, { ...DENY, condition: later })),
      create(bound('b', root, 'OrgAdmin', ACME, DENY)),
      update(bound('root', root, 'SystemAdmin', {}, { condition: office })),
      update(role('r', may('iam:*'))),
    ]
    for (const way of ways) assert.equal(policy.change(root, way), 'in-use', JSON.stringify(way))
  })

  it('lets recovery through a guardrail that admits only a lost administrator', () => {
    const rescuer = user('recovery-1')
    const policy = policyWith(
      account(rescuer.id),
      bound('rescue', rescuer, 'SystemAdmin', {}, { ...UNTIL, breakGlass: true }),
    )
    accepts(policy, root, create(guardrail('g', {}, { ...may('*'), condition: { not: is(root) } })))
    assert.equal(policy.createKey(rescuer, root), 'done')
    accepts(policy, rescuer, remove('guardrail', 'g'))
  })
})

describe('a credential', () => {
  it('is not created for an account that is disabled or does not exist yet', () => {
    const policy = policyWith(switched(app.id, true), bound('app', app, 'OrgAdmin', ACME))
    assert.equal(policy.createKey(pia, app), 'not-found')
    assert.equal(policy.createKey(pia, user('acme/shop/future')), 'not-found')
    assert.equal(policy.change(pia, update(switched(app.id, false))), 'denied')
  })

  it('creates no key for its own principal that is wider or lasts longer', () => {
    const policy = policyWith()
    const grantor = { ...policy.grantor(root), ceiling: parseScope('*') }
    const rejected = (scope: string, expiresMs: number) => {
      const checked = checkNewCredential(
        policy.records,
        grantor,
        { principal: root, scope, expiresMs },
        { untilMs: 50, isRenewable: true },
      )
      return checked.ok ? undefined : checked.problem.field
    }
    assert.equal(rejected('iam:*', 50), undefined)
    assert.equal(rejected('', 50), 'scope')
    assert.equal(rejected('iam:*', 51), 'expires_ms')
    assert.equal(rejected('iam:*', 0), 'expires_ms')
  })

  it('that is an expiring key creates no longer key for another account', () => {
    const policy = policyWith(bound('app', app, 'ProjectAdmin', SHOP))
    const creates = (caller: PrincipalRef, expiresMs: number, isRenewable = false) => {
      const key = { principal: app, scope: '', expiresMs }
      return checkNewCredential(policy.records, policy.grantor(caller), key, {
        untilMs: 50,
        isRenewable,
      }).ok
    }
    assert.deepEqual([creates(pia, 50), creates(pia, 51), creates(pia, 0)], [true, false, false])
    assert.ok(creates(pia, 0, true), 'after an OIDC login')
    assert.ok(creates(root, 0), 'with iam:role:bind')
  })

  it('with a wildcard scope is not exchanged for one that names iam:role:bind', () => {
    assert.ok(!isScopeWithin(parseScope('iam:role:bind'), parseScope('*')))
    assert.ok(isScopeWithin(parseScope('iam:role:bind'), parseScope('* iam:role:bind')))
  })

  it('is not obtained by redirecting the issuer of a stronger user', () => {
    const policy = policyWith(
      role('issuers', may('iam:issuer:*')),
      bound('issuers', pia, 'issuers', {}),
      group('acme/leads', { kind: 'federated', id: 'corp#boss' }),
      bound('leads', { kind: 'group', id: 'acme/leads' }, 'OrgAdmin', ACME),
    )
    assert.equal(policy.putIssuer(pia, 'corp'), 'denied')
    assert.equal(policy.putIssuer(pia, 'co'), 'done')
    assert.equal(policy.putIssuer(root, 'corp'), 'done')
  })
})
