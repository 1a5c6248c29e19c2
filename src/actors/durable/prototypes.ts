/**
 * Keeps callers' strings, such as `__proto__` and `constructor`, from reaching the objects that all actors of a
 * thread share when a handler uses them as keys.
 */

import type { z } from 'zod'
import { MAX_DEPTH } from '../../base/json.ts'

/** True for the proxies of a state, which hide what they inherit by themselves. */
export const IS_PROXY = Symbol('is proxy')

const PROTO = '__proto__'

export function isPlainObject(value: unknown): value is Record<string | symbol, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}

/** Makes the plain objects within `value` inherit nothing, and returns it. */
export function dropPrototypes<T>(value: T, depth = 0): T {
  if (typeof value !== 'object' || value === null || Reflect.get(value, IS_PROXY)) return value
  const isObject = Object.getPrototypeOf(value) === Object.prototype
  if (isObject) Reflect.setPrototypeOf(value, null)
  else if (!Array.isArray(value)) return value
  if (depth >= MAX_DEPTH)
    throw new TypeError(`a value is circular, or nested more than ${MAX_DEPTH} levels deep`)
  for (const member of Object.values(value)) dropPrototypes(member, depth + 1)
  return value
}

/**
 * Applies a schema to the value of the JSON `text`. zod silently drops a member named `__proto__`, so that one
 * passes under another name.
 */
export function parseWith(schema: z.ZodType, value: unknown, text: string) {
  // A letter or an underscore may be escaped.
  if (!text.includes(PROTO) && !/\\u00[5-7]/.test(text)) return schema.safeParse(value)
  const longest =
    JSON.stringify(value)
      .match(/__proto_+/g)
      ?.sort()
      .at(-1) ?? PROTO
  const alias = `${longest}__`
  const parsed = schema.safeParse(renamed(value, PROTO, alias))
  return parsed.success ? { ...parsed, data: renamed(parsed.data, alias, PROTO) } : parsed
}

function renamed(value: unknown, from: string, to: string): unknown {
  if (Array.isArray(value)) return value.map((item) => renamed(item, from, to))
  if (!isPlainObject(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [
      name === from ? to : name,
      renamed(each, from, to),
    ]),
  )
}

/**
 * For the objects that a handler creates itself, which do inherit. A write through one of their inherited members
 * then throws, instead of changing what other actors see. Call it once per thread.
 */
export function freezeSharedObjects(): void {
  const { prototype } = Object
  for (const name of Object.getOwnPropertyNames(prototype)) {
    if (name === PROTO) continue
    const method = Object.freeze(Reflect.get(prototype, name))
    // Node's `inspect` needs this one to be a data property.
    if (name === 'constructor') continue
    // A read-only property would also keep other objects from getting their own by assignment.
    Object.defineProperty(prototype, name, {
      configurable: false,
      get: () => method,
      set(value) {
        Object.defineProperty(this, name, {
          value,
          enumerable: true,
          writable: true,
          configurable: true,
        })
      },
    })
  }
  Object.preventExtensions(prototype)
}
