/** The disk format of eventual rows: round trips, ordering and corruption. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { regionGroup } from '../../../../src/actors/flaredb/peer-bootstrap.ts'
import { storedRows } from '../../../../src/actors/flaredb/region/eventual/protocol.ts'
import {
  checksumOf,
  EventualKeys,
  eventualKeyOf,
  eventualRow,
  putEventualState,
  readEventualRow,
  readEventualState,
  recordTimestamp,
} from '../../../../src/actors/flaredb/rows/eventual.ts'
import { compareBytes, copyBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { bootstrapState, type EventualRow } from '../../../../src/core/flaredb/eventual/types.ts'
import { namespaceId, regionId } from '../../../../src/core/flaredb/region/types.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { CorruptRecord } from '../../../../src/storage/record.ts'

const keys = new EventualKeys(namespaceId(7))
const someBytes = fc.uint8Array({ maxLength: 40 })
const rows: fc.Arbitrary<EventualRow> = fc
  .record({
    key: someBytes,
    timestamp: fc.record({
      ms: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
      counter: fc.integer({ min: 0, max: 65_535 }),
      writer: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    }),
    kind: fc.constantFrom('put' as const, 'tombstone' as const),
    expiryMs: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 2 ** 50 })),
    value: someBytes,
  })
  .map((row) => {
    const plain = { ...row, timestamp: { ...row.timestamp } }
    return row.kind === 'put' ? plain : { ...plain, value: EMPTY, expiryMs: 0 }
  })

test('a row round-trips, alone and through a block', () => {
  fc.assert(
    fc.property(fc.array(rows), (all) => {
      const packed = all.map((row) => eventualRow(keys, row))
      for (const [index, row] of all.entries()) {
        const [key, record] = packed[index] as (typeof packed)[number]
        assert.deepEqual(readEventualRow([key, record]), row)
        assert.deepEqual(recordTimestamp(record), row.timestamp)
        assert.deepEqual(eventualKeyOf(key), row.key)
      }
      const unpacked = storedRows.decode(storedRows.encode(packed))
      assert.deepEqual(
        unpacked.map(([key, record]) => [[...key], checksumOf(record)]),
        packed.map(([key, record]) => [[...key], checksumOf(record)]),
      )
    }),
  )
})

test("rows sort by key and fall exactly within their region's range", () => {
  fc.assert(
    fc.property(someBytes, someBytes, someBytes, (a, b, key) => {
      const [from = EMPTY, to = EMPTY] = [a, b].sort(compareBytes)
      assert.equal(Math.sign(compareBytes(keys.row(a), keys.row(b))), Math.sign(compareBytes(a, b)))
      const inside = compareBytes(key, from) >= 0 && (to.length === 0 || compareBytes(key, to) < 0)
      assert.equal(keys.contains(keys.range({ from, to }), keys.row(key)), inside)
      const other = new EventualKeys(namespaceId(8))
      assert.ok(!keys.contains(keys.range({ from: EMPTY, to: EMPTY }), other.row(key)))
    }),
  )
})

test('corruption anywhere in a row is detected', () => {
  const row: EventualRow = {
    key: Uint8Array.of(1),
    timestamp: { ms: 5, counter: 1, writer: 2 },
    kind: 'put',
    expiryMs: 9,
    value: Uint8Array.of(3, 4),
  }
  const [key, record] = eventualRow(keys, row)
  for (let index = 0; index < record.length; index++) {
    const broken = copyBytes(record)
    broken[index] = (broken[index] as number) ^ 0x10
    assert.throws(() => readEventualRow([key, broken]), CorruptRecord)
  }
})

test("a replica's local state round-trips", () => {
  const group = new GroupKeys(regionGroup(regionId(3)))
  const state = {
    ...bootstrapState(1.5),
    boundMs: 77,
    oldestDeletionMs: 5,
    size: { rows: 1, bytes: 2 },
  }
  const op = putEventualState(group, state)
  assert.ok(op.type === 'put')
  assert.deepEqual(readEventualState(group, op.value), state)
})
