/**
 * What a change gives to others, or gives back to them: a binding its role, a member all that the group holds, a deny that
 * goes what it denied. Whoever makes the change must hold all of it.
 */

import { levelOf, ownerLevel, type Restriction } from '../levels.ts'
import { ResourcePattern } from '../pattern.ts'
import { compilePermission } from '../rule.ts'
import type { Binding, Imposed, PrincipalRef, Scope } from '../types.ts'
import { idOf } from '../written-id.ts'
import { meets } from './coverage.ts'
import { areInLine, endOf, kindOf, type Opened, only } from './holding.ts'
import { accountsIn, bindingsOf, permissionsOf, type Records } from './policy.ts'
import { homeOf, type PolicyRecord, type RecordTypes } from './records.ts'

const FOREVER = Number.POSITIVE_INFINITY

/** The records that a change is checked against, and the time of the check. */
export interface Situation {
  readonly records: Records
  readonly nowMs: number
}

/** One of the two may be missing: the record is new, or goes. */
export function openedBy(
  before: PolicyRecord | undefined,
  after: PolicyRecord | undefined,
  at: Situation,
): readonly Opened[] {
  const was = <K extends PolicyRecord['of']>(of: K) =>
    before?.of === of ? (before.record as RecordTypes[K]) : undefined
  const is = <K extends PolicyRecord['of']>(of: K) =>
    after?.of === of ? (after.record as RecordTypes[K]) : undefined
  const { of, record } = (after ?? before) as PolicyRecord
  switch (of) {
    case 'binding': {
      const [old, next] = [was(of), is(of)]
      return [
        ...(next?.effect === 'allow' ? [granted(next, at)] : []),
        ...(old?.effect === 'deny' && isLive(old, at) ? lifted(old, at) : []),
      ]
    }
    case 'group':
      return ofGroup(was(of), is(of), at)
    case 'role':
      return ofRole(record.id, was(of), is(of), at)
    case 'guardrail': {
      const old = was(of)
      return old === undefined ? [] : lifted(old, at)
    }
    case 'project':
      return ofProject(record.id, was(of), is(of), at)
    case 'user':
    case 'service-account':
      return ofAccount({ kind: of, id: record.id }, was(of), is(of), at)
    case 'org':
      return []
  }
}

/** Everything that the matching principals are allowed, whether or not their accounts are enabled. */
export const heldBy = (
  matches: (it: PrincipalRef) => boolean,
  at: Situation,
  receivers?: readonly PrincipalRef[],
): readonly Opened[] =>
  liveBindings(matches, 'allow', at).map((binding) => ({
    ...granted(binding, at),
    receivers: receivers && accountsOf(receivers, at),
  }))

/** Disabled members of a group are left out: enabling one is checked like a grant. */
const accountsOf =
  (principals: readonly PrincipalRef[], { records }: Situation) =>
  () =>
    principals.flatMap((it) => (it.kind === 'group' ? [...accountsIn(it, records).values()] : [it]))

/**
 * What it takes to end a principal's access by `action`. An account that lives in a tenant but administers a scope
 * above it is protected from that tenant's administrators.
 */
export function lockingOut(principal: PrincipalRef, action: string, at: Situation): Opened[] {
  const home = homeOf(principal.id)
  const name = `${principal.kind}/${principal.id}`
  if (levelOf(home) === 0 || principal.kind === 'federated') return []
  return liveBindings(isSame(principal), 'allow', at)
    .filter(({ scope }) => levelOf(scope) < levelOf(home) && areInLine(scope, home))
    .filter(({ role }) => {
      const permissions = permissionsOf(at.records, role).map(compilePermission)
      return ['iam:binding:delete', 'iam:guardrail:delete'].some((it) =>
        meets(permissions, it, '*'),
      )
    })
    .map(({ scope }) => ({
      permissions: only(action, name),
      scope: home,
      untilMs: 0,
      level: levelOf(scope),
      error: `${name} administers ${nameOf(levelOf(scope))}: you need ${action} there`,
    }))
}

export const isSame =
  ({ kind, id }: PrincipalRef) =>
  (other: PrincipalRef): boolean =>
    other.kind === kind && other.id === id

const isLive = ({ expiresAt = FOREVER }: Binding, { nowMs }: Situation): boolean =>
  nowMs < expiresAt

const liveBindings = (
  matches: (it: PrincipalRef) => boolean,
  effect: Binding['effect'],
  at: Situation,
): readonly Binding[] =>
  bindingsOf(at.records, matches).filter((each) => each.effect === effect && isLive(each, at))

const nameOf = (level: number): string => ['the system', 'the org', 'the project'][level] as string

const granted = (binding: Binding, at: Situation): Opened => ({
  permissions: permissionsOf(at.records, binding.role),
  receivers: accountsOf([binding.principal], at),
  scope: binding.scope,
  untilMs: endOf(binding),
})

/** Removing a restriction gives back what it forbade: for a ceiling, everything. */
function lifted(restriction: Restriction, at: Situation): readonly Opened[] {
  if ('kind' in restriction) {
    const { kind, permissions, scope } = restriction
    const forbidden = kind === 'deny' ? permissions : only('*', '*')
    return [ownership(restriction), { permissions: forbidden, scope, untilMs: FOREVER }]
  }
  // A deny that its own scope owns can also be lifted by a manager of its group or role.
  const owned = restriction.imposedBy === undefined ? [] : [ownership(restriction)]
  return [...owned, granted(restriction, at)]
}

function ownership(restriction: Restriction): Opened {
  const kind = kindOf(restriction)
  const untilMs = 'kind' in restriction ? FOREVER : endOf(restriction)
  return { ...owning(kind, restriction, `iam:${kind}:delete`), untilMs }
}

function owning(
  kind: string,
  record: Imposed & { readonly id: string; readonly scope: Scope },
  action: string,
): Opened {
  const { id } = record
  const level = ownerLevel(record)
  return {
    permissions: only(action, `${kind}/${id}`),
    scope: homeOf(id),
    untilMs: FOREVER,
    level,
    error: `${kind} ${id} is controlled by ${nameOf(level)}: changing its effect needs ${action} there, for as long as that effect lasts`,
  }
}

/** A new member gets the group's allows, and must not be put under a deny that a higher level owns. */
function ofGroup(
  before: RecordTypes['group'] | undefined,
  after: RecordTypes['group'] | undefined,
  at: Situation,
): readonly Opened[] {
  // Nothing can name a group before it exists.
  if (before === undefined) return []
  const [was, now] = [before.members, after?.members ?? []]
  const joining = now.filter((each) => !was.some(isSame(each)))
  const joins = joining.length > 0
  const leaves = was.some((each) => !now.some(isSame(each)))
  if (!joins && !leaves) return []
  const self = isSame({ kind: 'group', id: before.id })
  const denies = liveBindings(self, 'deny', at)
  return [
    ...(joins ? heldBy(self, at, joining) : []),
    ...(joins ? denies.filter(({ imposedBy }) => imposedBy !== undefined).map(ownership) : []),
    ...(leaves ? denies.flatMap((deny) => lifted(deny, at)) : []),
  ]
}

/** Changing a role changes every binding of it. So does deleting it, since the same request can create it again. */
function ofRole(
  id: string,
  before: RecordTypes['role'] | undefined,
  after: RecordTypes['role'] | undefined,
  at: Situation,
): readonly Opened[] {
  const scope = homeOf(id)
  const [was, now] = [before?.permissions ?? [], after?.permissions ?? []]
  const written = {
    permissions: after === undefined ? [] : [...was, ...now],
    scope,
    untilMs: 0,
    receivers: () => [],
  }
  if (JSON.stringify(was) === JSON.stringify(now)) return [written]
  const bindings = at.records.all('binding').filter((each) => each.role === id && isLive(each, at))
  const known = new Set(was.map((each) => JSON.stringify(each)))
  const added = now.filter((each) => !known.has(JSON.stringify(each)))
  const allows = bindings.filter(({ effect }) => effect === 'allow')
  const untilMs = allows.reduce((end, binding) => Math.max(end, endOf(binding)), 0)
  const holders = allows.map(({ principal }) => principal)
  const denies = bindings.filter(({ effect }) => effect === 'deny')
  return [
    written,
    { permissions: added, scope, untilMs, receivers: accountsOf(holders, at) },
    ...denies.flatMap((it) => lifted(it, at)),
  ]
}

/** A resource that enters or leaves a project changes its administrators, and leaves the restrictions of its old scope. */
function ofProject(
  id: string,
  before: RecordTypes['project'] | undefined,
  after: RecordTypes['project'] | undefined,
  at: Situation,
): readonly Opened[] {
  const [was, now] = [before?.resources ?? [], after?.resources ?? []]
  const added = now.filter((each) => !was.includes(each))
  const removed = was.filter((each) => !now.includes(each))
  if (added.length + removed.length === 0) return []
  const entering = added.map((text) => new ResourcePattern(text))
  const isLeft = ({ scope }: Restriction): boolean => {
    if (scope.org !== undefined) return removed.length > 0 && areInLine(scope, homeOf(`${id}/it`))
    const { resource } = scope
    if (resource === undefined) return false
    return entering.some((it) => it.fits({ ...resource, id: idOf(resource.kind, resource.id) }))
  }
  const denies = at.records.all('binding').filter((it) => it.effect === 'deny' && isLive(it, at))
  const permissions = [{ actions: ['*'], resources: [...added, ...removed] }]
  return [
    { permissions, scope: {}, untilMs: FOREVER },
    ...[...at.records.all('guardrail'), ...denies].filter(isLeft).map(ownership),
  ]
}

/** An account that is enabled again has all that is still bound to it. */
function ofAccount(
  principal: PrincipalRef,
  before: RecordTypes['user'] | undefined,
  after: RecordTypes['user'] | undefined,
  at: Situation,
): readonly Opened[] {
  const { kind, id } = principal
  if (before === undefined) return []
  if (after === undefined) return lockingOut(principal, `iam:${kind}:delete`, at)
  const update = `iam:${kind}:update`
  if (!before.disabled) return after.disabled ? lockingOut(principal, update, at) : []
  const disabled = { ...before, scope: homeOf(id) }
  return [
    ...(before.imposedBy === undefined ? [] : [owning(kind, disabled, update)]),
    ...(after.disabled ? [] : heldBy(isSame(principal), at, [principal])),
  ]
}
