/** Compares MVCC gets, scans, checksums and the GC scan with a reference model. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { Range } from '../../../../src/core/flaredb/region/descriptor.ts'
import { LockTable } from '../../../../src/core/flaredb/region/lock-table.ts'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { GcScan } from '../../../../src/core/flaredb/region/read/gc-scan.ts'
import {
  beginRead,
  type DataQuery,
  type ReadPoint,
} from '../../../../src/core/flaredb/region/read/readers.ts'
import type { VersionKind, VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import {
  type QueryResult,
  type ResultRow,
  type Timestamp,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { get, scan } from './commands.ts'
import { bytesOf, FakeDisk, textOf } from './region-fixture.ts'

const FULL_RANGE = { from: EMPTY, to: EMPTY }
const MS = 1n << 16n

/** Versions of every kind over few keys and timestamps. Some expire. */
const versions: fc.Arbitrary<readonly VersionRow[]> = fc
  .uniqueArray(
    fc.record({
      key: fc.constantFrom('a', 'b', 'b\0', 'c', 'd'),
      at: fc.integer({ min: 1, max: 12 }),
      kind: fc.constantFrom<VersionKind>('put', 'put', 'put', 'delete', 'lock', 'rollback'),
      ttlMs: fc.constantFrom(0, 0, 0, 2),
    }),
    { selector: ({ key, at }) => `${key}@${at}`, maxLength: 40 },
  )
  .map((rows) => rows.map(({ key, at, kind, ttlMs }) => rowOf(key, at, kind, ttlMs)))

function rowOf(key: string, ms: number, kind: VersionKind, ttlMs: number): VersionRow {
  const commit = timestamp(BigInt(ms) * MS)
  return {
    key: bytesOf(key),
    commitTs: commit,
    startTs: commit,
    kind,
    overlapped: false,
    isPrimary: false,
    expiryMs: kind === 'put' && ttlMs > 0 ? ms + ttlMs : 0,
    value: kind === 'put' ? bytesOf(`${key}@${ms}`) : EMPTY,
  }
}

function diskOf(rows: readonly VersionRow[]): FakeDisk {
  const disk = new FakeDisk()
  const writes = rows.map((version) => ({ row: 'version' as const, version }))
  const freed = { rows: 0, bytes: 0 }
  disk.write({ type: 'data', version: 1, writes, freed, sessionResults: [], safePoint: undefined })
  return disk
}

function readerOf(query: DataQuery, range: Range, readPoint: ReadPoint, locks = new LockTable()) {
  const started = beginRead(query, range, locks, readPoint)
  assert.ok(started.type === 'reader')
  return started.reader
}

/** Runs a query with pages of at most `pageRows` rows. */
function runQuery(
  disk: FakeDisk,
  query: DataQuery,
  at: Timestamp,
  pageRows: number,
  range = FULL_RANGE,
): QueryResult {
  const reader = readerOf(query, range, { readTs: at, nowMs: Number(at / MS) })
  for (let pages = 0; !reader.done; pages++) {
    assert.ok(pages < 1000, 'the scan terminates')
    for (const { readId, span } of reader.nextReads()) {
      const { rows, more } = disk.page({ ...span, rows: Math.min(span.rows, pageRows) })
      reader.onRead(readId, rows, more)
    }
  }
  return reader.result()
}

/**
 * The reference model: each key's newest put at or below the timestamp, unless deleted or expired.
 */
function expected(rows: readonly VersionRow[], at: Timestamp): string[] {
  const found: string[] = []
  for (const key of [...new Set(rows.map((row) => textOf(row.key)))].sort()) {
    const newest = rows
      .filter((row) => textOf(row.key) === key && row.commitTs <= at)
      .filter(({ kind }) => kind === 'put' || kind === 'delete')
      .sort((a, b) => Number(b.commitTs - a.commitTs))[0]
    const alive = newest && (newest.expiryMs === 0 || newest.expiryMs > Number(at / MS))
    if (newest?.kind === 'put' && alive) found.push(textOf(newest.value))
  }
  return found
}

const actual = (rows: readonly ResultRow[]): string[] => rows.map(({ value }) => textOf(value))
const readPoint = fc.integer({ min: 0, max: 13 }).map((ms) => timestamp(BigInt(ms) * MS))

describe('MVCC readers', () => {
  it('return the visible rows in either direction for any page size and limit', () => {
    const small = fc.integer({ min: 1, max: 6 })
    fc.assert(
      fc.property(
        versions,
        readPoint,
        small,
        small,
        fc.boolean(),
        (rows, at, page, limit, reverse) => {
          const disk = diskOf(rows)
          const all: ResultRow[] = []
          let resumeKey: Uint8Array | undefined
          for (let calls = 0; calls < 20; calls++) {
            const rest =
              resumeKey === undefined ? {} : reverse ? { to: resumeKey } : { from: resumeKey }
            const response = runQuery(disk, scan(at, { limit, reverse, ...rest }), at, page)
            assert.ok(response.op === 'scan')
            assert.ok(response.rows.count <= limit)
            all.push(...unpackRows(response.rows))
            resumeKey = response.next
            if (resumeKey === undefined) break
          }
          assert.equal(resumeKey, undefined)
          assert.deepEqual(actual(reverse ? all.reverse() : all), expected(rows, at))
        },
      ),
      { numRuns: 500 },
    )
  })

  it('return keys in request order', () => {
    fc.assert(
      fc.property(versions, readPoint, fc.integer({ min: 1, max: 3 }), (rows, at, page) => {
        const disk = diskOf(rows)
        const keys = ['d', 'a', 'nothing', 'b', 'b\0', 'c']
        const response = runQuery(disk, get(at, ...keys), at, page)
        assert.ok(response.op === 'get')
        const visible = expected(rows, at)
        const wanted = keys.flatMap((key) => visible.filter((item) => item.startsWith(`${key}@`)))
        assert.deepEqual(actual(response.rows), wanted)
      }),
    )
  })

  it('stop looking up keys at the page size', () => {
    const rows = Array.from({ length: 200 }, (_, i) => ({
      ...rowOf(`${i}`.padStart(3, '0'), 1, 'put', 0),
      value: new Uint8Array(100_000),
    }))
    const disk = diskOf(rows)
    const at = timestamp(5n * MS)
    let keys = rows.map(({ key }) => textOf(key))
    let found = 0
    for (let calls = 0; keys.length > 0; calls++) {
      assert.ok(calls < 19)
      const response = runQuery(disk, get(at, ...keys), at, 3)
      assert.ok(response.op === 'get' && response.rows.length === response.processedKeys)
      assert.ok(response.processedKeys <= 11, `${response.processedKeys} of 100 kB each`)
      found += response.processedKeys
      keys = keys.slice(response.processedKeys)
    }
    assert.equal(found, rows.length)
  })

  it('clamp unbounded ranges to the region and honor keysOnly', () => {
    const disk = diskOf(['a', 'b', 'c'].map((key) => rowOf(key, 1, 'put', 0)))
    const at = timestamp(5n * MS)
    const range = { from: bytesOf('b'), to: bytesOf('c') }
    const response = runQuery(disk, scan(at, { keysOnly: true }), at, 9, range)
    assert.ok(response.op === 'scan')
    const version = timestamp(MS)
    assert.deepEqual(unpackRows(response.rows), [
      { key: bytesOf('b'), value: EMPTY, version, expiryMs: 0 },
    ])
  })

  it('seek past newer and superseded versions', () => {
    const rows: VersionRow[] = []
    for (let ms = 1; ms <= 3000; ms++) rows.push(rowOf('a', ms, 'put', 0))
    rows.push(rowOf('b', 1, 'put', 0))
    const disk = diskOf(rows)
    const at = timestamp(2n * MS)
    const reader = readerOf(scan(at), FULL_RANGE, { readTs: at, nowMs: 2 })
    let read = 0
    while (!reader.done) {
      for (const request of reader.nextReads()) {
        const page = disk.page({ ...request.span, rows: 8 })
        read += page.rows.length
        reader.onRead(request.readId, page.rows, page.more)
      }
    }
    assert.ok(read < 30, `${read} versions read`)
  })

  it('compute a checksum that depends on exactly the visible rows', () => {
    const at = timestamp(20n * MS)
    const query = { op: 'checksum', ...FULL_RANGE, readTs: at, bypassTxns: [] } as const
    const sum = (rows: readonly VersionRow[]): QueryResult => runQuery(diskOf(rows), query, at, 3)
    fc.assert(
      fc.property(versions, (rows) => {
        const response = sum(rows)
        assert.ok(response.op === 'checksum' && response.next === undefined)
        const visible = expected(rows, at)
        assert.equal(response.rows, visible.length)
        assert.equal(response.hash === 0n, visible.length === 0)
        const newest = rows.filter((row) => visible.includes(textOf(row.value)))
        assert.deepEqual(sum(newest), response)
        const [first, ...rest] = newest
        if (first === undefined) return
        const other = { ...first, value: bytesOf(`${textOf(first.value)}!`) }
        for (const changed of [rest, [...rest, other], [...newest, rowOf('z', 1, 'put', 0)]]) {
          const differs = sum(changed)
          assert.ok(differs.op === 'checksum' && differs.hash !== response.hash)
        }
      }),
    )
  })
})

describe('GcScan', () => {
  it('preserves reads at or above the safe point and drops everything else', () => {
    const small = fc.integer({ min: 1, max: 6 })
    fc.assert(
      fc.property(versions, readPoint, small, small, (rows, safePoint, page, limit) => {
        let remaining = [...rows]
        let from: Uint8Array | undefined = EMPTY
        for (let calls = 0; from !== undefined; calls++) {
          assert.ok(calls < 100, 'the scan terminates')
          const collect: GcScan = new GcScan({ from, to: EMPTY }, safePoint, limit)
          const disk = diskOf(remaining)
          while (!collect.done) {
            const found = disk.page({ ...collect.span(), rows: page })
            collect.add(found.rows, found.more)
          }
          const dropped = new Set(collect.drops.map(nameOf))
          assert.equal(collect.freed.rows, dropped.size)
          remaining = remaining.filter((row) => !dropped.has(nameOf(row)))
          for (let at = safePoint; at <= 14n * MS; at = timestamp(at + MS)) {
            assert.deepEqual(
              expected(remaining, at),
              expected(rows, at),
              'reads are unchanged after each step',
            )
          }
          from = collect.next
        }
        for (const row of remaining) {
          if (row.commitTs > safePoint) continue
          const others = remaining.filter(
            (item) => textOf(item.key) === textOf(row.key) && item !== row,
          )
          assert.ok(
            others.every(({ commitTs }) => commitTs > safePoint),
            'at most one version per key remains at or below the safe point',
          )
          assert.equal(row.kind, 'put')
        }
      }),
      { numRuns: 500 },
    )
  })

  it("skips a busy key's versions above the safe point", () => {
    const disk = diskOf(Array.from({ length: 100 }, (_, i) => rowOf('a', i + 1, 'put', 0)))
    const collect = new GcScan(FULL_RANGE, timestamp(3n * MS), 10)
    let pages = 0
    for (; !collect.done; pages++) {
      const found = disk.page({ ...collect.span(), rows: 5 })
      collect.add(found.rows, found.more)
    }
    assert.deepEqual([pages, collect.drops.length], [2, 2])
    assert.ok(collect.dueTs <= 4n * MS)
  })
})

const nameOf = (row: VersionRow): string => `${textOf(row.key)}@${row.commitTs}`
