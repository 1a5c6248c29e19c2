/** JSON encoding that rejects the values which `JSON.stringify` would silently change. */

/** Also stops cycles. */
const MAX_DEPTH = 100

/**
 * Encodes `value`, or returns the empty string for `undefined`. A property that is `undefined` is
 * omitted. Throws a `TypeError` that names the first value without a JSON form, starting at `name`.
 */
export function strictJson(value: unknown, name: string): string {
  if (value === undefined) return ''
  const problem = findProblem(value, 0)
  if (problem === undefined) return JSON.stringify(value)
  if (problem.found === undefined) {
    throw new TypeError(`${name} is circular, or nested more than ${MAX_DEPTH} levels deep`)
  }
  throw new TypeError(
    `${name}${problem.path} is ${problem.found}, which JSON cannot represent; ` +
      'use strings, finite numbers, booleans, null, arrays and plain objects',
  )
}

interface Problem {
  readonly path: string
  /** Undefined if the value is too deep. */
  readonly found: string | undefined
}

function findProblem(value: unknown, depth: number): Problem | undefined {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return undefined
  if (typeof value === 'number' || value === undefined) {
    return Number.isFinite(value) ? undefined : { path: '', found: String(value) }
  }
  if (typeof value !== 'object') return { path: '', found: `a ${typeof value}` }
  if (depth === MAX_DEPTH) return { path: '', found: undefined }
  return Array.isArray(value) ? findInArray(value, depth) : findInObject(value, depth)
}

function findInArray(items: readonly unknown[], depth: number): Problem | undefined {
  for (let index = 0; index < items.length; index++) {
    const problem = findProblem(items[index], depth + 1)
    if (problem !== undefined) return { ...problem, path: `[${index}]${problem.path}` }
  }
  return undefined
}

function findInObject(object: object, depth: number): Problem | undefined {
  const prototype = Object.getPrototypeOf(object)
  if (prototype !== Object.prototype && prototype !== null) {
    return { path: '', found: `an instance of ${prototype.constructor?.name || 'a class'}` }
  }
  for (const key of Object.keys(object)) {
    const member = (object as Record<string, unknown>)[key]
    const problem = member === undefined ? undefined : findProblem(member, depth + 1)
    if (problem !== undefined) return { ...problem, path: `.${key}${problem.path}` }
  }
  return undefined
}
