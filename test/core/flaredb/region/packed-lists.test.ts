/** The packed encoding of lists of rows and writes: round trips, malformed input and limits. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { copyBytes } from '../../../../src/base/bytes.ts'
import { MalformedMessage } from '../../../../src/base/schema.ts'
import {
  type ResultRow,
  foundRows as rows,
  timestamp,
  type WriteOp,
  writeOps as writes,
} from '../../../../src/core/flaredb/region/types.ts'

const LIMITS = { items: 1 << 16, keyBytes: 16 * 1024, valueBytes: 2 * 1024 * 1024 }
const key = fc.uint8Array({ maxLength: 20 })
const value = fc.uint8Array({ maxLength: 40 })
const ts = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map(timestamp)

const row: fc.Arbitrary<ResultRow> = fc.record(
  { key, value, version: ts, expiryMs: fc.maxSafeNat() },
  { noNullPrototype: true },
)
const write: fc.Arbitrary<WriteOp> = fc.record(
  {
    key,
    action: fc.constantFrom('put' as const, 'delete' as const),
    value,
    ttlMs: fc.nat(),
    expect: fc.option(ts, { nil: undefined }),
    expiryMs: fc.integer({ min: 1 }),
  },
  { noNullPrototype: true, requiredKeys: ['key', 'action', 'value', 'ttlMs', 'expect'] },
)

const bytesOf = (tuple: unknown): Uint8Array => {
  assert.ok(tuple instanceof Uint8Array)
  return tuple
}

test('packed lists round-trip', () => {
  fc.assert(
    fc.property(fc.array(row), fc.array(write), (someRows, someWrites) => {
      assert.deepEqual(rows.decode(rows.encode(someRows)), someRows)
      assert.deepEqual(writes.decode(writes.encode(someWrites)), someWrites)
    }),
  )
})

test('a packed list is malformed if truncated, extended or with unknown flags', () => {
  const sample: WriteOp = {
    key: Uint8Array.of(1),
    action: 'put',
    value: Uint8Array.of(2, 3),
    ttlMs: 5,
    expect: timestamp(7n),
  }
  const encodedSample = bytesOf(writes.encode([sample]))
  for (let end = 0; end < encodedSample.length; end++) {
    assert.throws(
      () => writes.decode(copyBytes(encodedSample.subarray(0, end))),
      MalformedMessage,
      `truncated at ${end}`,
    )
  }
  assert.throws(() => writes.decode(Uint8Array.of(...encodedSample, 0)), MalformedMessage)
  const badFlags = copyBytes(encodedSample)
  badFlags[4] = 0x80
  assert.throws(() => writes.decode(badFlags), MalformedMessage)
  assert.throws(() => writes.decode([]), MalformedMessage)
})

test('decoding a packed list enforces its limits', () => {
  const wide = { key: new Uint8Array(LIMITS.keyBytes + 1), value: new Uint8Array(0) }
  const long = { key: new Uint8Array(0), value: new Uint8Array(LIMITS.valueBytes + 1) }
  for (const item of [wide, long]) {
    const encoded = rows.encode([{ ...item, version: timestamp(1n), expiryMs: 0 }])
    assert.throws(() => rows.decode(encoded), MalformedMessage)
  }
  const one = {
    key: new Uint8Array(0),
    value: new Uint8Array(0),
    version: timestamp(1n),
    expiryMs: 0,
  }
  const many = rows.encode(new Array(LIMITS.items + 1).fill(one))
  assert.throws(() => rows.decode(many), MalformedMessage)
  const badCount = copyBytes(bytesOf(rows.encode([one])))
  badCount[3] = 2
  assert.throws(() => rows.decode(badCount), MalformedMessage)
})
