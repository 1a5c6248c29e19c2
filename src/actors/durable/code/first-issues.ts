/**
 * zod collects every issue of a value, which for a long list of invalid items takes seconds and a gigabyte. So a large
 * value is first checked in small parts, up to the first that is invalid.
 */

import type { z } from 'zod'
import { isPlainObject, parseWith } from './prototypes.ts'

/** A part with at most this many values is left to zod. */
const SMALL_VALUES = 1000

/** Schemas that pass an array or an object on unchanged. */
const WRAPPERS = ['default', 'prefault', 'optional', 'nonoptional', 'nullable', 'readonly']

export type Issue = Pick<z.core.$ZodIssue, 'path' | 'message'>

interface Definition {
  readonly type: string
  readonly innerType?: z.ZodType
  readonly getter?: () => z.ZodType
  readonly in?: z.ZodType
  readonly left?: z.ZodType
  readonly right?: z.ZodType
  readonly options?: readonly z.ZodType[]
  readonly discriminator?: string
  readonly element?: z.ZodType
  readonly items?: readonly z.ZodType[]
  readonly rest?: z.ZodType | null
  readonly shape?: Readonly<Record<string, z.ZodType>>
  readonly catchall?: z.ZodType
  readonly keyType?: z.ZodType
  readonly valueType?: z.ZodType
  readonly mode?: string
}

type Issues = readonly Issue[] | undefined

/** Like `parseWith`, but it fails with the first issues only. */
export function parseBounded(
  schema: z.ZodType,
  value: unknown,
): { readonly value: unknown } | { readonly issues: readonly Issue[] } {
  const issues = isSmall(value) ? undefined : issuesOfLarge(schema, value as object)
  if (issues !== undefined) return { issues }
  const parsed = parseWith(schema, value)
  return parsed.success ? { value: parsed.data } : { issues: parsed.error.issues }
}

const isSmall = (value: unknown): boolean => valuesLeft(value, SMALL_VALUES) >= 0

function valuesLeft(value: unknown, budget: number): number {
  if (!Array.isArray(value) && !isPlainObject(value)) return budget - 1
  let left = budget - 1
  for (const member of Array.isArray(value) ? value : Object.values(value)) {
    if (left < 0) break
    left = valuesLeft(member, left)
  }
  return left
}

const issuesOfWhole = (schema: z.ZodType, value: unknown): Issues =>
  parseWith(schema, value).error?.issues

/** Undefined if its parts are valid. The value as a whole may still be invalid. */
function issuesOfLarge(schema: z.ZodType, value: object): Issues {
  const def = schema.def as Definition
  const inner = WRAPPERS.includes(def.type) ? def.innerType : (def.getter?.() ?? def.in)
  if (inner !== undefined) return issuesOfLarge(inner, value)
  if (def.left && def.right)
    return issuesOfLarge(def.left, value) ?? issuesOfLarge(def.right, value)
  if (def.options) return issuesOfUnion(def.options, value)
  const types = Array.isArray(value) ? ['array', 'tuple'] : ['object', 'record']
  if (types.includes(def.type)) return issuesOfMembers(def, value)
  // These run the application's own code on the whole value.
  return ['custom', 'transform', 'catch'].includes(def.type)
    ? undefined
    : issuesOfWhole(schema, value)
}

/** The option that has failed deepest in the value is probably the intended one. */
function issuesOfUnion(options: readonly z.ZodType[], value: object): Issues {
  const depth = (issues: Issues): number => issues?.[0]?.path.length ?? -1
  let deepest: Issues
  for (const option of options) {
    const issues = issuesOfLarge(option, value)
    if (issues === undefined) return undefined
    if (depth(issues) > depth(deepest)) deepest = issues
  }
  return deepest
}

function issuesOfMembers(def: Definition, value: object): Issues {
  const members = value as Record<string | number, unknown>
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const issues = issuesOfMember(def, key, members[key])
    if (issues !== undefined)
      return issues.map(({ path, message }) => ({ path: [key, ...path], message }))
  }
  return undefined
}

function issuesOfMember(def: Definition, key: string | number, member: unknown): Issues {
  const { keyType } = def
  // A record also takes a key as a number.
  const keyIssues = keyType && issuesOfWhole(keyType, key)
  if (keyIssues && issuesOfWhole(keyType, Number(key)))
    return def.mode === 'loose' ? undefined : keyIssues
  const schema = schemaOfMember(def, key)
  if (schema === undefined) return undefined
  return isSmall(member) ? issuesOfWhole(schema, member) : issuesOfLarge(schema, member as object)
}

/** Undefined for a member that is ignored, or that only the whole can reject. */
function schemaOfMember(def: Definition, key: string | number): z.ZodType | undefined {
  const { shape, catchall, items, rest, element, valueType } = def
  if (shape === undefined)
    return element ?? valueType ?? items?.[key as number] ?? rest ?? undefined
  if (Object.hasOwn(shape, key)) return shape[key]
  return catchall?.def.type === 'never' ? undefined : catchall
}
