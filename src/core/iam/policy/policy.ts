/**
 * What a set of records decides by. Bindings and memberships of who is disabled, deleted or was never there count for
 * nothing, and neither do built-in roles' namesakes.
 */

import type { Binding, Permission, Policy, PrincipalRef, Role } from '../types.ts'
import { BUILT_IN, BUILT_IN_ROLES } from './built-in.ts'
import type { RecordKind, RecordTypes, RoleRecord } from './records.ts'

export interface Records {
  get<K extends RecordKind>(kind: K, id: string): RecordTypes[K] | undefined
  all<K extends RecordKind>(kind: K): readonly RecordTypes[K][]
}

/** Federated principals have no record: their issuer answers for them. */
export function isActive(records: Records, { kind, id }: PrincipalRef): boolean {
  if (kind === 'federated') return true
  if (kind === 'group') return records.get(kind, id)?.deleted === false
  const account = records.get(kind, id)
  return account !== undefined && !account.disabled && !account.deleted
}

export const permissionsOf = (records: Records, role: string): readonly Permission[] =>
  (BUILT_IN.find(({ id }) => id === role) ?? records.get('role', role))?.permissions ?? []

/** Bindings of the matching principals and of their groups. Unlike a snapshot, it includes disabled accounts. */
export function bindingsOf(
  records: Records,
  matches: (principal: PrincipalRef) => boolean,
): readonly Binding[] {
  const all = records.all('group')
  const groups = new Set<string>()
  const isIn = (it: PrincipalRef) => matches(it) || (it.kind === 'group' && groups.has(it.id))
  for (let known = -1; known < groups.size; ) {
    known = groups.size
    for (const { id, members } of all) if (!groups.has(id) && members.some(isIn)) groups.add(id)
  }
  return records.all('binding').filter(({ principal }) => isIn(principal))
}

/** The active accounts that a principal stands for, by subject: itself, or the members of a group at any depth. */
export function accountsIn(
  principal: PrincipalRef,
  records: Records,
): ReadonlyMap<string, PrincipalRef> {
  const accounts = new Map<string, PrincipalRef>()
  const groups = new Set<string>()
  const take = (each: PrincipalRef): void => {
    if (!isActive(records, each)) return
    if (each.kind !== 'group') accounts.set(`${each.kind}/${each.id}`, each)
    else if (!groups.has(each.id)) {
      groups.add(each.id)
      for (const member of records.get('group', each.id)?.members ?? []) take(member)
    }
  }
  take(principal)
  return accounts
}

export const roleIn = ({ id, permissions }: RoleRecord): Role => ({ name: id, permissions })

export function policyOf(
  records: Records,
  revision: number,
  active: (principal: PrincipalRef) => boolean = (principal) => isActive(records, principal),
): Policy {
  return {
    revision,
    roles: [...records.all('role').map(roleIn), ...BUILT_IN_ROLES],
    groups: records
      .all('group')
      .filter(({ deleted }) => !deleted)
      .map(({ id, members }) => ({ id, members: members.filter(active) })),
    bindings: records.all('binding').filter(({ principal }) => active(principal)),
    guardrails: records.all('guardrail'),
  }
}
