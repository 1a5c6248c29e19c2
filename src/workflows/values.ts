/** How the journal stores values, and compares them with what later code has. */

import { stringifyJson, type z } from 'plasma-cluster/actors'

type Members = Record<string, unknown>

const MAX_FIELDS = 32
const MAX_TEXT_LENGTH = 80

const isObject = (value: unknown): value is Members =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof Uint8Array)

const encoder = new TextEncoder()

export const byteLength = (text: string): number =>
  /[^ -~]/.test(text) ? encoder.encode(text).length : text.length

export const sizeOf = (value: unknown): number => byteLength(stringifyJson(value))

export const shorten = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, length).toWellFormed()}…` : text

/** JSON with sorted names. */
function canonical(value: unknown): string {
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

function abbreviate(value: unknown): unknown {
  const text = canonical(value)
  if (text.length <= MAX_TEXT_LENGTH) return value
  return shorten(typeof value === 'string' ? value : text, MAX_TEXT_LENGTH / 2) + hashOf(value)
}

/** A small, readable value that changes whenever `value` does. An object keeps its fields. */
export function summarize(value: unknown): unknown {
  if (!isObject(value)) return abbreviate(value)
  const fields = Object.entries(value)
  const isSmall =
    fields.length <= MAX_FIELDS && fields.every(([name]) => name.length <= MAX_TEXT_LENGTH)
  if (!isSmall) return abbreviate(value)
  return Object.fromEntries(fields.map(([name, each]) => [name, abbreviate(each)]))
}

const OMITTED = '(omitted)'
/** What `abbreviate` makes of an object or an array. It may show any of their members. */
const ABBREVIATED = /^[[{].*…\w+$/s

/** Hides the members with these names, at any depth of a value or a summary. */
export function omitMembers(value: unknown, names: readonly string[]): unknown {
  if (names.length === 0) return value
  if (typeof value === 'string' && ABBREVIATED.test(value)) return OMITTED
  if (Array.isArray(value)) return value.map((each) => omitMembers(each, names))
  if (!isObject(value)) return value
  const shown = (name: string) => (names.includes(name) ? OMITTED : omitMembers(value[name], names))
  return Object.fromEntries(Object.keys(value).map((name) => [name, shown(name)]))
}

/** Says how `value` differs from a summary. Further fields do not count. It shows no value of the members `omit`. */
export function findDifference(
  summary: unknown,
  value: unknown,
  omit: readonly string[] = [],
): string | undefined {
  if (!isObject(summary) || !isObject(value)) return compare('input', summary, value, omit)
  for (const [name, old] of Object.entries(summary)) {
    const difference = compare(
      name,
      old,
      Object.hasOwn(value, name) ? value[name] : undefined,
      omit,
    )
    if (difference !== undefined) return difference
  }
  return undefined
}

function compare(name: string, old: unknown, value: unknown, omit: readonly string[]) {
  const [before, after] = [canonical(old), canonical(abbreviate(value))]
  if (before === after) return undefined
  const isHidden = omit.some((each) => each === name || `${before}${after}`.includes(each))
  if (isHidden) return `another ${name}`
  return `${name} ${shorten(before, 60) || 'absent'}, but now has ${shorten(after, 60) || 'none'}`
}

export interface Stored {
  readonly value?: unknown
  /** Its schema has made something of it that the schema does not accept, so it cannot be checked again. */
  readonly isTransformed?: true
}

/** `value` is the schema's output. */
export function store(schema: z.ZodType, value: unknown): Stored {
  try {
    // Unlike `parse`, it stops at the first issue. zod has it from version 4.6.
    if (schema.validate?.(value) ?? schema.safeParse(value).success) return { value }
  } catch {
    // A transform may throw on its own output.
  }
  return { value, isTransformed: true }
}

/** Returns the value with the schema's present defaults, or why the schema rejects it. */
export function load(schema: z.ZodType | undefined, { value, isTransformed }: Stored) {
  if (schema === undefined || isTransformed) return { value }
  const { data, error } = schema.safeParse(value)
  return error ? { problem: describeIssue(error) } : { value: withDefaults(value, data) }
}

export const describeIssue = ({ issues: [first] }: z.ZodError): string =>
  `${['value', ...(first?.path ?? []).map(String)].join('.')}: ${first?.message}`

/** Takes only what `value` lacks, because a transform must not apply twice. */
function withDefaults(value: unknown, parsed: unknown): unknown {
  // A copy, because other runs get the same default.
  if (value === undefined) return structuredClone(parsed)
  if (typeof value !== 'object' || value === null || typeof parsed !== 'object') return value
  if (value === parsed || value instanceof Uint8Array) return value
  const members = value as Members
  for (const [name, each] of Object.entries(parsed ?? {})) {
    if (name in members || !Array.isArray(value)) members[name] = withDefaults(members[name], each)
  }
  return value
}
