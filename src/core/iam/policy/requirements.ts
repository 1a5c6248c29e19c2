/**
 * Computes the permissions that a change requires of its author. A new binding grants its role, a
 * new member gains the group's permissions, and removing a restriction restores what it forbade.
 */

import { ResourcePattern } from '../pattern.ts'
import { parseId } from '../resource-id.ts'
import { levelOf, ownerLevel, type Restriction } from '../restrictions.ts'
import { compilePermission, overlaps } from '../rules.ts'
import type { Binding, Ownership, PrincipalRef, Scope } from '../types.ts'
import {
  areNested,
  effectiveExpiry,
  kindOf,
  type Requirement,
  singlePermission,
} from './escalation.ts'
import { activeAccountsOf, bindingsOf, permissionsOf, type RecordSource } from './record-source.ts'
import { homeOf, type PolicyRecord, type RecordTypes } from './records.ts'

const FOREVER = Number.POSITIVE_INFINITY

/** The records that a change is checked against, and the time of the check. */
export interface CheckContext {
  readonly records: RecordSource
  readonly nowMs: number
}

/** `before` is undefined for a creation and `after` for a deletion. */
export function requirementsOf(
  before: PolicyRecord | undefined,
  after: PolicyRecord | undefined,
  context: CheckContext,
): readonly Requirement[] {
  const was = <K extends PolicyRecord['of']>(of: K) =>
    before?.of === of ? (before.record as RecordTypes[K]) : undefined
  const is = <K extends PolicyRecord['of']>(of: K) =>
    after?.of === of ? (after.record as RecordTypes[K]) : undefined
  const { of, record } = (after ?? before) as PolicyRecord
  switch (of) {
    case 'binding': {
      const [old, next] = [was(of), is(of)]
      return [
        ...(next?.effect === 'allow' ? [forGrant(next, context)] : []),
        ...(old?.effect === 'deny' && isLive(old, context) ? forLifting(old, context) : []),
      ]
    }
    case 'group':
      return forGroup(was(of), is(of), context)
    case 'role':
      return forRole(record.id, was(of), is(of), context)
    case 'guardrail': {
      const old = was(of)
      return old === undefined ? [] : forLifting(old, context)
    }
    case 'project':
      return forProject(record.id, was(of), is(of), context)
    case 'user':
    case 'service-account':
      return forAccount({ kind: of, id: record.id }, was(of), is(of), context)
    case 'org':
      return []
  }
}

/** Everything that the matching principals are allowed, whether or not their accounts are enabled. */
export const requirementsToActAs = (
  matches: (each: PrincipalRef) => boolean,
  context: CheckContext,
  receivers?: readonly PrincipalRef[],
): readonly Requirement[] =>
  liveBindings(matches, 'allow', context).map((binding) => ({
    ...forGrant(binding, context),
    receivers: receivers && accountsOf(receivers, context),
  }))

/** Disabled members of a group are left out: enabling one is checked like a grant. */
const accountsOf =
  (principals: readonly PrincipalRef[], { records }: CheckContext) =>
  () =>
    principals.flatMap((each) =>
      each.kind === 'group' ? [...activeAccountsOf(each, records).values()] : [each],
    )

/**
 * The requirements for ending a principal's access by `action`. A tenant's account that administers
 * a higher scope is protected from that tenant's administrators.
 */
export function requirementsToLockOut(
  principal: PrincipalRef,
  action: string,
  context: CheckContext,
): Requirement[] {
  const home = homeOf(principal.id)
  const name = `${principal.kind}/${principal.id}`
  if (levelOf(home) === 0 || principal.kind === 'federated') return []
  return liveBindings(isPrincipal(principal), 'allow', context)
    .filter(({ scope }) => levelOf(scope) < levelOf(home) && areNested(scope, home))
    .filter(({ role }) => {
      const permissions = permissionsOf(context.records, role).map(compilePermission)
      return ['iam:binding:delete', 'iam:guardrail:delete'].some((each) =>
        overlaps(permissions, each, '*'),
      )
    })
    .map(({ scope }) => ({
      permissions: singlePermission(action, name),
      scope: home,
      untilMs: 0,
      level: levelOf(scope),
      error: `${name} administers ${levelName(levelOf(scope))}: you need ${action} there`,
    }))
}

export const isPrincipal =
  ({ kind, id }: PrincipalRef) =>
  (other: PrincipalRef): boolean =>
    other.kind === kind && other.id === id

const isLive = ({ expiresAt = FOREVER }: Binding, { nowMs }: CheckContext): boolean =>
  nowMs < expiresAt

const liveBindings = (
  matches: (each: PrincipalRef) => boolean,
  effect: Binding['effect'],
  context: CheckContext,
): readonly Binding[] =>
  bindingsOf(context.records, matches).filter(
    (each) => each.effect === effect && isLive(each, context),
  )

const levelName = (level: number): string =>
  ['the system', 'the org', 'the project'][level] as string

const forGrant = (binding: Binding, context: CheckContext): Requirement => ({
  permissions: permissionsOf(context.records, binding.role),
  receivers: accountsOf([binding.principal], context),
  scope: binding.scope,
  untilMs: effectiveExpiry(binding),
})

/** Removing a restriction restores what it forbade: for a ceiling, everything. */
function forLifting(restriction: Restriction, context: CheckContext): readonly Requirement[] {
  if ('kind' in restriction) {
    const { kind, permissions, scope } = restriction
    const forbidden = kind === 'deny' ? permissions : singlePermission('*', '*')
    return [forOwnership(restriction), { permissions: forbidden, scope, untilMs: FOREVER }]
  }
  // A deny that its own scope owns can also be lifted by a manager of its group or role.
  const owned = restriction.imposedBy === undefined ? [] : [forOwnership(restriction)]
  return [...owned, forGrant(restriction, context)]
}

function forOwnership(restriction: Restriction): Requirement {
  const kind = kindOf(restriction)
  const untilMs = 'kind' in restriction ? FOREVER : effectiveExpiry(restriction)
  return { ...forOwner(kind, restriction, `iam:${kind}:delete`), untilMs }
}

function forOwner(
  kind: string,
  record: Ownership & { readonly id: string; readonly scope: Scope },
  action: string,
): Requirement {
  const { id } = record
  const level = ownerLevel(record)
  return {
    permissions: singlePermission(action, `${kind}/${id}`),
    scope: homeOf(id),
    untilMs: FOREVER,
    level,
    error: `${kind} ${id} is controlled by ${levelName(level)}: changing its effect needs ${action} there, for as long as that effect lasts`,
  }
}

/** A new member gets the group's allows, and must not be put under a deny that a higher level owns. */
function forGroup(
  before: RecordTypes['group'] | undefined,
  after: RecordTypes['group'] | undefined,
  context: CheckContext,
): readonly Requirement[] {
  // Nothing can name a group before it exists.
  if (before === undefined) return []
  const [was, now] = [before.members, after?.members ?? []]
  const joining = now.filter((each) => !was.some(isPrincipal(each)))
  const joins = joining.length > 0
  const leaves = was.some((each) => !now.some(isPrincipal(each)))
  if (!joins && !leaves) return []
  const self = isPrincipal({ kind: 'group', id: before.id })
  const denies = liveBindings(self, 'deny', context)
  return [
    ...(joins ? requirementsToActAs(self, context, joining) : []),
    ...(joins ? denies.filter(({ imposedBy }) => imposedBy !== undefined).map(forOwnership) : []),
    ...(leaves ? denies.flatMap((deny) => forLifting(deny, context)) : []),
  ]
}

/** Changing a role changes every binding of it. So does deleting it, since the same request can create it again. */
function forRole(
  id: string,
  before: RecordTypes['role'] | undefined,
  after: RecordTypes['role'] | undefined,
  context: CheckContext,
): readonly Requirement[] {
  const scope = homeOf(id)
  const [was, now] = [before?.permissions ?? [], after?.permissions ?? []]
  const written = {
    permissions: after === undefined ? [] : [...was, ...now],
    scope,
    untilMs: 0,
    receivers: () => [],
  }
  if (JSON.stringify(was) === JSON.stringify(now)) return [written]
  const bindings = context.records
    .all('binding')
    .filter((each) => each.role === id && isLive(each, context))
  const known = new Set(was.map((each) => JSON.stringify(each)))
  const added = now.filter((each) => !known.has(JSON.stringify(each)))
  const allows = bindings.filter(({ effect }) => effect === 'allow')
  const untilMs = allows.reduce((end, binding) => Math.max(end, effectiveExpiry(binding)), 0)
  const holders = allows.map(({ principal }) => principal)
  const denies = bindings.filter(({ effect }) => effect === 'deny')
  return [
    written,
    { permissions: added, scope, untilMs, receivers: accountsOf(holders, context) },
    ...denies.flatMap((each) => forLifting(each, context)),
  ]
}

/** A resource that enters or leaves a project changes its administrators, and leaves the restrictions of its old scope. */
function forProject(
  id: string,
  before: RecordTypes['project'] | undefined,
  after: RecordTypes['project'] | undefined,
  context: CheckContext,
): readonly Requirement[] {
  const [was, now] = [before?.resources ?? [], after?.resources ?? []]
  const added = now.filter((each) => !was.includes(each))
  const removed = was.filter((each) => !now.includes(each))
  if (added.length + removed.length === 0) return []
  const entering = added.map((text) => new ResourcePattern(text))
  const isEscaped = ({ scope }: Restriction): boolean => {
    if (scope.org !== undefined) return removed.length > 0 && areNested(scope, homeOf(`${id}/it`))
    const { resource } = scope
    if (resource === undefined) return false
    return entering.some((each) =>
      each.matches({ ...resource, id: parseId(resource.kind, resource.id) }),
    )
  }
  const denies = context.records
    .all('binding')
    .filter((each) => each.effect === 'deny' && isLive(each, context))
  const permissions = [{ actions: ['*'], resources: [...added, ...removed] }]
  return [
    { permissions, scope: {}, untilMs: FOREVER },
    ...[...context.records.all('guardrail'), ...denies].filter(isEscaped).map(forOwnership),
  ]
}

/** Re-enabling an account restores all of its bindings. */
function forAccount(
  principal: PrincipalRef,
  before: RecordTypes['user'] | undefined,
  after: RecordTypes['user'] | undefined,
  context: CheckContext,
): readonly Requirement[] {
  const { kind, id } = principal
  if (before === undefined) return []
  if (after === undefined) return requirementsToLockOut(principal, `iam:${kind}:delete`, context)
  const update = `iam:${kind}:update`
  if (!before.disabled)
    return after.disabled ? requirementsToLockOut(principal, update, context) : []
  const disabled = { ...before, scope: homeOf(id) }
  return [
    ...(before.imposedBy === undefined ? [] : [forOwner(kind, disabled, update)]),
    ...(after.disabled ? [] : requirementsToActAs(isPrincipal(principal), context, [principal])),
  ]
}
