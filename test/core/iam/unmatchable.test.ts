/** New rules that can never match are rejected, and stored ones stay usable. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Condition, PrincipalRef } from '../../../src/core/access/types.ts'
import { decide } from '../../../src/core/iam/decide.ts'
import { type Operation, validateChange } from '../../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import { PolicyStore } from '../../../src/core/iam/policy/store.ts'
import { parseNewScope, parseScope } from '../../../src/core/iam/token/scope.ts'
import { account, binding, org, project, role, user } from '../../support/policy-requests.ts'

const ID = `\${principal.id}`
const OWN_CART = `actor/cart/${ID}`
const actions = ['actor:durable:call']

const roleOn = (...resources: readonly string[]) => role('r', { actions, resources })
const roleIf = (condition: Condition) => role('r', { actions, resources: ['*'], condition })
const federated = (id: string): PrincipalRef => ({ kind: 'federated', id })
const bindingTo = (principal: PrincipalRef) => binding('b', principal, 'OrgAdmin')
const bindingOn = (kind: string, id: string) =>
  binding('b', user('ada'), 'OrgAdmin', { resource: { kind, id } })

function storeOf(...records: readonly PolicyRecord[]): PolicyStore {
  const store = new PolicyStore()
  for (const record of [org('acme'), account('ada'), ...records]) store.put(record, 1)
  return store
}

function outcomeOf(operation: Operation, store = storeOf()): string {
  const outcome = validateChange(store, [operation], undefined)
  return outcome.ok ? 'done' : `${outcome.problem.field}: ${outcome.problem.text}`
}

const mayCall = ({ snapshot }: PolicyStore, id: string): boolean =>
  decide(snapshot, {
    principal: user('ada'),
    action: 'actor:durable:call',
    resource: { kind: 'actor', id },
    context: { nowMs: 0 },
  }).allowed

describe('a rule that never matches', () => {
  it('includes one that spells a project or a kind of principal as a condition never sees it', () => {
    const outcomeFor = (key: string, value: string) =>
      outcomeOf({ type: 'create', record: roleIf({ key, is: 'string-equals', of: [value] }) })
    assert.match(outcomeFor('resource.project', 'acme/shop'), /without its org/)
    assert.match(outcomeFor('principal.kind', 'USER'), /is "user"/)
    assert.equal(outcomeFor('resource.project', 'shop'), 'done')
    assert.equal(outcomeFor('principal.kind', 'service-account'), 'done')
  })

  it("includes a project's pattern for a kind that no pattern moves into a project", () => {
    const withPatterns = (...patterns: readonly string[]) => project('acme/shop', ...patterns)
    for (const pattern of ['user/*', 'role/a', 'lease/*', 'queue/images']) {
      const outcome = outcomeOf({ type: 'create', record: withPatterns('vm/*', pattern) })
      assert.match(outcome, /^resources\[1\]: .* never matches: a project cannot own/)
    }
    const edit = { type: 'update', record: withPatterns('user/*', 'vm/*'), revision: 0 } as const
    assert.equal(outcomeOf(edit, storeOf(withPatterns('user/*'))), 'done')
  })

  it('is rejected with its field and a fix', () => {
    const permissions = [{ actions, resources: [OWN_CART] }]
    const condition: Condition = { key: 'resource.label.public', is: 'bool', of: true }
    const allow = { id: 'b', principal: user('ada'), role: 'OrgAdmin', scope: {} }
    const group = { id: 'g', title: '', deleted: false, members: [federated('corp#')] }
    const cases: readonly [PolicyRecord, RegExp][] = [
      [roleOn('*', OWN_CART), /^permissions\[0\]\.resources\[1\]: "actor\/cart.* a condition/],
      [roleOn('key/${principal.id/*'), /variables work only/],
      [roleOn('actor/cart'), /use actor\/KIND\/KEY/],
      [roleOn('actor/cart/'), /use actor\/KIND\/KEY/],
      [roleOn('actor/Cart/*'), /lowercase/],
      [roleOn('actor/my_*'), /lowercase/],
      [roleOn('actor//*'), /lowercase/],
      [project('acme/shop', `key/${ID}/*`), /^resources\[0\]: .* never matches/],
      [{ of: 'guardrail', record: { id: 'g', scope: {}, kind: 'deny', permissions } }, /never/],
      [bindingOn('actor', `cart/${ID}`), /^scope\.resource: .*variables work only/],
      [bindingOn('key', 'shop/*'), /^scope\.resource: .*one resource/],
      [bindingTo(federated(`corp#${ID}`)), /^principal: .*ISSUER#SUBJECT/],
      [bindingTo(federated(`corp#${'x'.repeat(461)}`)), /^principal: .*at most 460 characters/],
      [bindingTo(federated('corp')), /^principal: .*ISSUER#SUBJECT/],
      [{ of: 'group', record: group }, /^members\[0\]: /],
      [{ of: 'binding', record: { ...allow, effect: 'allow', condition } }, /^condition: .*string/],
      [roleIf({ all: [{ any: [{ not: condition }] }] }), /^permissions\[0\]\.condition: /],
      [roleIf({ key: 'request.time', is: 'string-like', of: ['2026-*'] }), /is a number/],
      [roleIf({ key: `resource.label.${ID}`, is: 'exists', of: true }), /not in "key"/],
    ]
    for (const [record, error] of cases) assert.match(outcomeOf({ type: 'create', record }), error)
  })

  it('is not confused with one that can', () => {
    const records = [
      roleOn('*', 'actor/*', 'actor/ca*', 'actor/cart/*', 'actor/cart/A/b', 'actor/cart//'),
      roleOn('key/$1', 'key/\\x24{x}', 'actors/Any'),
      bindingOn('key', 'shop/\\x2a'),
      bindingTo(federated('corp#a#b')),
      roleIf({ key: 'request.attribute.mfa', is: 'bool', of: true }),
      roleIf({ key: 'resource.label.host', is: 'ip-in', of: ['10.0.0.0/8'] }),
      roleIf({ key: 'request.time', is: 'date-before', of: 1 }),
    ]
    for (const record of records) assert.equal(outcomeOf({ type: 'create', record }), 'done')
  })

  it('can be replaced by a condition', () => {
    const record = roleIf({ key: 'resource.id', is: 'string-equals', of: [`cart/${ID}`] })
    assert.equal(outcomeOf({ type: 'create', record }), 'done')
    const store = storeOf(record, binding('b', user('ada'), 'r'))
    assert.deepEqual([mayCall(store, 'cart/ada'), mayCall(store, 'cart/bob')], [true, false])
  })

  it('still loads from a stored record, which can be edited and deleted', () => {
    const stored = roleOn(OWN_CART, 'actor/shop/*')
    assert.ok(mayCall(storeOf(stored, binding('b', user('ada'), 'r')), 'shop/1'))
    const store = storeOf(stored)
    const update = (record: PolicyRecord) =>
      outcomeOf({ type: 'update', record, revision: 0 }, store)
    assert.equal(update(roleOn('key/a', OWN_CART)), 'done')
    assert.match(update(roleOn(OWN_CART, `key/${ID}`)), /resources\[1\]/)
    assert.equal(outcomeOf({ type: 'delete', of: 'role', id: 'r', revision: 0 }, store), 'done')
  })

  it('is rejected in a new token scope, unless the credential has it', () => {
    const scope = `actor:*@${OWN_CART}`
    assert.throws(() => parseNewScope(scope), /never matches/)
    assert.throws(() => parseNewScope(`actor:*@${encodeURI(OWN_CART)}`, '*'), /never matches/)
    assert.deepEqual(parseNewScope(scope, scope), parseScope(scope))
  })
})

it('a condition on a key is rejected if it has an escape that the key would not have', () => {
  const outcomeFor = (value: string) =>
    outcomeOf({
      type: 'create',
      record: roleIf({ key: 'resource.id', is: 'string-equals', of: [value] }),
    })
  assert.match(outcomeFor('a\\x2a'), /compares this key as "a\*"/)
  assert.doesNotMatch(outcomeFor('é\\xff'), /never matches/)
})
