import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { parseJson, parseStrictJson, strictJson, stringifyJson } from '../../src/base/json.ts'

const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth)

test('strictJson rejects what JSON.stringify would change', () => {
  const cases: [unknown, RegExp][] = [
    [new Array(1), /v\[0\] is undefined/],
    [[Object(1)], /v\[0\] is an instance of Number/],
    [new (class Rows extends Array {})(), /v is an instance of Rows/],
    [Object.defineProperty({}, 'toJSON', { value: () => 1 }), /v is an object with toJSON/],
    [{ a: { [Symbol()]: 1 } }, /v\.a is an object with a symbol key/],
    [Object.assign([1], { total: 1 }), /v is an array with named properties/],
  ]
  for (const [value, error] of cases) assert.throws(() => strictJson(value, 'v'), error)
  assert.equal(strictJson({ toJSON: 1, a: undefined, b: -0 }, 'v'), '{"toJSON":1,"b":0}')
})

test('parseStrictJson rejects what JSON.parse would change', () => {
  const cases: [string, RegExp][] = [
    [' -9007199254740993 ', /v is -9007199254740993, which would be rounded .* as a string/],
    ['{"a":[[],"1e999,",{"b":1790000000000000256}]}', /v\.a\[2\]\.b is 1790000000000000256,/],
    ['[1790000000000000123.0]', /v\[0\] is 1790000000000000123\.0,/],
    ['[0,1e999]', /v\[1\] is 1e999,/],
    [`0.${'0'.repeat(400)}1`, /v is 0\.0{198}\.\.\., which would be rounded to 0/],
    ['[{"a":1e999,"a":1}]', /v\[0\]\.a is 1e999,/],
    ['{"":{"a":1,"\\u0061":1}}', /v\.\.a appears twice/],
    [nested(101), /v is nested more than 100 levels/],
    [nested(100_000), /v is nested more than 100 levels/],
  ]
  for (const [text, error] of cases) assert.throws(() => parseStrictJson(text, 'v'), error)
})

test('parseStrictJson accepts ordinary numbers, and all that JSON.stringify writes', () => {
  const accept = (text: string) => assert.deepEqual(parseStrictJson(text, 'v'), JSON.parse(text))
  accept(`[-0, 0.0e-999, 3.14159265358979323846, 1.7900000000000003E+18, 1${'0'.repeat(30)}]`)
  accept(` ${nested(100)}`)
  const values = fc.tuple(fc.jsonValue(), fc.double({ noNaN: true, noDefaultInfinity: true }))
  fc.assert(fc.property(values, (value) => accept(JSON.stringify(value, null, 1))))
})

test('bytes have a marker, and a key that looks like it is escaped', () => {
  const text = strictJson([Buffer.from('hi'), { $bytes: 'aGk=', a: undefined }], 'v')
  assert.equal(text, '[{"$bytes":"aGk="},{"$$bytes":"aGk="}]')
  const [{ buffer }] = parseJson(text) as [Uint8Array]
  assert.equal(buffer.byteLength, 2)
  assert.deepEqual(parseJson('{"\\u0024bytes":"AQ=="}'), Uint8Array.of(1))
  for (const value of [new ArrayBuffer(1), new Int8Array(1)])
    assert.throws(() => strictJson(value, 'v'), /v is an instance of .* Uint8Arrays/)
  const key = fc.constantFrom('$bytes', '$$bytes', 'bytes', '__proto__')
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      fc.uint8Array(),
      fc.base64String(),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(key, tie('value'), { maxKeys: 2, noNullPrototype: true }),
    ),
  }))
  fc.assert(
    fc.property(value, (each) => {
      const json = strictJson(each, 'v')
      assert.equal(stringifyJson(each), json)
      assert.deepEqual([parseJson(json), parseStrictJson(json, 'v')], [each, each])
    }),
  )
})

test('a marker without canonical base64 is invalid as an input, and an object if it is stored', () => {
  for (const $bytes of ['AQ', 'AR==', ' AQ==', '_-8=', 1]) {
    const text = JSON.stringify({ a: [{ $bytes }] })
    assert.throws(() => parseStrictJson(text, 'v'), /v\.a\[0\]\.\$bytes must be base64/)
    assert.deepEqual(parseJson(text), { a: [{ $bytes }] })
  }
})
