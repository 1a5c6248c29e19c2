/** Large commands and queries do bounded work at a time, and linear work in total. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { EMPTY, keyText } from '../../../../src/base/bytes.ts'
import { ChangeBuffer } from '../../../../src/core/flaredb/region/change-buffer.ts'
import { VersionLoader } from '../../../../src/core/flaredb/region/evaluate/context.ts'
import {
  VersionCache,
  VersionCacheBudget,
} from '../../../../src/core/flaredb/region/evaluate/version-cache.ts'
import {
  MAX_FEED_ROWS,
  MAX_PAGE_VERSIONS,
  MAX_VALUE_BYTES,
} from '../../../../src/core/flaredb/region/limits.ts'
import { MvccScan } from '../../../../src/core/flaredb/region/read/mvcc-scan.ts'
import { newVersion, type VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import { MAX_TS, NO_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import { timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { collectGarbage } from '../../../support/garbage.ts'
import { get, put, write } from './commands.ts'
import { bytesOf, RegionFixture, textOf } from './region-fixture.ts'

const nameOf = (i: number): string => String(i).padStart(6, '0')
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => nameOf(i))
const tombstone = (i: number): VersionRow =>
  newVersion({ key: bytesOf(nameOf(i)), commitTs: timestamp(1n), kind: 'delete' })

for (const reverse of [false, true]) {
  test(`a ${reverse ? 'reverse' : 'forward'} scan over tombstones ends its page after few reads`, () => {
    const range = { from: EMPTY, to: EMPTY }
    const scan = new MvccScan({
      ...range,
      readTs: MAX_TS,
      nowMs: 0,
      reverse,
      keysOnly: false,
      limit: 1,
    })
    const total = 2 * MAX_PAGE_VERSIONS
    let reads = 0
    for (let read = 0; !scan.done && read < total; reads++) {
      const span = scan.span()
      const next = () => tombstone(reverse ? total - ++read : read++)
      // A reverse scan looks up the last key of each page again.
      if (span.reverse !== reverse) scan.add([tombstone(total - read)], false)
      else scan.add(Array.from({ length: span.rows }, next), true)
    }
    assert.equal(textOf(scan.next ?? EMPTY), nameOf(MAX_PAGE_VERSIONS))
    assert.ok(reads < 100, `${reads} reads`)
  })
}

test('a get of large values replies with one page, even if small ones come first', () => {
  const fixture = new RegionFixture()
  const keys = names(12)
  for (const [i, key] of keys.entries()) {
    fixture.result(write([put(key, i < 4 ? 'small' : 'x'.repeat(MAX_VALUE_BYTES))]))
  }
  const result = fixture.read(get(undefined, ...keys))
  assert.ok(result.op === 'get')
  assert.deepEqual([result.processedKeys, result.rows.length], [5, 5])
})

test('a large conditional write reads each key once, and few at a time', () => {
  const fixture = new RegionFixture()
  const taskId = fixture.submit(write(names(500).map((key) => put(key, 'v', { expect: NO_TS }))))
  do assert.ok(fixture.reads.length <= 16, `${fixture.reads.length} reads in flight`)
  while (fixture.step(0))
  const outcome = fixture.outcomes.get(taskId)
  assert.ok(outcome?.type === 'result' && outcome.result.op === 'written')
  assert.equal(fixture.readCount, 500)
})

test("a command keeps only the value of the version at its transaction's start", () => {
  const key = bytesOf('k')
  const loader = new VersionLoader(
    new VersionCache(MAX_TS, new VersionCacheBudget(0)),
    timestamp(1n),
  )
  const rows = [2n, 1n].map((ts) =>
    newVersion({ key, commitTs: timestamp(ts), kind: 'put', value: key }),
  )
  loader.add(keyText(key), rows, false)
  const loaded = loader.versionsSince(key, keyText(key), timestamp(1n))
  assert.deepEqual(
    loaded?.map(({ value }) => textOf(value)),
    ['', 'k'],
  )
})

test('the change buffer adds a large batch without comparing every pair of rows', () => {
  const count = MAX_FEED_ROWS / 4
  const buffer = new ChangeBuffer(NO_TS, 1)
  const writes = names(count).map((_, i) => ({ row: 'version', version: tombstone(i) }) as const)
  // The buffer compares copies of the keys, and every comparison reads their length.
  let keyReads = 0
  Object.defineProperty(Uint8Array.prototype, 'length', {
    configurable: true,
    get(this: Uint8Array): number {
      keyReads++
      return this.byteLength
    },
  })
  try {
    buffer.add(writes)
  } finally {
    Reflect.deleteProperty(Uint8Array.prototype, 'length')
  }
  assert.ok(keyReads > count && keyReads < 100 * count, `${keyReads} reads`)
  buffer.checkInvariants()
})

test('the version caches of a thread share one budget, and evict the keys that are not used', () => {
  const budget = new VersionCacheBudget(10_000)
  const caches = Array.from({ length: 100 }, () => new VersionCache(NO_TS, budget))
  const key = bytesOf('k')
  const version = newVersion({ key, commitTs: timestamp(7n), kind: 'put' })
  for (const cache of caches) {
    cache.onApplied([{ row: 'version', version }])
    assert.ok(caches[0]?.get(keyText(key)))
  }
  assert.equal(caches[50]?.get(keyText(key)), undefined)
  for (const cache of caches) assert.equal(cache.bound(keyText(key)), 7n)
})

const VERSION_OF_K = newVersion({ key: bytesOf('k'), commitTs: timestamp(7n), kind: 'put' })

test('a get finds a version in the cache only once its key has been read', () => {
  const region = new RegionFixture()
  const isCached = () => region.evaluator.cachedVersion(bytesOf('k'), MAX_TS) !== undefined
  region.run(write([put('k', 'v')]))
  assert.equal(isCached(), false)
  region.evaluator.beginFill(bytesOf('k'))([VERSION_OF_K], false)
  region.run(write([put('k', 'w')]))
  assert.equal(isCached(), true)
})

test('the budget does not keep the version cache of a former leader', async () => {
  const leadAndResign = () => {
    const region = new RegionFixture()
    region.evaluator.beginFill(bytesOf('k'))([VERSION_OF_K], false)
    const entry = new WeakRef(region.evaluator.cachedVersion(bytesOf('k'), MAX_TS) ?? assert.fail())
    region.evaluator.close()
    return { entry, budget: region.cacheBudget }
  }
  const left = leadAndResign()
  await setImmediate()
  collectGarbage()
  assert.equal(left.entry.deref(), undefined)
})
