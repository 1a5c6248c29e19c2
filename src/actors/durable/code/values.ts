/** Checks of the values that pass between user code and the host. */

import type { z } from 'zod'
import { parseJson, strictJson } from '../../../base/json.ts'
import { checkSize } from '../../../core/durable/limits.ts'
import { parseWith } from './prototypes.ts'

const MAX_ISSUES = 3

/** Like `strictJson`, and throws a `RangeError` if the text is larger than `maxBytes`. */
export function boundedJson(value: unknown, name: string, maxBytes: number): string {
  const text = strictJson(value, name)
  const error = checkSize(`the ${name}`, text, maxBytes)
  if (error !== undefined) throw new RangeError(error)
  return text
}

/** Parses the input of the handler `name`. Empty text is `undefined`. */
export function parseInput(
  name: string,
  schema: z.ZodType,
  text: string,
): { readonly value: unknown } | { readonly error: string } {
  let json: unknown
  try {
    json = parseJson(text)
  } catch (error) {
    return { error: `the input of ${name} is not JSON: ${(error as Error).message}` }
  }
  const parsed = parseWith(schema, json)
  if (parsed.success) return { value: parsed.data }
  return { error: `the input of ${name} is invalid: ${describeIssues('input', parsed.error)}` }
}

/** Returns a value's JSON text, and what the schema makes of that. `role` is what the value is for `owner`. */
export function checkedJson(
  value: unknown,
  schema: z.ZodType,
  role: string,
  owner: string,
  maxBytes: number,
): { readonly text: string; readonly value: unknown } {
  const text = boundedJson(value, role, maxBytes)
  const parsed = parseWith(schema, parseJson(text))
  if (parsed.success) return { text, value: parsed.data }
  throw new TypeError(`the ${role} of ${owner} is invalid: ${describeIssues(role, parsed.error)}`)
}

/** Lists the first problems with their paths, which begin with `root`. */
export const describeIssues = (root: string, { issues }: z.ZodError): string =>
  issues
    .slice(0, MAX_ISSUES)
    .map(({ path, message }) => `${[root, ...path.map(String)].join('.')}: ${message}`)
    .join('; ')

/** Throws a `TypeError` if the function `name` has returned a promise. */
export function rejectPromise(name: string, result: unknown): void {
  const promise = result as PromiseLike<unknown> | undefined
  if (typeof promise?.then !== 'function') return
  // An unhandled rejection would end the thread.
  promise.then(undefined, () => {})
  throw new TypeError(
    `${name} returned a promise, but must be synchronous; use an effect, a message or a timer for later work`,
  )
}

/** Returns a copy of an object, which reports each read of a member. */
export function observed<T extends object>(object: T, onRead: (name: keyof T) => void): T {
  const copy = {} as T
  for (const name of Object.keys(object) as (keyof T)[]) {
    const get = () => {
      onRead(name)
      return object[name]
    }
    Object.defineProperty(copy, name, { get, enumerable: true })
  }
  return copy
}
