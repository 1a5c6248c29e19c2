/**
 * What a token is narrowed to, as OAuth's `scope` writes it: words with spaces between, each a pattern of actions, and
 * after an `@` a pattern of resources: `compute:vm:* chainfire:kv:read@key/app/*`. What a scope may not say stands there
 * as in an URI: `key/two%20words`.
 *
 * A token can be narrowed further and never widened: `isWithin` is the whole rule.
 */

import { MalformedPolicy } from '../pattern.ts'
import { covers } from '../policy/coverage.ts'
import { compilePermission } from '../rule.ts'
import type { Permission } from '../types.ts'

const WORDS_MAX = 64
export const SCOPE_MAX = 4096

/** Throws `MalformedPolicy`. No words at all are no scope: one written as nothing would read as no bound. */
export function permissionsIn(scope: string): readonly Permission[] {
  const words = scope.split(' ').filter((word) => word !== '')
  if (scope.length > SCOPE_MAX || words.length === 0 || words.length > WORDS_MAX) {
    throw new MalformedPolicy(`a scope has 1 to ${WORDS_MAX} words and ${SCOPE_MAX} characters`)
  }
  return words.map(permissionIn)
}

export const scopeOf = (permissions: readonly Permission[]): string =>
  permissions
    .flatMap(({ actions, resources }) =>
      actions.flatMap((action) => resources.map((resource) => wordOf(action, resource))),
    )
    .join(' ')

/** Whether whoever is held to `inner` can do nothing that `outer` would not let through. Conditions are refused. */
export function isWithin(inner: readonly Permission[], outer: readonly Permission[]): boolean {
  const bounds = outer.filter(({ condition }) => condition === undefined).map(compilePermission)
  return inner.every(
    ({ actions, resources, condition }) =>
      condition === undefined &&
      actions.every((action) => resources.every((resource) => covers(bounds, action, resource))),
  )
}

function permissionIn(word: string): Permission {
  const at = word.indexOf('@')
  const permission =
    at < 0
      ? { actions: [word], resources: ['*'] }
      : { actions: [word.slice(0, at)], resources: [decoded(word.slice(at + 1))] }
  compilePermission(permission)
  return permission
}

const wordOf = (action: string, resource: string): string =>
  resource === '*' ? action : `${action}@${encodeURI(resource)}`

function decoded(text: string): string {
  try {
    return decodeURI(text)
  } catch {
    throw new MalformedPolicy(`${JSON.stringify(text)} has a percent sign that means nothing`)
  }
}
