/** Parsing, formatting and narrowing of OAuth scopes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { MalformedPolicy } from '../../../../src/core/iam/pattern.ts'
import { PermissionSet } from '../../../../src/core/iam/rules.ts'
import { formatScope, isScopeWithin, parseScope } from '../../../../src/core/iam/token/scope.ts'

describe('a scope', () => {
  it('lists action patterns with optional resource patterns', () => {
    assert.deepEqual(parseScope('compute:vm:*  kv:key:read@key/app/*'), [
      { actions: ['compute:vm:*'], resources: ['*'] },
      { actions: ['kv:key:read'], resources: ['key/app/*'] },
    ])
  })
  it('round-trips resource names with special characters', () => {
    for (const id of ['two words', '"quoted"', 'back\\slash', '50%', '%2F', 'käse', 'a@b']) {
      const permissions = [{ actions: ['a:b:c'], resources: [`key/${id}`] }]
      const scope = formatScope(permissions)
      assert.match(scope, /^[\x21\x23-\x5b\x5d-\x7e]+$/)
      assert.deepEqual(parseScope(scope), permissions)
    }
  })
  it('is rejected if malformed', () => {
    for (const wrong of [
      '',
      ' ',
      'compute',
      'a:b:c@',
      'a:b:c@key',
      'a:b:c@key/%',
      'a:b:c '.repeat(65),
    ]) {
      assert.throws(() => parseScope(wrong), MalformedPolicy, wrong)
    }
  })
})

const part = fc.constantFrom('a', 'b', '*')
const action = fc
  .tuple(part, part, part, fc.integer({ min: 1, max: 3 }))
  .map(([x, y, z, parts]) => [x, y, z].slice(0, parts).join(':'))
  .filter((text) => text.split(':').length === 3 || text.endsWith('*'))
const resource = fc.constantFrom('*', 'k/*', 'k/a*', 'k/a', 'k/ab', 'k/b', 'l/*', 'l/a')
const permission = fc.record({
  actions: fc.array(action, { minLength: 1, maxLength: 2 }),
  resources: fc.array(resource, { minLength: 1, maxLength: 2 }),
})
const permissions = fc.array(permission, { maxLength: 3 })

const parts = ['a', 'b', 'c']
const ACTIONS = parts.flatMap((x) => parts.flatMap((y) => parts.map((z) => `${x}:${y}:${z}`)))
const RESOURCES = ['k', 'l', 'm'].flatMap((kind) =>
  ['a', 'ab', 'abc', 'b', 'c'].map((id) => ({ kind, id })),
)

describe('narrowing', () => {
  it('a narrower scope matches no request that the wider one rejects', () => {
    const property = fc.property(permissions, permissions, (inner, outer) => {
      if (!isScopeWithin(inner, outer)) return
      const [narrow, wide] = [new PermissionSet(inner), new PermissionSet(outer)]
      for (const action of ACTIONS) {
        for (const one of RESOURCES) {
          const principal = { kind: 'user', id: 'u' } as const
          const request = { principal, action, resource: one, context: { nowMs: 0 } }
          if (narrow.matches(request, false)) assert.ok(wide.matches(request, false))
        }
      }
    })
    fc.assert(property, { numRuns: 300 })
  })
  it('a scope is within wider scopes only', () => {
    const within = (inner: string, outer: string): boolean =>
      isScopeWithin(parseScope(inner), parseScope(outer))
    assert.ok(within('a:b:c@k/x a:b:d', 'a:b:*'))
    assert.ok(within('a:b:c@k/ab*', 'x:y:z a:*@k/a*'))
    assert.ok(!within('a:b:c@k/a*', 'a:b:c@k/ab*'))
    assert.ok(!within('a:b:c', 'a:b:c@k/*'))
    assert.ok(!within('a:*', 'a:b:c'))
  })
})
