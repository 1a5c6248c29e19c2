/** Compares permissions with one action pattern and one resource pattern. Conditions are left to the caller. */

import { ActionPattern, ResourcePattern } from '../pattern.ts'
import type { CompiledPermission } from '../rule.ts'
import { GRANTING } from './built-in.ts'

const BY_NAME: readonly string[] = Object.values(GRANTING)

/** Whether one permission includes everything that the patterns match. No wildcard includes `GRANTING`. */
export function covers(
  permissions: readonly CompiledPermission[],
  action: string,
  resource: string,
): boolean {
  const [actions, resources] = [new ActionPattern(action), new ResourcePattern(resource)]
  return permissions.some(
    (each) =>
      (BY_NAME.includes(action)
        ? each.source.actions.includes(action)
        : each.actions.some((pattern) => pattern.covers(actions))) &&
      each.resources.some((pattern) => pattern.covers(resources)),
  )
}

/** Whether a permission includes anything that the patterns match. */
export function meets(
  permissions: readonly CompiledPermission[],
  action: string,
  resource: string,
): boolean {
  const [actions, resources] = [new ActionPattern(action), new ResourcePattern(resource)]
  return permissions.some(
    (each) =>
      each.actions.some((pattern) => pattern.meets(actions)) &&
      each.resources.some((pattern) => pattern.meets(resources)),
  )
}
