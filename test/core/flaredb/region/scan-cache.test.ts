/** The scan cache against the disk, and the limits on its memory and on the work of filling it. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Randomness, type RandomStream } from '../../../../sim/engine/world/random.ts'
import { EMPTY, keyBytes } from '../../../../src/base/bytes.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { MvccScan, type ScanOptions } from '../../../../src/core/flaredb/region/read/mvcc-scan.ts'
import { ScanCache } from '../../../../src/core/flaredb/region/read/scan-cache.ts'
import { ScanCacheBudget } from '../../../../src/core/flaredb/region/read/scan-cache-budget.ts'
import { physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import { commit, del, mutation, prewrite, put, rollback, write } from './commands.ts'
import { RegionFixture, textOf } from './region-fixture.ts'

class CachedRegion extends RegionFixture {
  readonly budget: ScanCacheBudget
  readonly cache: ScanCache
  readonly pages = { cached: 0, stored: 0, filled: 0 }

  constructor(limitBytes: number) {
    super()
    this.budget = new ScanCacheBudget(limitBytes)
    this.cache = new ScanCache(this.budget)
  }

  override apply(entry: RegionEntry) {
    if (entry.type === 'data') this.cache.onApplied(entry.writes)
    return super.apply(entry)
  }

  /** `duringRead` runs after the disk has read a page, and before that page arrives. */
  scan(
    options: Partial<ScanOptions>,
    { usesCache = true, pageRows = 1000, duringRead = () => {} } = {},
  ) {
    const { readTs = this.oracle.next() } = options
    const all = { from: EMPTY, to: EMPTY, limit: 1000, reverse: false, keysOnly: false }
    const scan = new MvccScan({ ...all, readTs, nowMs: physicalMs(readTs), ...options })
    while (!scan.done) {
      const span = { ...scan.span(), rows: Math.min(pageRows, scan.span().rows) }
      const cached = usesCache ? this.cache.read(span, readTs) : undefined
      const fill = usesCache && !cached ? this.cache.beginFill(span) : undefined
      const page = cached ?? this.disk.page(span)
      if (cached === undefined) duringRead()
      fill?.(page)
      this.pages[cached ? 'cached' : 'stored'] += 1
      this.pages.filled += fill ? 1 : 0
      scan.add(page.rows, page.more)
    }
    const rows = scan
      .take()
      .map((row) => `${textOf(row.key)}=${textOf(row.value)} at ${row.version}`)
    return { rows, next: scan.next && textOf(scan.next) }
  }

  /** Scans ten rows of those that `load` has written, and returns whether that needed the disk. */
  misses(group: number): boolean {
    const before = this.pages.stored
    this.scan({ from: keyBytes(`${1000 + group}`), to: keyBytes(`${1001 + group}`) })
    return this.pages.stored > before
  }

  load(groups: number): this {
    this.result(write(Array.from({ length: 10 * groups }, (_, i) => put(`${10_000 + i}`, 'value'))))
    return this
  }
}

/** Some of these keys have no possible key between them. */
const KEYS = ['a', 'a\0', 'a\0\0', 'b', 'b\0', 'c', 'd', 'e', 'f', 'g', 'h', 'z']

function changeSomething(region: CachedRegion, random: RandomStream): void {
  const key = random.pick(KEYS)
  const startTs = region.oracle.next()
  const choice = random.below(6)
  if (choice < 2) region.result(write([{ ...put(key, `${startTs}`), ttlMs: choice * 2 }]))
  else if (choice === 2) region.result(write([del(key)]))
  else if (choice === 3) region.result(rollback(startTs, [key]))
  else {
    const action = random.pick(['put', 'delete', 'lock'] as const)
    region.result(prewrite(startTs, key, [{ ...mutation(key, ''), action }]))
    region.result(commit(startTs, region.oracle.next(), [key]))
  }
}

test('every scan has the same result with and without the cache', () => {
  let cachedPages = 0
  for (let seed = 0; seed < 60; seed++) {
    const random = new Randomness(seed).stream('run', '')
    const limitBytes = random.pick([6000, 100_000])
    const region = new CachedRegion(limitBytes)
    const snapshots = [region.oracle.next()]
    for (let step = 0; step < 80; step++) {
      changeSomething(region, random)
      snapshots.push(region.oracle.next())
      const safePoint = snapshots.length > 4 ? snapshots.shift() : undefined
      if (safePoint && step % 10 === 0)
        region.result({ op: 'collect', safePoint, from: EMPTY, limit: 100 })
      if (step % 16 === 0) region.cache.clear()
      const [from = '', to = ''] = [random.pick(['', ...KEYS]), random.pick(KEYS)].sort()
      const options = {
        from: keyBytes(from),
        to: from === to || to === 'z' ? EMPTY : keyBytes(to),
        limit: random.between(1, 12),
        reverse: random.below(2) === 0,
        readTs: random.below(2) === 0 ? region.oracle.next() : random.pick(snapshots),
      }
      const duringRead = () => void (random.below(4) === 0 && changeSomething(region, random))
      const result = region.scan(options, { pageRows: random.between(1, 12), duringRead })
      assert.deepEqual(
        result,
        region.scan(options, { usesCache: false }),
        `seed ${seed}, step ${step}`,
      )
      assert.ok(region.budget.bytes <= limitBytes)
    }
    region.cache.clear()
    assert.equal(region.budget.bytes, 0)
    cachedPages += region.pages.cached
  }
  assert.ok(cachedPages > 1000, `only ${cachedPages} pages came from the cache`)
})

test('scans of more than fits copy few pages, and do not displace a popular range', () => {
  const region = new CachedRegion(40_000).load(50)
  region.misses(0)
  for (let i = 0; i < 1000; i++) {
    region.misses(1 + (i % 49))
    assert.equal(region.misses(0), false)
  }
  assert.ok(
    region.pages.filled < region.pages.stored / 16,
    `${region.pages.filled} pages were copied`,
  )
})

test('a range that is written but no longer scanned leaves the cache', () => {
  const region = new CachedRegion(40_000).load(1)
  region.misses(0)
  for (let i = 0; i < 600; i++) {
    region.result(write([put('10000', 'changed')]))
    if (i < 300) assert.equal(region.misses(0), false)
  }
  assert.equal(region.budget.bytes, 0)
})

test('a repeated scan takes one page from the cache, in either direction', () => {
  for (const reverse of [false, true]) {
    const region = new CachedRegion(40_000).load(1)
    for (const _ of [1, 2]) assert.equal(region.scan({ reverse }).rows.length, 10)
    assert.deepEqual([region.pages.stored, region.pages.cached], [1, 1])
  }
})

test('garbage collection frees the cached deletes', () => {
  const region = new CachedRegion(40_000).load(1)
  region.misses(0)
  const { bytes } = region.budget
  region.result(write([del('10000 never existed')]))
  assert.ok(region.budget.bytes > bytes)
  region.result({ op: 'collect', safePoint: region.oracle.next(), from: EMPTY, limit: 100 })
  assert.equal(region.budget.bytes, bytes)
})

test('a page that was read before the cache was cleared is not cached', () => {
  const region = new CachedRegion(40_000).load(1)
  region.scan({}, { duringRead: () => region.cache.clear() })
  assert.equal(region.budget.bytes, 0)
})

test('one pass over cold data in pages copies few of them, although the cache has room', () => {
  const region = new CachedRegion(100_000_000).load(1000)
  for (let from: string | undefined = ''; from !== undefined; )
    from = region.scan({ from: keyBytes(from), limit: 50 }).next
  assert.ok(region.pages.filled < region.pages.stored / 6, JSON.stringify(region.pages))
})
