/** The encoding of a region's Raft log entries. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  decodeRegionEntry,
  encodeRegionEntry,
} from '../../../../src/actors/flaredb/region/log-entry.ts'
import { copyBytes } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { MalformedMessage } from '../../../../src/base/schema.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import type { LockRow, RegionWrite, VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import { namespaceId, regionId, timestamp } from '../../../../src/core/flaredb/region/types.ts'

const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> =>
  fc.record(model, { noNullPrototype: true }) as fc.Arbitrary<T>
const bytes = fc.uint8Array({ maxLength: 40 })
const ts = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map(timestamp)
const count = fc.nat()

const version: fc.Arbitrary<VersionRow> = record({
  key: bytes,
  commitTs: ts,
  startTs: ts,
  kind: fc.constantFrom('put', 'delete', 'lock', 'rollback'),
  overlapped: fc.boolean(),
  isPrimary: fc.boolean(),
  expiryMs: fc.oneof(fc.constant(0), fc.nat()),
  value: bytes,
})

const lock: fc.Arbitrary<LockRow> = record({
  key: bytes,
  primary: bytes,
  primaryNamespace: fc.nat().map(namespaceId),
  startTs: ts,
  ttlMs: count,
  minCommitTs: ts,
  action: fc.constantFrom('put', 'delete', 'lock'),
  value: bytes,
})

const write: fc.Arbitrary<RegionWrite> = fc.oneof(
  version.map((row): RegionWrite => ({ row: 'version', version: row })),
  version.map(
    (row): RegionWrite => ({ row: 'version', version: { ...row, startTs: row.commitTs } }),
  ),
  record({ row: fc.constant('drop' as const), key: bytes, commitTs: ts }),
  lock.map((row): RegionWrite => ({ row: 'lock', lock: row })),
  record({ row: fc.constant('unlock' as const), key: bytes }),
  record({
    row: fc.constant('converted' as const),
    converted: record({ key: bytes, version: ts, expiryMs: count, value: bytes }),
  }),
)

const idempotencyKey = record({ session: ts, sequence: count, ackedBelow: count })
const epoch = record({ version: count, confVer: count })

const entry: fc.Arbitrary<RegionEntry> = fc.oneof(
  {
    weight: 5,
    arbitrary: record({
      type: fc.constant('data' as const),
      version: count,
      writes: fc.array(write, { maxLength: 8 }),
      freed: record({ rows: count, bytes: count }),
      sessionResults: fc.array(record({ idempotencyKey, version: ts }), { maxLength: 3 }),
      safePoint: fc.option(ts, { nil: undefined }),
    }),
  },
  record({
    type: fc.constant('split' as const),
    epoch,
    driverEpoch: count,
    keys: fc.array(bytes, { maxLength: 3 }),
    children: fc.array(
      record({ region: count.map(regionId), peers: fc.array(count.map(peerId)) }),
      { maxLength: 3 },
    ),
    sizes: fc.array(record({ rows: count, bytes: count }), { maxLength: 3 }),
  }),
  record({
    type: fc.constant('announce' as const),
    epoch,
    driverEpoch: count,
    peer: record({
      peer: count.map(peerId),
      store: fc.constant(nodeName('n1')),
      incarnation: fc.string({ maxLength: 20 }),
      role: fc.constantFrom('voter' as const, 'learner' as const),
    }),
  }),
  record({
    type: fc.constant('mode' as const),
    version: count,
    driverEpoch: count,
    step: fc.constantFrom('seal', 'unseal', 'convert', 'switch'),
    mode: fc.constantFrom('strong', 'eventual'),
    modeEpoch: count,
    ts,
    size: record({ rows: count, bytes: count }),
  }),
  record({ type: fc.constant('driver' as const), driverEpoch: count }),
  record({ type: fc.constant('digest' as const), version: count, ts }),
)

describe("A region's log entry", () => {
  it('round-trips', () => {
    fc.assert(
      fc.property(entry, (original) => {
        assert.deepEqual(decodeRegionEntry(encodeRegionEntry(original)), original)
      }),
    )
  })

  it('of one put is little larger than its key and value', () => {
    const [key, value] = [new Uint8Array(20), new Uint8Array(256)]
    const put = { key, commitTs: timestamp(9n), startTs: timestamp(9n), kind: 'put' as const }
    const row = { ...put, overlapped: false, isPrimary: false, expiryMs: 0, value }
    const data = encodeRegionEntry({
      type: 'data',
      version: 1,
      writes: [{ row: 'version', version: row }],
      freed: { rows: 0, bytes: 0 },
      sessionResults: [],
      safePoint: undefined,
    })
    assert.ok(data.length <= 20 + 256 + 40, `${data.length} bytes`)
  })

  it('is rejected if truncated, extended or of another format version', () => {
    fc.assert(
      fc.property(entry, fc.nat(), (original, length) => {
        const data = encodeRegionEntry(original)
        const short = copyBytes(data.subarray(0, length % data.length))
        assert.throws(() => decodeRegionEntry(short), MalformedMessage)
        assert.throws(() => decodeRegionEntry(Uint8Array.of(...data, 0)), MalformedMessage)
        assert.throws(() => decodeRegionEntry(Uint8Array.of(2, ...data.subarray(1))), /version/)
      }),
    )
  })

  it('decodes from arbitrary bytes to an entry or a MalformedMessage', () => {
    fc.assert(
      fc.property(
        entry,
        fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 }),
        (original, corruptions) => {
          const data = copyBytes(encodeRegionEntry(original))
          for (const [offset, byte] of corruptions) data[offset % data.length] = byte
          try {
            decodeRegionEntry(data)
          } catch (error) {
            assert.ok(error instanceof MalformedMessage, String(error))
          }
        },
      ),
      { numRuns: 2000 },
    )
  })
})
