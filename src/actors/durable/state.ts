/**
 * Loads and checks an actor's state. Its schema may reject a state and add defaults, but not remove or
 * change a value. Otherwise a transform would be applied again by every handler, and older code would
 * delete the fields that newer code has added.
 */

import type { z } from 'zod'
import { strictJson } from '../../base/json.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import type { DurableActor } from './definition.ts'
import { describeIssues, rejectPromise } from './values.ts'

type Members = Record<string, unknown>
type OnDefault = (parent: Members, key: string, value: unknown) => void

/** Returns a new copy of the state in the actor's current version. Throws if there is none. */
export function loadState(actor: DurableActor, { state, stateVersion }: ActorRecord): unknown {
  let value: unknown = state === '' ? {} : JSON.parse(state)
  for (let version = stateVersion || actor.version; version < actor.version; version++) {
    value = actor.migrations[version]?.(value)
    rejectPromise(`migration ${version}`, value)
    if (value === undefined) throw new TypeError(`migration ${version} must return the new state`)
    value = copy(value, 'state')
  }
  checkState(actor.state, value, `it does not match version ${actor.version}`, addDefault)
  return value
}

/** Throws a `TypeError` that begins with `problem` unless the schema accepts `state` as it is. */
export function checkState(
  schema: z.ZodType,
  state: unknown,
  problem: string,
  onDefault?: OnDefault,
): void {
  const parsed = schema.safeParse(state)
  if (!parsed.success) throw new TypeError(`${problem}: ${describeIssues('state', parsed.error)}`)
  const path = findChange(state, parsed.data, onDefault)
  if (path === undefined) return
  throw new TypeError(
    `${problem}: the schema would change state${path}; transform values in a handler or in its input`,
  )
}

/** Returns the path of a value that differs in `parsed`. Members that only one side has do not count. */
function findChange(value: unknown, parsed: unknown, onDefault?: OnDefault): string | undefined {
  if (value === parsed) return undefined
  const isSameShape = Array.isArray(value)
    ? Array.isArray(parsed) && parsed.length === value.length
    : isPlainObject(value) && isPlainObject(parsed)
  if (!isSameShape) return ''
  const [before, after] = [value, parsed] as [Members, Members]
  for (const key of Object.keys(after)) {
    if (after[key] === undefined) continue
    if (!Object.hasOwn(before, key) || before[key] === undefined) {
      onDefault?.(before, key, after[key])
      continue
    }
    const path = findChange(before[key], after[key], onDefault)
    if (path !== undefined) return `.${key}${path}`
  }
  return undefined
}

function isPlainObject(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}

const addDefault: OnDefault = (parent, key, value) => {
  parent[key] = copy(value, `the default of ${key}`)
}

/** Defaults and migrations may return objects that other actors get too. */
const copy = (value: unknown, name: string): unknown => JSON.parse(strictJson(value, name))
