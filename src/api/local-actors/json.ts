/**
 * Converts between JSON and the values of message schemas. Bytes are in base64, 64-bit IDs are
 * decimal strings, and an absent optional field is omitted or null.
 */

import { MalformedMessage, prefixErrorPath, type Schema } from '../../base/schema.ts'

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2,3}={0,2})?$/

function fail(expected: string): never {
  throw new MalformedMessage('', expected)
}

function at(step: string | number, schema: Schema<unknown>, json: unknown): unknown {
  try {
    return fromJson(schema, json)
  } catch (error) {
    throw prefixErrorPath(step, error)
  }
}

function asObject(json: unknown): Record<string, unknown> {
  const isObject = typeof json === 'object' && json !== null && !Array.isArray(json)
  return isObject ? (json as Record<string, unknown>) : fail('an object')
}

/** Throws `MalformedMessage`, which names the field. */
export function fromJson(schema: Schema<unknown>, json: unknown): unknown {
  const { shape } = schema
  switch (shape?.type) {
    case undefined:
    case 'recursive':
      return fail('declared with the schemas in `field`')
    case 'id':
      if (!Number.isSafeInteger(json) && !(typeof json === 'string' && /^-?\d{1,20}$/.test(json))) {
        fail('a 64-bit id as a decimal string')
      }
      return schema.decode(BigInt(json as string))
    case 'bytes':
      if (typeof json !== 'string' || !BASE64.test(json)) fail('base64 text')
      return schema.decode(new Uint8Array(Buffer.from(json, 'base64')))
    case 'oneOf':
      return schema.decode(shape.values.indexOf(json as string))
    case 'optional':
      return json === undefined || json === null ? undefined : fromJson(shape.item, json)
    case 'list':
      if (!Array.isArray(json) || json.length > shape.max) fail(`a list of at most ${shape.max}`)
      return json.map((item, i) => at(i, shape.item, item))
    case 'pair':
      if (!Array.isArray(json) || json.length !== 2) fail('a pair')
      return [at(0, shape.first, json[0]), at(1, shape.second, json[1])]
    case 'struct': {
      const given = asObject(json)
      const names = Object.keys(shape.fields)
      const unknown = Object.keys(given).find((name) => !names.includes(name))
      if (unknown !== undefined) {
        throw new MalformedMessage(unknown, `absent; the fields are: ${names.join(', ') || 'none'}`)
      }
      const fields = Object.entries(shape.fields)
      return Object.fromEntries(fields.map(([name, field]) => [name, at(name, field, given[name])]))
    }
    case 'union': {
      const { discriminant, variants } = shape
      const { [discriminant]: tag, ...rest } = asObject(json)
      const [, variant] = Object.entries(variants).find(([name]) => name === tag) ?? []
      if (variant === undefined) {
        throw new MalformedMessage(discriminant, `one of ${Object.keys(variants).join(', ')}`)
      }
      return { [discriminant]: tag, ...(fromJson(variant, rest) as object) }
    }
    default:
      return schema.decode(json ?? null)
  }
}

/** Encodes a value that a schema has decoded. Returns the empty string for `undefined`. */
export function toJsonText(value: unknown): string {
  const text = JSON.stringify(value, (_, field: unknown) => {
    if (typeof field === 'bigint') return String(field)
    return field instanceof Uint8Array ? Buffer.from(field).toString('base64') : field
  })
  return text ?? ''
}
