/** Access of the built-in roles to the audit API. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ANONYMOUS } from '../../../src/api/access/rule.ts'
import { AUDIT_RULES } from '../../../src/api/iam/rules.ts'
import { decide } from '../../../src/core/iam/decide.ts'
import { BUILT_IN_ROLES } from '../../../src/core/iam/policy/built-in-roles.ts'
import { Snapshot } from '../../../src/core/iam/snapshot.ts'

const principal = { kind: 'user', id: 'ada' } as const

function mayReadAudit(role: string): boolean {
  const binding = { id: 'b', principal, role, scope: {}, effect: 'allow' } as const
  const records = { revision: 1, groups: [], guardrails: [], bindings: [binding] }
  const snapshot = new Snapshot({ ...records, roles: BUILT_IN_ROLES })
  return AUDIT_RULES.every(
    ([, rule]) =>
      rule !== ANONYMOUS &&
      rule({}).every((required) => {
        const request = { ...required, principal, context: { nowMs: 1 } }
        return decide(snapshot, request).allowed
      }),
  )
}

it('SystemAuditor and SecurityAdmin may read the audit log, but OrgAuditor may not', () => {
  assert.deepEqual(['SystemAuditor', 'SecurityAdmin', 'OrgAuditor'].map(mayReadAudit), [
    true,
    true,
    false,
  ])
})
