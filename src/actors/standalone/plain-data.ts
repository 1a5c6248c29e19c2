/**
 * Encodes the values that users' runtime actors send and store.
 *
 * Plasma's msgpack has only arrays and scalars, because that much can be validated cheaply (`src/base/msgpack.ts`). So
 * every other value becomes an array that begins with a tag. A value that would not come back as it was, such as an
 * instance of a class, is refused instead of being silently changed.
 */

import type { Bytes } from '../../base/bytes.ts'
import { pack, unpack } from '../../base/msgpack.ts'
import { MalformedMessage } from '../../base/schema.ts'

/** These numbers are stored, so the list can only be extended. */
const [ARRAY, OBJECT, MAP, SET, UNDEFINED, BIGINT, DATE, MINUS_ZERO] = [0, 1, 2, 3, 4, 5, 6, 7]

/** This is below the depth that `unpack` accepts. */
const MAX_DEPTH = 30

class NotPlainData extends Error {
  readonly path: unknown[] = []
}

/** Encodes a value. Throws a `TypeError` that begins with `subject`, and names the part that is not plain data. */
export function encodeData(value: unknown, subject: string): Bytes {
  try {
    return pack(toTuple(value, MAX_DEPTH))
  } catch (error) {
    if (!(error instanceof NotPlainData)) throw error
    const place = error.path.length > 0 ? ` at ${error.path.slice(0, 8).join('.')}` : ''
    throw new TypeError(
      `${subject} has ${error.message}${place}; use only primitives, arrays, plain objects, Map, Set, Date and Uint8Array`,
    )
  }
}

/** Returns a new copy of the encoded value. Throws `MalformedMessage`. */
export const decodeData = (bytes: Bytes): unknown => fromTuple(unpack(bytes))

function toTuple(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'number':
      return Object.is(value, -0) ? [MINUS_ZERO] : value
    case 'boolean':
      return value
    case 'string':
      if (value.isWellFormed()) return value
      throw new NotPlainData('a string that is not valid Unicode')
    case 'undefined':
      return [UNDEFINED]
    case 'bigint':
      return [BIGINT, String(value)]
    case 'object':
      return value === null || value instanceof Uint8Array ? value : objectToTuple(value, depth)
    default:
      throw new NotPlainData(`a ${typeof value}`)
  }
}

function objectToTuple(value: object, depth: number): unknown[] {
  if (depth === 0) throw new NotPlainData(`a cycle or more than ${MAX_DEPTH} levels`)
  const type: { readonly name: string } | undefined = Object.getPrototypeOf(value)?.constructor
  if (type === Object) return entriesToTuple(OBJECT, Object.entries(value), depth)
  if (type === Array) return itemsToTuple(ARRAY, value as unknown[], depth)
  if (type === Map) return entriesToTuple(MAP, value as Map<unknown, unknown>, depth)
  if (type === Set) return itemsToTuple(SET, value as Set<unknown>, depth)
  if (value instanceof Date) return [DATE, value.getTime()]
  throw new NotPlainData(type ? `an instance of ${type.name}` : 'an object without a prototype')
}

function itemsToTuple(tag: number, items: Iterable<unknown>, depth: number): unknown[] {
  const tuple: unknown[] = [tag]
  for (const item of items) tuple.push(partToTuple(tuple.length - 1, item, depth))
  return tuple
}

function entriesToTuple(tag: number, entries: Iterable<[unknown, unknown]>, depth: number) {
  const tuple: unknown[] = [tag]
  for (const [key, item] of entries)
    tuple.push(toTuple(key, depth - 1), partToTuple(key, item, depth))
  return tuple
}

function partToTuple(key: unknown, part: unknown, depth: number): unknown {
  try {
    return toTuple(part, depth - 1)
  } catch (error) {
    if (error instanceof NotPlainData) error.path.unshift(key)
    throw error
  }
}

function fromTuple(tuple: unknown): unknown {
  // Decoded bytes alias the input, which the receiver must not be able to change.
  if (tuple instanceof Uint8Array) return new Uint8Array(tuple)
  if (!Array.isArray(tuple)) return tuple
  const parts = tuple.slice(1).map(fromTuple)
  switch (tuple[0]) {
    case ARRAY:
      return parts
    case OBJECT:
      return Object.fromEntries(pairsOf(parts))
    case MAP:
      return new Map(pairsOf(parts))
    case SET:
      return new Set(parts)
    case UNDEFINED:
      return undefined
    case BIGINT:
      return BigInt(String(parts[0]))
    case DATE:
      return new Date(Number(parts[0]))
    case MINUS_ZERO:
      return -0
    default:
      throw new MalformedMessage('', 'plain data')
  }
}

function pairsOf(parts: readonly unknown[]): [unknown, unknown][] {
  const pairs: [unknown, unknown][] = []
  for (let i = 0; i < parts.length; i += 2) pairs.push([parts[i], parts[i + 1]])
  return pairs
}
