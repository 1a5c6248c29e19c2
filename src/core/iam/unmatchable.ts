/**
 * Finds the parts of a policy that are well-formed but can never match. Only new input is checked:
 * stored records and scopes may have such parts, and must still compile.
 */

import { checkKind } from '../../base/ids.ts'
import {
  type Condition,
  type Permission,
  PRINCIPAL_KINDS,
  type PrincipalRef,
  type Scope,
} from '../access/types.ts'
import { type PolicyRecord, RECORD_KINDS } from './policy/records.ts'
import { formatId, parseId } from './resource-id.ts'
import { MAX_SUBJECT_LENGTH } from './token/federation.ts'

interface Unmatchable {
  readonly field: string
  /** Names the value, the reason and the fix. */
  readonly text: string
}

const VARIABLE = '${'
const USE_CONDITION = `variables work only in a condition's values. Use a pattern that ends in *, and a condition such as { key: resource.id, is: string-like, of: ["home/\${principal.id}/*"] }. For an application's end users, use the actor kind's authorize function`

const found = (field: string, value: string, reason: string | undefined): Unmatchable[] =>
  reason === undefined ? [] : [{ field, text: `${JSON.stringify(value)} never matches: ${reason}` }]

/** Returns why a resource pattern never matches. */
function checkPattern(pattern: string): string | undefined {
  if (pattern.includes(VARIABLE)) return USE_CONDITION
  if (!pattern.startsWith('actor/') || pattern === 'actor/*') return undefined
  const [, kind, key] = /^actor\/([^/*]*)\/?(.*)$/s.exec(pattern) ?? []
  return key === '' ? 'use actor/KIND/KEY or actor/KIND/*' : checkKind(kind)
}

/**
 * A condition compares the text form of a key, which has an escape only for a byte that is not
 * valid UTF-8.
 */
function checkEscapes(value: string): string | undefined {
  const canonical = formatId('key', parseId('key', value))
  return canonical === value
    ? undefined
    : `a condition compares this key as ${JSON.stringify(canonical)}; write it in that way`
}

const checkProjectName = (value: string): string | undefined =>
  value.includes('/') ? 'resource.project is the name without its org, such as "shop"' : undefined

/** A value with a wildcard or a variable can become any kind. */
const checkPrincipalKind = (value: string): string | undefined =>
  /[*?$]/.test(value) || PRINCIPAL_KINDS.some((kind) => kind === value)
    ? undefined
    : 'principal.kind is "user", "service-account" or "federated"'

/** By the key of a condition: returns why a string can never be its value. */
const VALUE_CHECKS = new Map([
  ['resource.id', checkEscapes],
  ['resource.project', checkProjectName],
  ['principal.kind', checkPrincipalKind],
])

function inScope({ resource }: Scope): Unmatchable[] {
  if (resource === undefined) return []
  const name = `${resource.kind}/${resource.id}`
  const wildcard = "a scope is one resource; put the pattern in a permission's resources"
  return found(
    'scope.resource',
    name,
    checkPattern(name) ?? (name.endsWith('*') ? wildcard : undefined),
  )
}

function inPrincipal(field: string, { kind, id }: PrincipalRef): Unmatchable[] {
  if (kind !== 'federated') return []
  if (
    id.length - id.indexOf('#') - 1 > MAX_SUBJECT_LENGTH ||
    id.indexOf('#') > MAX_SUBJECT_LENGTH
  ) {
    const advice = `a subject has at most ${MAX_SUBJECT_LENGTH} characters`
    return found(field, `${kind}/${id.slice(0, 64)}…`, advice)
  }
  if (/^[^#]+#./s.test(id) && !id.includes(VARIABLE)) return []
  return found(field, `${kind}/${id}`, 'name one subject, as in federated/ISSUER#SUBJECT')
}

function inCondition(field: string, condition: Condition | undefined): Unmatchable[] {
  if (condition === undefined) return []
  if ('not' in condition) return inCondition(field, condition.not)
  if ('all' in condition) return condition.all.flatMap((each) => inCondition(field, each))
  if ('any' in condition) return condition.any.flatMap((each) => inCondition(field, each))
  const { key, is } = condition
  if (key.includes(VARIABLE)) return found(field, key, 'variables work only in "of", not in "key"')
  const check = VALUE_CHECKS.get(key)
  if (check !== undefined && is.startsWith('string-'))
    return (condition.of as readonly string[]).flatMap((value) => found(field, value, check(value)))
  // Only attributes can have any type. A time of day ignores its key.
  if (is === 'exists' || is === 'time-of-day' || /^\w+\.attribute\./.test(key)) return []
  const [isTyped, fix] =
    key === 'request.time'
      ? [/^(number|date)-/.test(is), 'a number; use date-before, date-after or time-of-day']
      : [/^(string|ip)-/.test(is), 'a string; use string-equals, string-like or ip-in']
  return found(field, `${key} ${is}`, isTyped ? undefined : `${key} is ${fix}`)
}

const inPatterns = (
  field: string,
  patterns: readonly string[],
  check = checkPattern,
): Unmatchable[] =>
  patterns.flatMap((pattern, i) => found(`${field}[${i}]`, pattern, check(pattern)))

/** The kinds that Plasma itself authorizes without looking at the projects' patterns. */
const UNOWNABLE_KINDS: ReadonlySet<string> = new Set([...RECORD_KINDS, 'lease', 'queue', 'system'])

function checkProjectPattern(pattern: string): string | undefined {
  const [kind = ''] = pattern.split('/', 1)
  return UNOWNABLE_KINDS.has(kind)
    ? `a project cannot own the kind ${kind} by a pattern; list only keys, namespaces, actors and the kinds of your own services`
    : checkPattern(pattern)
}

export const unmatchableInPermissions = (permissions: readonly Permission[]): Unmatchable[] =>
  permissions.flatMap(({ resources, condition }, i) => [
    ...inPatterns(`permissions[${i}].resources`, resources),
    ...inCondition(`permissions[${i}].condition`, condition),
  ])

/** The record must be well-formed. */
export function unmatchableIn({ record }: PolicyRecord): Unmatchable[] {
  const members = 'members' in record ? record.members : []
  return [
    ...('resources' in record
      ? inPatterns('resources', record.resources, checkProjectPattern)
      : []),
    ...('permissions' in record ? unmatchableInPermissions(record.permissions) : []),
    ...('scope' in record ? inScope(record.scope) : []),
    ...('principal' in record ? inPrincipal('principal', record.principal) : []),
    ...('condition' in record ? inCondition('condition', record.condition) : []),
    ...members.flatMap((member, i) => inPrincipal(`members[${i}]`, member)),
  ]
}

/** Ignores what was there before, so that an old record stays editable. */
export function firstNew(after: readonly Unmatchable[], before: readonly Unmatchable[]) {
  const known = new Set(before.map(({ text }) => text))
  return after.find(({ text }) => !known.has(text))
}
