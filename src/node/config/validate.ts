/** Validates config values against a schema, and words each problem with its location and a fix. */

import { z } from 'zod'
import { ConfigError, type ConfigProblem, nearest } from './problem.ts'
import type { MergedConfig } from './sources.ts'

/** Throws `ConfigError`. */
export function validate<T>(schema: z.ZodType<T>, { values, locate }: MergedConfig): T {
  // Compiling the schema would take longer than one validation.
  const parsed = schema.safeParse(values, { reportInput: true, jitless: true })
  if (parsed.success) return parsed.data
  const source = { schema, locate }
  throw new ConfigError(parsed.error.issues.flatMap((issue) => toProblems(issue, source)))
}

interface Source extends Pick<MergedConfig, 'locate'> {
  readonly schema: z.ZodType
}

interface JsonSchema {
  readonly properties?: Record<PropertyKey, JsonSchema>
  readonly items?: JsonSchema
}

/** The valid keys under a path. Empty for a leaf. */
function keysBelow(schema: z.ZodType, path: readonly PropertyKey[]): string[] {
  const root = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })
  let below = root as JsonSchema | undefined
  for (const step of path) below = below?.items ?? below?.properties?.[step]
  return Object.keys(below?.properties ?? {})
}

interface Issue {
  readonly code: string
  readonly path: readonly PropertyKey[]
  readonly message: string
  readonly input?: unknown
  readonly keys?: readonly string[]
}

function toProblems(raw: unknown, source: Source): ConfigProblem[] {
  const issue = raw as Issue
  if (issue.code === 'unrecognized_keys') {
    return (issue.keys ?? []).map((key) => unknownKey([...issue.path, key], source))
  }
  const { path } = issue
  const childKeys = keysBelow(source.schema, path)
  const location = source.locate(path)
  const dottedPath = path.join('.')
  if (issue.input === undefined) {
    const fix = childKeys.length > 0 ? `set ${childKeys.join(', ')}` : 'add it'
    return [{ location, path: dottedPath, message: 'is missing', fix }]
  }
  if (childKeys.length > 0 && issue.code === 'invalid_type') {
    return [
      {
        location,
        path: dottedPath,
        message: 'must be a mapping',
        fix: `set ${childKeys.join(', ')}`,
      },
    ]
  }
  return [
    {
      location,
      path: dottedPath,
      message: `${issue.message}${formatValue(dottedPath, issue.input)}`,
    },
  ]
}

/** Formats the invalid value for a message. Secrets are never shown. */
function formatValue(path: string, value: unknown): string {
  return path.startsWith('cluster.secret') ? '' : `, not ${JSON.stringify(value)}`
}

function unknownKey(path: readonly PropertyKey[], source: Source): ConfigProblem {
  const known = keysBelow(source.schema, path.slice(0, -1))
  const suggestion = nearest(String(path.at(-1)), known)
  const fix =
    suggestion === undefined ? `valid keys: ${known.join(', ')}` : `did you mean ${suggestion}?`
  return { location: source.locate(path), path: path.join('.'), message: 'unknown key', fix }
}
