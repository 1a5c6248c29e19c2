/**
 * The system must keep one permanent administrator whom no system-owned restriction can stop, at any time or from any
 * address. Restrictions that tenants own need no check here: they never apply to that administrator (`levels.ts`).
 */

import { ownerLevel } from '../levels.ts'
import { depthOf } from '../rights.ts'
import { compilePermission } from '../rule.ts'
import type { Condition, Guardrail, Permission, PrincipalRef } from '../types.ts'
import type { PolicyBook } from './book.ts'
import { SYSTEM_ADMIN } from './built-in.ts'
import { covers, meets } from './coverage.ts'
import type { Draft } from './draft.ts'
import { accountsIn, permissionsOf, type Records } from './policy.ts'
import { truthFor } from './principal-conditions.ts'
import { Refused } from './wrong.ts'

export function demandAdministrator(before: PolicyBook, draft: Draft): void {
  if (!draft.changes.some(({ of }) => TOUCHING.has(of))) return
  if (!hasAdministrator(draft) && hasAdministrator(before)) {
    const text = 'nobody would be left who may administer the system: give that to somebody first'
    throw new Refused('in-use', text)
  }
}

const TOUCHING: ReadonlySet<string> = new Set([
  'binding',
  'group',
  'guardrail',
  'role',
  'user',
  'service-account',
])

/** With these an administrator can undo any other restriction. */
const ESSENTIAL = [
  ['iam:binding:create', 'binding/*'],
  ['iam:binding:delete', 'binding/*'],
  ['iam:guardrail:delete', 'guardrail/*'],
] as const

/** Whether an account has `SystemAdmin` without expiry or condition, and can always use its essential permissions. */
export function hasAdministrator(records: Records): boolean {
  const bindings = records.all('binding')
  const guardrails = records.all('guardrail').filter(({ scope }) => depthOf(scope) === 0)
  const denies = bindings
    .filter((binding) => binding.effect === 'deny' && ownerLevel(binding) === 0)
    .filter(({ role }) => touchesEssential(permissionsOf(records, role)))
    .map((binding) => ({ ...binding, accounts: accountsIn(binding.principal, records) }))
  const isFree = ([name, account]: readonly [string, PrincipalRef]): boolean =>
    !guardrails.some((guardrail) => mayStop(guardrail, account)) &&
    !denies.some(({ accounts, condition }) => accounts.has(name) && mayHold(condition, account))
  return bindings.some(
    ({ scope, effect, role, condition, expiresAt, principal }) =>
      role === SYSTEM_ADMIN &&
      effect === 'allow' &&
      depthOf(scope) === 0 &&
      condition === undefined &&
      expiresAt === undefined &&
      [...accountsIn(principal, records)].some(isFree),
  )
}

const mayHold = (condition: Condition | undefined, account: PrincipalRef): boolean =>
  condition === undefined || truthFor(condition, account) !== 'false'

function touchesEssential(permissions: readonly Permission[]): boolean {
  const compiled = permissions.map(compilePermission)
  return ESSENTIAL.some(([action, resource]) => meets(compiled, action, resource))
}

function mayStop({ kind, permissions }: Guardrail, account: PrincipalRef): boolean {
  if (kind === 'deny') {
    return touchesEssential(permissions.filter(({ condition }) => mayHold(condition, account)))
  }
  const certain = permissions
    .filter(({ condition }) => condition === undefined || truthFor(condition, account) === 'true')
    .map(compilePermission)
  return !ESSENTIAL.every(([action, resource]) => covers(certain, action, resource))
}
