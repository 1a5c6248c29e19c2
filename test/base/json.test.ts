import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { parseStrictJson, strictJson } from '../../src/base/json.ts'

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
