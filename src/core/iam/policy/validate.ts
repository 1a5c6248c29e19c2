/**
 * Validates policy records: names, scopes, patterns, group nesting and references between records.
 */

import { unreachable } from '../../../base/assert.ts'
import type { Problem, ProblemReason } from '../../access/outcome.ts'
import type { Permission, PrincipalRef, Scope } from '../../access/types.ts'
import { compileCondition } from '../condition.ts'
import { isKind, MalformedPolicy, ResourcePattern } from '../pattern.ts'
import { MAX_GROUP_DEPTH } from '../principals.ts'
import { parseId } from '../resource-id.ts'
import { levelOf } from '../restrictions.ts'
import { PermissionSet } from '../rules.ts'
import { charge, MAX_CALL_STEPS, withinSteps } from '../step-limit.ts'
import type { Binding, Guardrail } from '../types.ts'
import { isBuiltIn } from './built-in-roles.ts'
import { bindingsTo, type Draft, exists, isAmong, type RecordSource } from './record-source.ts'
import {
  type GroupRecord,
  idPrefixOf,
  type PolicyRecord,
  type ProjectRecord,
  RECORD_KINDS,
  type RecordKind,
  scopeOfId,
} from './records.ts'
import { Tenancy } from './tenancy.ts'

/** Aborts the validation of a change. Entry points convert it to an `Outcome`. */
export class ChangeRejected extends Error {
  override readonly name = 'ChangeRejected'
  readonly problem: Problem

  constructor(reason: ProblemReason, text: string, field?: string) {
    super(text)
    this.problem = field === undefined ? { reason, text } : { reason, text, field }
  }
}

/** Runs the checks of one call. Throws `ChangeRejected` if they take too many steps. */
export function withinCallSteps(check: () => void): void {
  withinSteps(MAX_CALL_STEPS, check, () => {
    throw new ChangeRejected(
      'invalid',
      'it takes too long to check that you hold what this call grants; make fewer changes at once, use roles with fewer actions and resources, or have an administrator delete some of the bindings, groups and guardrails that apply to you or to the accounts that you change',
    )
  })
}

function checkField(isValid: boolean, field: string, text: string): asserts isValid {
  if (!isValid) throw new ChangeRejected('invalid', text, field)
}

/** Runs `compile` and attributes a `MalformedPolicy` error to `field`. */
function compileField<T>(field: string, compile: () => T): T {
  try {
    return compile()
  } catch (error) {
    if (!(error instanceof MalformedPolicy)) throw error
    throw new ChangeRejected('invalid', error.message, field)
  }
}

const SCOPE_NAME = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/
const RECORD_NAME = /^[A-Za-z0-9][A-Za-z0-9._@+-]{0,127}$/
const MAX_TITLE_LENGTH = 256
const MAX_MEMBERS = 5_000
const MAX_PROJECT_PATTERNS = 100
/** The steps that it takes to follow one group to the next. */
const STEPS_PER_GROUP = 5

/**
 * Throws `ChangeRejected` naming the invalid field. References are resolved in `records`, but only
 * after their scope is checked, so that an error does not show what exists in another tenant.
 */
export function validateRecord(record: PolicyRecord, records: RecordSource): void {
  const { id } = record.record
  checkId(record, records)
  if ('title' in record.record) {
    checkField(
      record.record.title.length <= MAX_TITLE_LENGTH,
      'title',
      `must be at most ${MAX_TITLE_LENGTH} characters`,
    )
  }
  switch (record.of) {
    case 'org':
    case 'user':
    case 'service-account':
      return
    case 'project':
      checkProjectResources(record.record)
      return
    case 'group':
      checkMembers(record.record, records)
      return
    case 'role':
      checkField(!isBuiltIn(id), 'id', `${id} is built in: choose another name`)
      checkPermissions(record.record.permissions)
      return
    case 'binding':
      checkBinding(record.record, records)
      return
    case 'guardrail':
      checkScope(record.record, records)
      checkPermissions(record.record.permissions)
      return
    default:
      unreachable(record)
  }
}

function checkId({ of: kind, record }: PolicyRecord, records: RecordSource): void {
  const parts = record.id.split('/')
  const name = parts.at(-1) ?? ''
  const isScope = kind === 'org' || kind === 'project'
  checkField(
    (isScope ? SCOPE_NAME : RECORD_NAME).test(name),
    'id',
    isScope
      ? `${JSON.stringify(name)} is not a valid name; use up to 63 lowercase letters, digits and inner dashes`
      : `${JSON.stringify(name)} is not a valid name; use up to 128 letters, digits and . _ @ + -`,
  )
  const isValid = isScope ? parts.length === (kind === 'org' ? 1 : 2) : parts.length <= 3
  checkField(isValid, 'id', kind === 'project' ? 'must be ORG/PROJECT' : 'has too many slashes')
  checkField(!parts.includes(''), 'id', 'has a slash without a name before it')
  const recordScope = kind === 'project' ? { org: parts[0] as string } : scopeOfId(record.id)
  checkScopeExists(recordScope, 'id', records)
}

function checkScopeExists({ org, project }: Scope, field: string, records: RecordSource): void {
  if (org === undefined) return
  checkField(records.get('org', org) !== undefined, field, `org ${org} does not exist`)
  if (project === undefined) return
  const id = `${org}/${project}`
  checkField(records.get('project', id) !== undefined, field, `project ${id} does not exist`)
}

function checkScope(rule: Binding | Guardrail, records: RecordSource): void {
  const { id, scope } = rule
  const prefix = idPrefixOf(scope)
  const isValid = id.startsWith(prefix) && !id.slice(prefix.length).includes('/')
  checkField(isValid, 'id', `must be ${prefix}NAME to match its scope`)
  checkScopeExists(scope, 'scope', records)
  const { resource } = scope
  if (resource === undefined) return
  checkField(
    isKind(resource.kind) && resource.id !== '',
    'scope.resource',
    'needs a kind and an id',
  )
  if (!isRestriction(rule)) return
  // A stored restriction stays editable, even if its resource now has another owner.
  const stored = records.get('kind' in rule ? 'guardrail' : 'binding', id)
  const old = stored && isRestriction(stored) ? stored.scope.resource : undefined
  if (old?.kind !== resource.kind || old.id !== resource.id)
    checkRestrictedResource(scope, resource, records)
}

const isRestriction = (rule: Binding | Guardrail): boolean =>
  'kind' in rule || rule.effect === 'deny'

/** Only a pattern can put these kinds into a project. For others, the request may name one. */
const OWNED_ONLY_BY_PATTERN: ReadonlySet<string> = new Set(['key', 'namespace'])

/**
 * A resource's scope lies below that of its project. A restriction that leaves the project out, or
 * names another one, would silently restrict nothing.
 */
function checkRestrictedResource(
  scope: Scope,
  { kind, id }: NonNullable<Scope['resource']>,
  records: RecordSource,
): void {
  const { org, project } = tenancyOf(records).withProject({
    kind,
    id: parseId(kind, id),
  })
  // The errors must not tell a tenant anything about another's projects.
  const isBelow = scope.project === undefined && project !== undefined && (scope.org ?? org) === org
  checkField(!isBelow, 'scope', `must name the project ${org}/${project}, which owns ${kind}/${id}`)
  if (scope.org === undefined || !OWNED_ONLY_BY_PATTERN.has(kind)) return
  checkField(
    scope.org === org && scope.project === project,
    'scope',
    `${idPrefixOf(scope).slice(0, -1)} does not own ${kind}/${id}, so this would restrict nothing; name the project that owns it`,
  )
}

/**
 * The operations of a change share one index of the projects, until one of them changes a project.
 */
const tenancies = new WeakMap<readonly ProjectRecord[], Tenancy>()

function tenancyOf(records: RecordSource): Tenancy {
  const projects = records.all('project')
  const tenancy = tenancies.get(projects) ?? new Tenancy(projects)
  tenancies.set(projects, tenancy)
  return tenancy
}

function checkProjectResources({ resources }: ProjectRecord): void {
  checkField(
    resources.length <= MAX_PROJECT_PATTERNS,
    'resources',
    `must have at most ${MAX_PROJECT_PATTERNS} patterns`,
  )
  for (const [index, text] of resources.entries()) {
    compileField(`resources[${index}]`, () => new ResourcePattern(text))
  }
  checkField(!resources.includes('*'), 'resources', 'must name a kind, like key/acme/shop/*')
}

/** A resource may belong to only one project. The error names the other one. */
export function checkUnowned({ id, resources }: ProjectRecord, records: RecordSource): void {
  const before = records.get('project', id)?.resources ?? []
  if (resources.every((text) => before.includes(text))) return
  const patterns = resources.map((text) => new ResourcePattern(text))
  for (const other of records.all('project')) {
    if (other.id === id) continue
    for (const text of other.resources) {
      const owned = new ResourcePattern(text)
      const index = patterns.findIndex((pattern) => pattern.overlaps(owned))
      if (index < 0) continue
      const problem = `overlaps ${text}, which belongs to project ${other.id}`
      throw new ChangeRejected('invalid', problem, `resources[${index}]`)
    }
  }
}

function checkPermissions(permissions: readonly Permission[]): void {
  checkField(permissions.length > 0, 'permissions', 'must not be empty')
  compileField('permissions', () => new PermissionSet(permissions))
}

function checkBinding(binding: Binding, records: RecordSource): void {
  const { principal, role, scope, condition } = binding
  checkScope(binding, records)
  checkField(
    isVisibleFrom(role, scope),
    'role',
    `role ${role} is not visible from the binding's scope`,
  )
  if (principal.kind === 'group') {
    const text = `group ${principal.id} is not visible from the binding's scope`
    checkField(isVisibleFrom(principal.id, scope), 'principal', text)
  }
  // A disabled account is accepted. Its administrator could otherwise evade a deny, by disabling it
  // for that moment.
  checkField(
    exists(records, principal),
    'principal',
    `${principal.kind} ${principal.id} does not exist`,
  )
  checkField(
    isBuiltIn(role) || records.get('role', role) !== undefined,
    'role',
    `role ${role} does not exist`,
  )
  if (condition !== undefined) compileField('condition', () => compileCondition(condition))
}

function checkMembers({ id, members }: GroupRecord, records: RecordSource): void {
  checkField(
    members.length <= MAX_MEMBERS,
    'members',
    `must have at most ${MAX_MEMBERS} entries; use nested groups for more`,
  )
  const wasMember = isAmong(records.get('group', id)?.members ?? [])
  for (const [index, member] of members.entries()) {
    const field = `members[${index}]`
    const isForeign = member.kind === 'group' && !isVisibleFrom(member.id, scopeOfId(id))
    checkField(!isForeign, field, `group ${member.id} is not visible from this group's scope`)
    // Existing members may stay after being deleted: they hold no permissions.
    const isAllowed = wasMember(member) || exists(records, member)
    checkField(isAllowed, field, `${member.kind} ${member.id} does not exist`)
  }
  // Only a group that joins can close a cycle, or make the nesting deeper.
  if (members.every((member) => member.kind !== 'group' || wasMember(member))) return
  const childrenOf = (group: string): readonly string[] =>
    groupsAmong(group === id ? members : (records.get('group', group)?.members ?? []))
  const parentsOf = (group: string) => records.referrers('group', { kind: 'group', id: group })
  const depthBelow = longestPath(id, childrenOf)
  checkField(depthBelow !== 'cycle', 'members', 'would create a cycle of groups')
  const depth = depthBelow + Number(longestPath(id, parentsOf))
  checkField(
    depth < MAX_GROUP_DEPTH,
    'members',
    `groups may be nested at most ${MAX_GROUP_DEPTH} deep`,
  )
}

function groupsAmong(members: readonly PrincipalRef[]): readonly string[] {
  charge(members.length)
  return members.filter(({ kind }) => kind === 'group').map(({ id }) => id)
}

/** The length of the longest path from a group, found breadth first to stay polynomial. */
function longestPath(id: string, next: (group: string) => readonly string[]): number | 'cycle' {
  let layer: ReadonlySet<string> = new Set([id])
  for (let length = 0; length < MAX_GROUP_DEPTH; length++) {
    const reached = [...layer].flatMap(next)
    charge(reached.length * STEPS_PER_GROUP)
    layer = new Set(reached)
    if (layer.has(id)) return 'cycle'
    if (layer.size === 0) return length
  }
  return MAX_GROUP_DEPTH
}

/** A role or group is visible in its own scope and all scopes below. */
function isVisibleFrom(id: string, { org, project }: Scope): boolean {
  const recordScope = scopeOfId(id)
  return (
    (recordScope.org === undefined || recordScope.org === org) &&
    (recordScope.project === undefined || recordScope.project === project)
  )
}

/** Throws `ChangeRejected` if the draft deletes a record that others still refer to. */
export function checkReferences(draft: Draft): void {
  const scopes = new Map<string, RecordKind>()
  for (const { kind, id, after } of draft.changes) {
    if (after !== undefined) continue
    if (kind === 'role') checkRoleUnbound(id, draft)
    else if (kind === 'org' || kind === 'project') scopes.set(id, kind)
  }
  if (scopes.size > 0) checkScopesEmpty(scopes, draft)
}

function checkRoleUnbound(role: string, draft: Draft): void {
  const [binding] = bindingsTo(draft, [{ kind: 'role', id: role }])
  if (binding === undefined) return
  // The manager of a role may have no rights in the lower scopes that bind it, and so must not
  // learn their names.
  const isBelow = levelOf(binding.scope) > levelOf(scopeOfId(role))
  const user = isBelow ? 'a binding in a lower scope' : `binding ${binding.id}`
  throw new ChangeRejected('in-use', `role ${role} is used by ${user}; delete the binding first`)
}

/** `scopes` has the kinds of the deleted scopes, by ID. Tombstones do not prevent the deletion. */
function checkScopesEmpty(scopes: ReadonlyMap<string, RecordKind>, draft: Draft): void {
  for (const kind of RECORD_KINDS) {
    for (const child of draft.all(kind)) {
      if ('deleted' in child && child.deleted) continue
      const scope = scopesAround(child.id).find((id) => scopes.has(id))
      if (scope === undefined) continue
      throw new ChangeRejected(
        'in-use',
        `${scopes.get(scope)} ${scope} still contains ${kind} ${child.id}; delete that first`,
      )
    }
  }
}

/** `a/b/c` is in `a` and `a/b`. */
function scopesAround(id: string): readonly string[] {
  const end = id.lastIndexOf('/')
  return end < 0 ? [] : [...scopesAround(id.slice(0, end)), id.slice(0, end)]
}
