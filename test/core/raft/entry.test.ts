/** The checksum of Raft entries, and their encoding in messages. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { MalformedMessage } from '../../../src/base/schema.ts'
import { createEntry, entriesSchema } from '../../../src/core/raft/entry.ts'

const body = fc.record({
  term: fc.nat({ max: Number.MAX_SAFE_INTEGER }),
  kind: fc.constantFrom('noop' as const, 'data' as const, 'config' as const),
  data: fc.uint8Array({ maxLength: 40 }),
})

test('entries survive encoding and decoding', () => {
  fc.assert(
    fc.property(fc.array(body), fc.nat(), (bodies, first) => {
      const entries = bodies.map(({ term, kind, data }, i) =>
        createEntry(term, first + i, kind, data),
      )
      assert.deepEqual(entriesSchema.decode(entriesSchema.encode(entries)), entries)
    }),
  )
})

const data = Uint8Array.of(1)

test('the checksum covers every field', () => {
  const entries = [
    createEntry(3, 7, 'data', data),
    createEntry(3 + 2 ** 32, 7, 'data', data),
    createEntry(3, 8, 'data', data),
    createEntry(3, 7, 'config', data),
    createEntry(3, 7, 'data', Uint8Array.of(2)),
  ]
  assert.equal(new Set(entries.map(({ checksum }) => checksum)).size, entries.length)
})

test('malformed lists are rejected', () => {
  for (const values of [
    [],
    [7, 3, 1, 0],
    [7, 3, 9, 0, data],
    [7, 3, 1, 2 ** 32, data],
    [7, 3, 1, 0, 'x'],
  ]) {
    assert.throws(() => entriesSchema.decode(values), MalformedMessage)
  }
})
