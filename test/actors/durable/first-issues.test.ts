/** The validation of a large value ends at its first issues, and otherwise agrees with zod. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { parseBounded } from '../../../src/actors/durable/code/first-issues.ts'

const COUNT = 5000
let checks = 0
const word = z.string().refine((text) => ++checks > 0 && text === 'ok')
const words = z.array(word)
const tree: z.ZodType = z.lazy(() => z.union([word, z.array(tree)]))

type Shape = (text: (index: number) => string) => unknown

const list: Shape = (text) => Array.from({ length: COUNT }, (_, index) => text(index))
const record: Shape = (text) =>
  Object.fromEntries((list(text) as string[]).map((each, index) => [`k${index}`, each]))
const inObject: Shape = (text) => ({ type: 'words', words: list(text) })
const tagged = z.object({ type: z.literal('words'), words })

/** Each has the path of item 7. */
const CASES: readonly (readonly [string, z.ZodType, Shape, PropertyKey[]])[] = [
  ['an array', words, list, [7]],
  ['an array with checks', words.min(1).refine(() => true), list, [7]],
  ['wrappers', words.readonly().nullable().optional().default([]), list, [7]],
  ['a transform', words.transform((all) => all.length), list, [7]],
  ['a tuple', z.tuple([word], word), list, [7]],
  ['a record', z.record(z.string(), word), record, ['k7']],
  ['a catchall', z.object({}).catchall(word), record, ['k7']],
  ['an object', tagged.strict(), inObject, ['words', 7]],
  [
    'an intersection',
    z.intersection(z.object({ type: z.string() }), tagged),
    inObject,
    ['words', 7],
  ],
  ['a union', z.union([z.null(), z.record(z.string(), word), words]), list, [7]],
  [
    'a discriminated union',
    z.discriminatedUnion('type', [z.object({ type: z.literal('other') }), tagged]),
    inObject,
    ['words', 7],
  ],
  ['recursion', tree, (text) => [[list(text)]], [0, 0, 7]],
]

for (const [name, schema, shape, path] of CASES) {
  test(`stops at the first invalid item of ${name}`, () => {
    checks = 0
    const result = parseBounded(
      schema,
      shape((index) => (index < 7 ? 'ok' : 'bad')),
    )
    assert.deepEqual('issues' in result && result.issues.map((issue) => issue.path), [path])
    assert.equal(checks, 8)
    const valid = shape(() => 'ok')
    assert.deepEqual(parseBounded(schema, valid), { value: schema.parse(valid) })
  })
}

test('stops at the first invalid key of a record', () => {
  checks = 0
  assert.ok('issues' in parseBounded(z.record(word, z.string()), record(String)))
  assert.equal(checks, 1)
})

test('accepts and rejects what zod does, where the whole decides', () => {
  const numbered = Object.fromEntries((list(String) as string[]).map((each) => [each, each]))
  const cases: readonly (readonly [z.ZodType, unknown])[] = [
    [words.catch([]), list(String)],
    [z.preprocess(() => [], words), list(String)],
    [z.object({}), record(String)],
    [z.strictObject({}), record(String)],
    [z.object({ missing: z.string() }), record(String)],
    [z.record(z.number(), z.string()), numbered],
    [z.looseRecord(z.string().regex(/^x/), z.number()), record(String)],
    [z.tuple([z.string()]), list(String)],
    [z.array(z.string()).max(10), list(String)],
    [z.array(z.coerce.number()), list(String)],
    [z.json(), [record(String)]],
    [z.any(), list(String)],
    [z.string(), list(String)],
    [z.xor([z.array(z.string()), z.array(z.any())]), list(String)],
  ]
  for (const [index, [schema, value]] of cases.entries()) {
    const result = parseBounded(schema, value)
    assert.deepEqual(
      'value' in result ? result.value : undefined,
      schema.safeParse(value).data,
      `${index}`,
    )
  }
})
