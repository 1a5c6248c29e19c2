/** How a run stores values that have a schema, and loads them for later code. */

import { parseJson, strictJson, stringifyJson, z } from 'plasma-cluster/actors'

export type Members = Record<string, unknown>

const MAX_OUTPUT_BYTES = 1_000_000
/** The only member of an effect's output that is already a `Stored`. */
const ENVELOPE = '$stored'

/** Not an array, and not an instance of a class. */
export const isObject = (value: unknown): value is Members =>
  typeof value === 'object' &&
  value !== null &&
  Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null

export { hasProperties } from '../base/properties.ts'

const encoder = new TextEncoder()

export const byteLength = (text: string): number =>
  /[^ -~]/.test(text) ? encoder.encode(text).length : text.length

export const sizeOf = (value: unknown): number => byteLength(stringifyJson(value))

export const shorten = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, length).toWellFormed()}…` : text

/** A copy of a JSON value. Throws a `TypeError` about `name` for any other. */
export const copyJson = (value: unknown, name: string): unknown =>
  parseJson(strictJson(value, name))

/** Undefined unless it is JSON. */
export function jsonOf(value: unknown): string | undefined {
  try {
    return strictJson(value, 'value')
  } catch {
    return undefined
  }
}

/** JSON with sorted names. */
export function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical)}]`
  if (!isObject(value)) return stringifyJson(value)
  const names = Object.keys(value).sort()
  return `{${names.map((name) => `${JSON.stringify(name)}:${canonical(value[name])}`)}}`
}

/** FNV-1a with two multipliers. It detects mistakes, not attacks. */
export function hashOf(value: unknown): string {
  const text = canonical(value)
  let [low, high] = [0x811c9dc5, 0x811c9dc5]
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ text.charCodeAt(i), 0x01000193)
    high = Math.imul(high ^ text.charCodeAt(i), 0x9e3779b1)
  }
  return (low >>> 0).toString(36) + (high >>> 0).toString(36)
}

export interface Stored {
  /** An input of its schema. */
  readonly given?: unknown
  /** It has no schema, or it is that schema's output. Plasma 0.3.0 stored all values so. */
  readonly value?: unknown
  /** The schema does not accept this output, so it cannot be checked again. */
  readonly isTransformed?: true
}

/** What was given, or the schema's output if parsing that changes nothing. It lacks what the schema strips. */
export const store = (schema: z.ZodType, given: unknown, parsed: unknown): Stored => ({
  given: isFixedPoint(schema, given, parsed) ? parsed : given,
})

function isFixedPoint(schema: z.ZodType, given: unknown, parsed: unknown): boolean {
  const text = jsonOf(parsed)
  if (text === undefined) return false
  if (given === parsed || text === jsonOf(given)) return true
  return accepts(schema, parsed) && jsonOf(schema.safeParse(parsed).data) === text
}

export function accepts(schema: z.ZodType, value: unknown): boolean {
  try {
    // Unlike `parse`, it stops at the first issue. zod has it from version 4.6.
    return schema.validate?.(value) ?? schema.safeParse(value).success
  } catch {
    // A transform may throw on its own output.
    return false
  }
}

/** Accepts what `schema` does, and returns what the journal needs. It runs with the attempt, which may have older code than the run. */
export const storingOutput = (schema: z.ZodType): z.ZodType =>
  z.unknown().transform((given, context) => {
    const { data, error } = schema.safeParse(given)
    for (const { path, message } of error?.issues.slice(0, 3) ?? [])
      context.addIssue({ code: 'custom', path, message })
    if (error !== undefined) return data
    if (isFixedPoint(schema, given, data))
      return isEnvelope(data) ? { [ENVELOPE]: { given: data } } : data
    const text = jsonOf(given)
    const canKeep = text !== undefined && byteLength(text) <= MAX_OUTPUT_BYTES
    return { [ENVELOPE]: canKeep ? { given } : { value: data, isTransformed: true } }
  })

const isEnvelope = (output: unknown): output is Members =>
  isObject(output) && Object.hasOwn(output, ENVELOPE)

/** Undefined unless `storingOutput` has wrapped it. */
export const unwrapOutput = (output: unknown): Stored | undefined =>
  isEnvelope(output) ? (output[ENVELOPE] as Stored) : undefined

/** Returns what the present schema makes of it, or why that rejects it. */
export function load(schema: z.ZodType | undefined, { given, value, isTransformed }: Stored) {
  if (schema === undefined || isTransformed) return { value }
  const { data, error } = schema.safeParse(value === undefined ? given : value)
  if (error) return { error: describeIssue(error) }
  return { value: value === undefined ? unshared(data) : withDefaults(value, data) }
}

export const describeIssue = ({ issues: [first] }: z.ZodError): string =>
  `${['value', ...(first?.path ?? []).map(String)].join('.')}: ${first?.message}`

/** Other runs get the same defaults, and the code may change its values. */
function unshared(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(unshared)
  if (!isObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, unshared(each)]))
}

/** Takes only what an output lacks, because a transform must not apply twice. */
function withDefaults(value: unknown, parsed: unknown): unknown {
  if (value === undefined) return unshared(parsed)
  if (typeof value !== 'object' || value === null || typeof parsed !== 'object') return value
  if (value === parsed || value instanceof Uint8Array) return value
  const members = value as Members
  for (const [name, each] of Object.entries(parsed ?? {})) {
    if (name in members || !Array.isArray(value)) members[name] = withDefaults(members[name], each)
  }
  return value
}
