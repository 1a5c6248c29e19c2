/** The schema combinators. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import {
  added,
  bool,
  bytes,
  count,
  encodeChecked,
  id,
  int,
  list,
  MalformedMessage,
  never,
  nothing,
  oneOf,
  optional,
  pair,
  recursive,
  type Schema,
  struct,
  text,
  union,
} from '../../src/base/schema.ts'

const operation = union('op', {
  put: struct({ key: bytes(8), value: optional(text(4)), lease: id }),
  range: struct({ limits: list(pair(count, int), 3), sort: oneOf('up', 'down'), all: bool }),
})

const anyCount = fc.maxSafeNat()
const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(model, { noNullPrototype: true }) as fc.Arbitrary<T>
const anyOp = fc.oneof(
  record({
    op: fc.constant('put' as const),
    key: fc.uint8Array({ maxLength: 8 }),
    value: fc.option(fc.string({ maxLength: 4 }), { nil: undefined }),
    lease: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
  }),
  record({
    op: fc.constant('range' as const),
    limits: fc.array(fc.tuple(anyCount, fc.maxSafeInteger()), { maxLength: 3 }),
    sort: fc.constantFrom('up' as const, 'down' as const),
    all: fc.boolean(),
  }),
)

function decodeError(schema: Schema<unknown>, tuple: unknown): MalformedMessage {
  try {
    schema.decode(tuple)
  } catch (error) {
    assert.ok(error instanceof MalformedMessage, String(error))
    return error
  }
  return assert.fail(`accepted: ${JSON.stringify(tuple)}`)
}

test('a value survives encoding, structured clone and decoding', () => {
  fc.assert(
    fc.property(anyOp, (value) => {
      assert.deepEqual(operation.decode(structuredClone(operation.encode(value))), value)
    }),
  )
})

test('a tuple is positional and contains no field names', () => {
  const tuple = operation.encode({ op: 'range', limits: [[1, -2]], sort: 'down', all: true })
  assert.deepEqual(tuple, [1, [[1, -2]], 1, true])
})

test('arbitrary input causes no error other than MalformedMessage', () => {
  fc.assert(
    fc.property(fc.anything({ withBigInt: true, withTypedArray: true, maxDepth: 3 }), (junk) => {
      try {
        operation.decode(junk)
      } catch (error) {
        assert.ok(error instanceof MalformedMessage, String(error))
      }
    }),
  )
})

test('an error names the field and the expected type', () => {
  const error = decodeError(operation, [
    1,
    [
      [1, -2],
      [-1, 0],
    ],
    0,
    false,
  ])
  assert.equal(error.path, 'range.limits.1.0')
  assert.equal(error.expected, 'a count')
  assert.match(error.message, /range\.limits\.1\.0 must be a count/)
})

test('every type and bound is enforced', () => {
  const put = (key: unknown, value: unknown, lease: unknown): unknown => [0, key, value, lease]
  assert.equal(decodeError(operation, put(new Uint8Array(9), null, 1n)).path, 'put.key')
  assert.equal(decodeError(operation, put(new Uint8Array(8), 'five!', 1n)).path, 'put.value')
  assert.equal(decodeError(operation, put(new Uint8Array(8), null, 1)).path, 'put.lease')
  assert.equal(decodeError(operation, put(new Uint8Array(8), null, 2n ** 64n)).path, 'put.lease')
  assert.equal(decodeError(operation, [1, Array(4).fill([0, 0]), 0, true]).path, 'range.limits')
  assert.equal(decodeError(operation, [1, [], 2, true]).path, 'range.sort')
  assert.equal(decodeError(operation, [1, [], 0, 1]).path, 'range.all')
  assert.equal(decodeError(operation, [1, [], 0, true, 'more']).path, 'range')
  assert.equal(decodeError(operation, [2]).path, '')
  assert.equal(decodeError(count, 2 ** 53).path, '')
  assert.equal(decodeError(int, 0.5).path, '')
  assert.equal(decodeError(count, Number.NaN).path, '')
})

test('decoded bytes are never copied and never a Buffer', () => {
  const frame = Buffer.from('a long frame with a key inside')
  const decoded = bytes(64).decode(frame.subarray(7, 12))
  assert.equal(decoded.constructor, Uint8Array)
  assert.equal(decoded.buffer, frame.buffer)
  assert.equal(new TextDecoder().decode(decoded), 'frame')
})

test('a recursive schema rejects nesting beyond its limit', () => {
  interface Tree {
    readonly children: readonly Tree[]
  }
  const tree = recursive<Tree>(3, (inner) => struct({ children: list(inner, 2) }))
  const nest = (levels: number): Tree => ({ children: levels === 0 ? [] : [nest(levels - 1)] })
  assert.deepEqual(tree.decode(tree.encode(nest(3))), nest(3))
  assert.match(decodeError(tree, tree.encode(nest(4))).expected, /nested/)
  assert.deepEqual(tree.decode(tree.encode(nest(3))), nest(3), 'an error resets the depth')
})

test('nothing matches only null, and never matches no input', () => {
  assert.equal(nothing.decode(nothing.encode(undefined)), undefined)
  assert.equal(decodeError(nothing, 0).expected, 'empty')
  assert.equal(decodeError(never, null).expected, 'absent')
})

test('a struct with added fields is encoded as before until they are set', () => {
  const schema = struct({ first: optional(count), second: added(count), third: added(count) })
  for (const tuple of [[null], [1], [1, 2], [1, null, 3]]) {
    assert.deepEqual(schema.encode(schema.decode(tuple)), tuple)
  }
  assert.deepEqual(schema.decode([1, 2]), { first: 1, second: 2, third: undefined })
  for (const tuple of [[], [1, 2, 3, 4]]) {
    assert.equal(decodeError(schema, tuple).expected, 'a tuple of 3')
  }
})

test('encodeChecked rejects a value that could not be decoded', () => {
  assert.equal(encodeChecked(text(4), 'four'), 'four')
  assert.throws(() => encodeChecked(text(4), 'five!'), MalformedMessage)
})
