/**
 * Strict JSON: an encoder that rejects the values which `JSON.stringify` would silently change, and a
 * scanner for what `JSON.parse` discards, the source text of values and duplicate names.
 */

/** Also stops cycles. */
export const MAX_DEPTH = 100

/**
 * Encodes `value`, or returns the empty string for `undefined`. A property that is `undefined` is
 * omitted. Throws a `TypeError` that names the first value without a JSON form, starting at `name`.
 * `depth` is that of the value within a larger one.
 */
export function strictJson(value: unknown, name: string, depth = 0): string {
  if (value === undefined) return ''
  const problem = findProblem(value, depth)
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
  if (depth >= MAX_DEPTH) return { path: '', found: undefined }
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

interface JsonMember {
  readonly name: string
  /** The source text of the value. */
  readonly source: string
  /** 1 for a member of the outermost value. */
  readonly depth: number
  /** An earlier member of the same object has this name. */
  readonly isDuplicate: boolean
}

interface Container {
  /** Undefined for an array. */
  readonly names: Set<string> | undefined
  name: string | undefined
  valueStart: number
}

/** The members of all objects in `json`, which must be valid JSON (RFC 8259). */
export function* jsonMembers(json: string): Generator<JsonMember, void, void> {
  const open: Container[] = []
  for (let offset = 0; offset < json.length; offset++) {
    const char = json[offset]
    const inner = open.at(-1)
    if (char === '"') {
      const start = offset
      for (offset++; json[offset] !== '"'; offset++) if (json[offset] === '\\') offset++
      if (inner?.names !== undefined) inner.name ??= JSON.parse(json.slice(start, offset + 1))
    } else if (char === '{' || char === '[') {
      open.push({ names: char === '{' ? new Set() : undefined, name: undefined, valueStart: 0 })
    } else if (char === ':' && inner !== undefined) inner.valueStart = offset + 1
    else if (char === ',' || char === '}' || char === ']') {
      if (inner?.names !== undefined && inner.name !== undefined) {
        const { name, names, valueStart } = inner
        const source = json.slice(valueStart, offset).trim()
        yield { name, source, depth: open.length, isDuplicate: names.has(name) }
        names.add(name)
        inner.name = undefined
      }
      if (char !== ',') open.pop()
    }
  }
}
