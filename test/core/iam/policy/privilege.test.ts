/**
 * One test for each known privilege escalation: exceeding a grant, undoing a restriction from a
 * higher scope, or locking out that scope's administrators.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Condition, PrincipalRef } from '../../../../src/core/access/types.ts'
import { explain } from '../../../../src/core/iam/explain.ts'
import type { Operation } from '../../../../src/core/iam/policy/change.ts'
import { checkNewCredential } from '../../../../src/core/iam/policy/credentials.ts'
import type { PolicyRecord } from '../../../../src/core/iam/policy/records.ts'
import { isScopeWithin, parseScope } from '../../../../src/core/iam/token/scope.ts'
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
  userRecord,
} from './gated-policy.ts'

const [root, olga, pia, temp, app] = ['root', 'olga', 'pia', 'temp', 'acme/shop/app'].map(user) as [
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
  PrincipalRef,
]
const team: PrincipalRef = { kind: 'group', id: 'acme/shop/team' }
const WRITE = permissionFor('chainfire:kv:write')
const EXPIRING = { expiresAt: 100 }
const DENY = { effect: 'deny' } as const
const principalIs = ({ id }: PrincipalRef): Condition => ({
  key: 'principal.id',
  is: 'string-equals',
  of: [id],
})

/**
 * root administers the system, olga the org, pia the project, and temp the project until time 100.
 */
const policyWith = (...more: readonly PolicyRecord[]): GatedPolicy =>
  new GatedPolicy([
    org('acme'),
    project('acme/shop', 'key/shop/*'),
    ...[root, olga, pia, temp, app].map(({ id }) => account(id)),
    group(team.id),
    role('acme/shop/custom', permissionFor('chainfire:kv:read')),
    roleBinding('root', root, 'SystemAdmin', {}),
    roleBinding('olga', olga, 'OrgAdmin', ACME),
    roleBinding('pia', pia, 'ProjectAdmin', SHOP),
    roleBinding('temp', temp, 'ProjectAdmin', SHOP, EXPIRING),
    ...more,
  ])

function assertAccepted(
  policy: GatedPolicy,
  caller: PrincipalRef,
  ...operations: readonly Operation[]
) {
  assert.equal(policy.change(caller, ...operations), 'done', policy.error)
}

describe('a temporary administrator', () => {
  const member = roleBinding('app', app, 'ProjectMember', SHOP)

  it('cannot use another account to evade a guardrail that it may not delete', () => {
    const policy = policyWith(
      guardrail('not-temp', SHOP, { ...WRITE, condition: principalIs(temp) }),
    )
    assert.equal(policy.change(temp, remove('guardrail', 'acme/shop/not-temp')), 'denied')
    const until = create(roleBinding('app', app, 'ProjectMember', SHOP, EXPIRING))
    assert.equal(policy.change(temp, until), 'denied')
    assertAccepted(policy, temp, create(roleBinding('app', app, 'ProjectViewer', SHOP, EXPIRING)))
  })
  const restriction = guardrail('restriction', SHOP, WRITE)
  const attempts: Record<string, readonly [existing: PolicyRecord[], ...Operation[]]> = {
    'bind itself': [[], create(roleBinding('b', temp, 'ProjectAdmin', SHOP))],
    'bind another account': [
      [],
      create(roleBinding('b', app, 'ProjectViewer', SHOP, { expiresAt: 101 })),
    ],
    'bind a group': [[], create(roleBinding('b', team, 'ProjectViewer', SHOP))],
    'extend its binding': [[], update(roleBinding('temp', temp, 'ProjectAdmin', SHOP))],
    'redirect a binding': [[member], update(roleBinding('app', temp, 'ProjectMember', SHOP))],
    'join a group': [[roleBinding('b', team, 'ProjectMember', SHOP)], update(group(team.id, temp))],
    'widen a role': [
      [roleBinding('b', temp, 'acme/shop/custom', SHOP)],
      update(role('acme/shop/custom', WRITE)),
    ],
    'replace a role': [
      [roleBinding('b', temp, 'acme/shop/custom', SHOP)],
      remove('role', 'acme/shop/custom'),
      create(role('acme/shop/custom', WRITE)),
    ],
    'enable an account': [[member, userRecord(app.id, true)], update(userRecord(app.id, false))],
    'remove a deny': [
      [roleBinding('b', app, 'ProjectMember', SHOP, DENY)],
      remove('binding', 'acme/shop/b'),
    ],
    'remove a guardrail': [
      [restriction, roleBinding('b', temp, 'ProjectMember', SHOP)],
      remove('guardrail', restriction.record.id),
    ],
  }
  for (const [name, [existing, ...operations]] of Object.entries(attempts)) {
    it(`cannot ${name} beyond its own expiry`, () => {
      const policy = policyWith(...existing)
      assert.equal(policy.change(temp, ...operations), 'denied')
      assertAccepted(policy, pia, ...operations)
    })
  }

  it('can grant until its own expiry, as the error explains', () => {
    const policy = policyWith()
    policy.change(temp, create(member))
    assert.match(policy.error, /for longer than you hold it; set an expiry/)
    assertAccepted(policy, temp, create(roleBinding('app', app, 'ProjectAdmin', SHOP, EXPIRING)))
    assert.equal(policy.createKey(temp, app), 'done')
  })

  it('gets no key, however short, of an account that outlasts it', () => {
    const policy = policyWith(member)
    assert.equal(policy.createKey(temp, app), 'denied')
    assert.equal(policy.createKey(pia, app), 'done')
  })

  it('is bound by its expiry even with iam:role:bind, and cannot become break-glass', () => {
    const rescuer = user('recovery-1')
    const breakGlass = { ...EXPIRING, breakGlass: true } as const
    const policy = policyWith(
      roleBinding('temp', temp, 'SystemAdmin', {}, EXPIRING),
      account(rescuer.id),
      roleBinding('rescue', rescuer, 'SystemAdmin', {}, breakGlass),
    )
    const permanent = create(roleBinding('b', temp, 'SystemAdmin', {}))
    assertAccepted(policy, temp, create(roleBinding('glass', temp, 'SystemAdmin', {}, breakGlass)))
    assert.equal(policy.change(temp, permanent), 'denied')
    assert.equal(policy.createKey(temp, rescuer), 'denied')
    assertAccepted(policy, rescuer, permanent)
  })
})

describe('a restriction that a higher level placed on a project', () => {
  const restriction = guardrail('restriction', SHOP, WRITE)
  const deny = roleBinding('no', team, 'acme/shop/custom', SHOP, DENY)
  const restricted = (author: PrincipalRef): GatedPolicy => {
    const policy = policyWith(group(team.id, app))
    assertAccepted(
      policy,
      author,
      create(restriction),
      create(deny),
      update(userRecord(app.id, true)),
    )
    return policy
  }
  const attempts: Record<string, readonly Operation[]> = {
    'deleting the guardrail': [remove('guardrail', restriction.record.id)],
    'editing the guardrail': [
      update(guardrail('restriction', SHOP, permissionFor('compute:vm:stop'))),
    ],
    'deleting the deny': [remove('binding', deny.record.id)],
    'turning the deny into an allow': [update(roleBinding('no', team, 'acme/shop/custom', SHOP))],
    'editing its role': [update(role('acme/shop/custom', permissionFor('compute:vm:stop')))],
    'replacing its role': [
      remove('role', 'acme/shop/custom'),
      create(role('acme/shop/custom', permissionFor('compute:vm:stop'))),
    ],
    'emptying its group': [update(group(team.id))],
    'deleting its group': [remove('group', team.id)],
    'adding an administrator to its group': [update(group(team.id, app, root))],
    'enabling the account': [update(userRecord(app.id, false))],
    'taking over the disabled account': [update(userRecord(app.id, true))],
  }
  for (const [name, operations] of Object.entries(attempts)) {
    it(`is not changed from below by ${name}`, () => {
      assert.equal(restricted(root).change(olga, ...operations), 'denied')
      assert.equal(restricted(olga).change(pia, ...operations), 'denied')
      for (const author of [root, olga, pia])
        assertAccepted(restricted(author), author, ...operations)
      assertAccepted(restricted(pia), olga, ...operations)
    })
  }

  it('is not shed by deleting the project or moving its keys', () => {
    const keys = role('keys', { actions: ['*'], resources: ['key/*'] })
    const policy = policyWith(keys, roleBinding('keys', olga, 'keys', {}))
    assertAccepted(policy, root, create(restriction))
    assert.equal(policy.change(olga, update(project('acme/shop'))), 'denied')
    assert.equal(policy.change(olga, remove('project', 'acme/shop')), 'denied')
    assertAccepted(policy, olga, update(project('acme/shop', 'key/shop/*', 'key/more/*')))
  })

  it('is not evaded through another account when it tests the principal', () => {
    const personal = [
      guardrail('restriction', SHOP, { ...WRITE, condition: principalIs(pia) }),
      guardrail('restriction', SHOP, permissionFor('iam:*'), {
        kind: 'ceiling',
        permissions: [permissionFor('iam:*'), { ...WRITE, condition: principalIs(app) }],
      }),
    ]
    for (const each of personal) {
      const policy = policyWith(roleBinding('app', app, 'ProjectMember', SHOP))
      assertAccepted(policy, root, create(each))
      assert.equal(
        policy.change(pia, create(roleBinding('b', app, 'ProjectMember', SHOP))),
        'denied',
      )
      assert.equal(policy.createKey(pia, app), 'denied')
      assert.equal(policy.createKey(root, app), 'done')
      assertAccepted(policy, pia, create(roleBinding('b', app, 'OrgAuditor', SHOP)))
    }
  })

  it('does not stop grants to accounts that it restricts too', () => {
    const policy = policyWith()
    assertAccepted(
      policy,
      root,
      create(guardrail('only-app', {}, { ...WRITE, condition: { not: principalIs(app) } })),
    )
    assertAccepted(policy, pia, create(roleBinding('b', temp, 'ProjectMember', SHOP)))
    assertAccepted(policy, pia, create(roleBinding('t', team, 'acme/shop/custom', SHOP)))
    assertAccepted(policy, pia, update(group(team.id, temp)))
    assertAccepted(policy, pia, update(role('acme/shop/custom', WRITE)))
    const worker = user('acme/shop/worker')
    assertAccepted(policy, pia, create(account(worker.id)), update(group(team.id, worker)))
    assert.equal(policy.createKey(pia, worker), 'done')

    const inner = { kind: 'group', id: 'acme/shop/inner' } as const
    assertAccepted(policy, pia, create(group(inner.id, app)))
    const reader = role('acme/shop/reader', permissionFor('chainfire:kv:read'))
    assertAccepted(
      policy,
      pia,
      create(reader),
      create(roleBinding('r', inner, reader.record.id, SHOP)),
    )
    for (const evasion of [
      create(roleBinding('c', app, 'ProjectMember', SHOP)),
      create(roleBinding('c', inner, 'ProjectMember', SHOP)),
      update(group(team.id, app)),
      update(group(team.id, inner)),
      update(role(reader.record.id, WRITE)),
    ]) {
      assert.equal(policy.change(pia, evasion), 'denied', JSON.stringify(evasion))
    }
  })

  it('can forbid iam:role:bind', () => {
    const grant = create(roleBinding('b', pia, 'OrgAdmin', ACME))
    const security = roleBinding('security', app, 'SecurityAdmin', ACME)
    const bind = permissionFor('iam:role:bind')
    for (const permission of [bind, { ...bind, condition: { not: principalIs(olga) } }]) {
      const policy = policyWith(security)
      assertAccepted(policy, root, create(guardrail('restriction', ACME, permission)))
      assert.equal(policy.change(app, grant), 'denied')
      assertAccepted(policy, root, remove('guardrail', 'acme/restriction'))
      assertAccepted(policy, app, grant)
    }
    const own = policyWith(security)
    assertAccepted(own, app, create(guardrail('freeze', SHOP, permissionFor('*'))))
    assertAccepted(own, app, remove('guardrail', 'acme/shop/freeze'))
  })

  it('has the owner that the server determines, whatever the request says', () => {
    const policy = policyWith()
    assertAccepted(
      policy,
      pia,
      create(guardrail('restriction', SHOP, WRITE, { imposedBy: 'system' })),
    )
    assert.equal(policy.records.get('guardrail', restriction.record.id)?.imposedBy, undefined)
  })
})

describe('a tenant', () => {
  const self = { ...SHOP, resource: { kind: 'guardrail', id: 'acme/shop/lock' } }
  const locks = (victim: PrincipalRef): readonly PolicyRecord[] => [
    guardrail('lock', SHOP, permissionFor('*')),
    guardrail('lock', SHOP, permissionFor('compute:*'), { kind: 'ceiling' }),
    guardrail('lock', SHOP, { ...permissionFor('*'), condition: { not: principalIs(pia) } }),
    guardrail('lock', self, permissionFor('*')),
    roleBinding('lock', victim, 'ProjectAdmin', SHOP, DENY),
    roleBinding('lock', team, 'ProjectAdmin', SHOP, DENY),
  ]

  it('cannot lock out the administrators above it', () => {
    for (const victim of [root, olga]) {
      for (const lock of locks(victim)) {
        const policy = policyWith(group(team.id, victim))
        assertAccepted(policy, pia, create(lock))
        assertAccepted(policy, victim, create(roleBinding('b', app, 'OrgAdmin', ACME)))
        assertAccepted(policy, victim, remove('binding', 'acme/shop/pia'))
        assert.equal(policy.createKey(victim, app), 'done')
        assertAccepted(policy, victim, remove(lock.of, lock.record.id))
      }
    }
  })

  it('still restricts data access for everyone, and explain lists only rules that apply', () => {
    const policy = policyWith()
    assertAccepted(policy, pia, create(guardrail('lock', SHOP, permissionFor('*'))))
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
    const policy = policyWith(roleBinding('app', app, 'OrgAdmin', ACME))
    assert.equal(policy.change(pia, update(userRecord(app.id, true))), 'denied')
    assert.equal(policy.change(pia, remove('user', app.id)), 'denied')
    assert.equal(policy.revokeAll(pia, app), 'denied')
    assert.equal(policy.revokeAll(olga, app), 'done')
    assert.equal(policyWith(roleBinding('app', app, 'OrgMember', ACME)).revokeAll(pia, app), 'done')
  })
})

describe('the system', () => {
  it('can freeze a project completely, and undo that', () => {
    const policy = policyWith()
    assertAccepted(policy, root, create(guardrail('freeze', SHOP, permissionFor('*'))))
    const thaw = remove('guardrail', 'acme/shop/freeze')
    for (const tenant of [pia, olga]) assert.equal(policy.change(tenant, thaw), 'gate')
    assertAccepted(policy, root, thaw)
  })

  it('keeps an administrator at all times and from every address', () => {
    const later: Condition = { key: 'request.time', is: 'date-after', of: 1_000 }
    const office: Condition = { key: 'request.ip', is: 'ip-in', of: ['10.0.0.0/8'] }
    const policy = policyWith(role('r', WRITE), roleBinding('no', root, 'r', {}, DENY))
    const attempts = [
      create(guardrail('g', {}, { ...permissionFor('*'), condition: later })),
      create(
        guardrail(
          'g',
          {},
          { ...permissionFor('*'), condition: { not: later } },
          { kind: 'ceiling' },
        ),
      ),
      create(guardrail('g', {}, { actions: ['*'], resources: ['guardrail/g'] })),
      create(roleBinding('b', root, 'SecurityAdmin', {}, { ...DENY, condition: later })),
      create(roleBinding('b', root, 'OrgAdmin', ACME, DENY)),
      update(roleBinding('root', root, 'SystemAdmin', {}, { condition: office })),
      update(role('r', permissionFor('iam:*'))),
    ]
    for (const attempt of attempts)
      assert.equal(policy.change(root, attempt), 'in-use', JSON.stringify(attempt))
  })

  it('lets recovery through a guardrail that admits only a lost administrator', () => {
    const rescuer = user('recovery-1')
    const policy = policyWith(
      account(rescuer.id),
      roleBinding('rescue', rescuer, 'SystemAdmin', {}, { ...EXPIRING, breakGlass: true }),
    )
    assertAccepted(
      policy,
      root,
      create(guardrail('g', {}, { ...permissionFor('*'), condition: { not: principalIs(root) } })),
    )
    assert.equal(policy.createKey(rescuer, root), 'done')
    assertAccepted(policy, rescuer, remove('guardrail', 'g'))
  })
})

describe('a restriction', () => {
  const noWrites = guardrail('no-writes', SHOP, WRITE)

  it('is not lifted in another way by a caller whom a guardrail forbids to delete it', () => {
    const harmless = update(guardrail('no-writes', SHOP, permissionFor('a:b:c')))
    assert.equal(policyWith(noWrites).change(olga, harmless), 'done')
    const frozen = guardrail('frozen', {}, permissionFor('iam:guardrail:delete'))
    assert.equal(policyWith(noWrites, frozen).change(olga, harmless), 'denied')
  })

  it('is named in the error for a grant that it prevents', () => {
    const writer = role('writer', WRITE)
    const grant = create(roleBinding('app', app, 'writer', SHOP))
    const personal = guardrail('not-pia', ACME, { ...WRITE, condition: principalIs(pia) })
    for (const [restriction, name] of [
      [roleBinding('no-writes', pia, 'writer', ACME, DENY), 'the deny binding acme/no-writes'],
      [personal, 'the guardrail acme/not-pia'],
    ] as const) {
      const policy = policyWith(writer, restriction)
      assert.equal(policy.change(pia, grant), 'denied')
      assert.ok(policy.error.includes(`because ${name} restricts`), policy.error)
    }
  })

  it("of another tenant is named only to a caller who may read that tenant's records", () => {
    const errorFor = (resources: readonly string[]): string => {
      const policy = policyWith(
        role('writer', WRITE),
        role('granter', WRITE, { actions: ['iam:binding:create', 'iam:binding:get'], resources }),
        roleBinding('granter', app, 'granter', {}),
        roleBinding('secret', app, 'writer', ACME, DENY),
      )
      assert.equal(policy.change(app, create(roleBinding('new', pia, 'writer', {}))), 'denied')
      return policy.error
    }
    assert.match(errorFor(['*']), /the deny binding acme\/secret/)
    assert.match(errorFor(['binding/new']), /at the system, which you do not hold yourself$/)
  })

  it('on one resource must name the project that owns it', () => {
    const resource = { kind: 'key', id: 'shop/cart' }
    const outcomes = [{}, ACME, SHOP].map((scope) =>
      policyWith().change(root, create(guardrail('one-key', { ...scope, resource }, WRITE))),
    )
    assert.deepEqual(outcomes, ['invalid', 'invalid', 'done'])
  })

  it('on a key outside its scope is refused, with an error that does not depend on the owner', () => {
    const resource = { kind: 'key', id: 'other/a' }
    for (const scope of [ACME, SHOP]) {
      const errors = [[], [org('zeta'), project('zeta/app', 'key/other/*')]].map((others) => {
        const policy = policyWith(...others)
        const misplaced = guardrail('one-key', { ...scope, resource }, WRITE)
        assert.equal(policy.change(olga, create(misplaced)), 'invalid')
        return policy.error
      })
      assert.equal(errors[0], errors[1])
    }
  })

  it('on a key outside its scope can still be edited if it is stored', () => {
    const scope = { ...SHOP, resource: { kind: 'key', id: 'other/a' } }
    const policy = policyWith(guardrail('one-key', scope, WRITE))
    assertAccepted(policy, olga, update(guardrail('one-key', scope, permissionFor('a:b:c'))))
  })

  it('can name any project for a resource whose requests name their project', () => {
    const scope = { ...SHOP, resource: { kind: 'vm', id: 'web' } }
    assertAccepted(policyWith(), olga, create(guardrail('one-vm', scope, WRITE)))
  })
})

describe('a credential', () => {
  it('of the recovery user cannot create a lasting one for that user', () => {
    const principal = user('recovery-1')
    const policy = policyWith(
      account(principal.id),
      roleBinding('rescue', principal, 'SystemAdmin', {}, { ...EXPIRING, breakGlass: true }),
    )
    const presented = { untilMs: EXPIRING.expiresAt, isRenewable: false }
    const mayCreate = (expiresMs: number): boolean => {
      const key = { principal, scope: '', expiresMs }
      return checkNewCredential(policy.records, policy.grantor(principal), key, presented).ok
    }
    assert.deepEqual([0, 101, 100].map(mayCreate), [false, false, true])
  })

  it('is not created for an account that is disabled or does not exist yet', () => {
    const policy = policyWith(userRecord(app.id, true), roleBinding('app', app, 'OrgAdmin', ACME))
    assert.equal(policy.createKey(pia, app), 'not-found')
    assert.equal(policy.createKey(pia, user('acme/shop/future')), 'not-found')
    assert.equal(policy.change(pia, update(userRecord(app.id, false))), 'denied')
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

  it('that is a delegated token creates no key for its subject', () => {
    const policy = policyWith()
    const key = { principal: root, scope: '', expiresMs: 40 }
    const creates = (isDelegated: boolean): boolean =>
      checkNewCredential(policy.records, policy.grantor(root), key, {
        untilMs: 50,
        isRenewable: false,
        isDelegated,
      }).ok
    assert.deepEqual([creates(false), creates(true)], [true, false])
  })

  it('that is an expiring key creates no longer key for another account', () => {
    const policy = policyWith(roleBinding('app', app, 'ProjectAdmin', SHOP))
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
      role('issuers', permissionFor('iam:issuer:*')),
      roleBinding('issuers', pia, 'issuers', {}),
      group('acme/leads', { kind: 'federated', id: 'corp#boss' }),
      roleBinding('leads', { kind: 'group', id: 'acme/leads' }, 'OrgAdmin', ACME),
    )
    assert.equal(policy.putIssuer(pia, 'corp'), 'denied')
    assert.equal(policy.putIssuer(pia, 'co'), 'done')
    assert.equal(policy.putIssuer(root, 'corp'), 'done')
  })
})
