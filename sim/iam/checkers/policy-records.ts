/** A model of which policy records are valid. */

import type { Permission, PrincipalRef, Scope } from '../../../src/core/access/types.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import type { Binding, Guardrail } from '../../../src/core/iam/types.ts'
import { isValidCondition } from './conditions.ts'
import { BUILT_IN, matchesPath, nameOf, type PolicyModel } from './policy-model.ts'

const SCOPE_NAME = '[a-z0-9]([a-z0-9-]*[a-z0-9])?'
const SEGMENT = '([a-z0-9._-]+|\\*)'
const ACTION_PATTERN = new RegExp(`^(${SEGMENT}:${SEGMENT}:${SEGMENT}|(${SEGMENT}:)?\\*)$`)
const RESOURCE_PATTERN = /^(\*|[a-z0-9._-]+\/([^*]+|[^*]*\*))$/

/** Everything up to the last slash: `red/web/` for `red/web/ci`. */
const prefixOf = (id: string): string => id.slice(0, id.lastIndexOf('/') + 1)

export function scopeOf(id: string): Scope {
  const [org, project] = prefixOf(id).split('/')
  return { ...(org && { org }), ...(project && { project }) }
}

export function isValidRecord({ of, record }: PolicyRecord, policy: PolicyModel): boolean {
  const { org, project } = scopeOf(record.id)
  const form =
    { org: SCOPE_NAME, project: `[^/]+/${SCOPE_NAME}` }[of as string] ??
    '([^/]+/){0,2}[A-Za-z0-9][\\w.@+-]*'
  if (!new RegExp(`^${form}$`).test(record.id)) return false
  if ((org && !policy.get('org', org)) || (project && !policy.get('project', `${org}/${project}`)))
    return false
  if ('title' in record && record.title.length > 256) return false
  switch (of) {
    case 'project': {
      const others = policy
        .all('project')
        .flatMap(({ id, resources }) => (id === record.id ? [] : resources))
      const overlap = (a: string, b: string) => matchesPath(a, b) || matchesPath(b, a)
      return record.resources.every(
        (each) =>
          each !== '*' &&
          RESOURCE_PATTERN.test(each) &&
          !others.some((other) => overlap(each, other)),
      )
    }
    case 'group': {
      const old = policy.get('group', record.id)?.members.map(nameOf) ?? []
      const above = policy.withGroups({ kind: 'group', id: record.id })
      return record.members.every(
        (member) =>
          (old.includes(nameOf(member)) || policy.exists(member)) &&
          isVisible(member, record.id) &&
          !above.has(nameOf(member)),
      )
    }
    case 'role':
      return !(record.id in BUILT_IN) && areValid(record.permissions)
    case 'guardrail':
      return hasValidScope(record, policy) && areValid(record.permissions)
    case 'binding':
      return (
        hasValidScope(record, policy) &&
        policy.exists(record.principal) &&
        isVisible(record.principal, record.id) &&
        policy.permissionsOf(record.role).length > 0 &&
        record.id.startsWith(prefixOf(record.role)) &&
        isValidCondition(record.condition)
      )
    default:
      return true
  }
}

/** A group can be named only in its own scope and below. */
const isVisible = ({ kind, id }: PrincipalRef, from: string): boolean =>
  kind !== 'group' || from.startsWith(prefixOf(id))

function hasValidScope(rule: Binding | Guardrail, policy: PolicyModel): boolean {
  const { id, scope } = rule
  const { org, project } = scopeOf(id)
  if (scope.org !== org || scope.project !== project || scope.resource?.id === '') return false
  const resource = restrictedResourceOf(rule)
  const stored = policy.get('kind' in rule ? 'guardrail' : 'binding', id)
  const old = stored && restrictedResourceOf(stored)
  if (resource === undefined || (old?.kind === resource.kind && old.id === resource.id)) return true
  // A new restriction on one resource must name the project that owns it, if that is within its
  // scope. A tenant cannot restrict a key or a namespace that it does not own.
  const owner = policy.locate(resource)
  if (owner.project && !project && (org ?? owner.org) === owner.org) return false
  const isOwned = owner.org === org && owner.project === project
  return !org || isOwned || !['key', 'namespace'].includes(resource.kind)
}

const restrictedResourceOf = (rule: Binding | Guardrail): Scope['resource'] =>
  'kind' in rule || rule.effect === 'deny' ? rule.scope.resource : undefined

const areValid = (permissions: readonly Permission[]): boolean =>
  permissions.length > 0 &&
  permissions.every(
    ({ actions, resources, condition }) =>
      actions.length > 0 &&
      resources.length > 0 &&
      actions.every((each) => ACTION_PATTERN.test(each)) &&
      resources.every((each) => RESOURCE_PATTERN.test(each)) &&
      isValidCondition(condition),
  )
