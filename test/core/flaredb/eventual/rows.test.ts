/**
 * Last-writer-wins merging, the hybrid logical clock, the timestamp cache and the purge horizon.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  compareTimestamps,
  HybridClock,
  isTooFarAhead,
  RecentTimestamps,
  timestampOfVersion,
  versionOf,
  writerOf,
} from '../../../../src/core/flaredb/eventual/hybrid-clock.ts'
import {
  BOUND_AHEAD_MS,
  RECENT_GENERATION_SIZE,
} from '../../../../src/core/flaredb/eventual/limits.ts'
import {
  canHandOff,
  isLive,
  isPurgeable,
  laterRow,
  purgeHorizon,
} from '../../../../src/core/flaredb/eventual/rows.ts'
import type { EventualRow, HybridTimestamp } from '../../../../src/core/flaredb/eventual/types.ts'
import { bytes } from '../../../support/requests.ts'

/** A small domain, so that timestamps collide. */
/** Two equal rows must not differ in their prototypes, because the tests compare rows strictly. */
const PLAIN = { noNullPrototype: true }
const timestamps: fc.Arbitrary<HybridTimestamp> = fc.record(
  {
    ms: fc.integer({ min: 1, max: 3 }),
    counter: fc.integer({ min: 0, max: 2 }),
    writer: fc.integer({ min: 1, max: 2 }),
  },
  PLAIN,
)
const rows: fc.Arbitrary<EventualRow> = fc.record(
  {
    key: fc.constant(bytes('k')),
    timestamp: timestamps,
    kind: fc.constantFrom('put', 'tombstone'),
    expiryMs: fc.constantFrom(0, 5),
    value: fc.constantFrom(bytes(''), bytes('a'), bytes('b')),
  },
  PLAIN,
)

const check = <T extends unknown[]>(property: fc.IProperty<T>): void => fc.assert(property)

describe('merging rows of a key', () => {
  it('is commutative, associative and idempotent, and keeps one of them', () => {
    const same = (a: EventualRow, b: EventualRow) => assert.deepEqual({ ...a }, { ...b })
    check(
      fc.property(rows, rows, rows, (a, b, c) => {
        same(laterRow(a, b), laterRow(b, a))
        same(laterRow(laterRow(a, b), c), laterRow(a, laterRow(b, c)))
        same(laterRow(a, a), a)
        assert.ok([a, b].includes(laterRow(a, b)))
      }),
    )
  })

  it('converges regardless of order and duplicates', () => {
    check(
      fc.property(fc.array(rows, { minLength: 1 }), fc.infiniteStream(fc.nat()), (all, random) => {
        const merged = all.reduce(laterRow)
        const shuffled = [...all, ...all].sort(() => (random.next().value % 3) - 1)
        assert.deepEqual(shuffled.reduce(laterRow), merged)
      }),
    )
  })

  it('treats puts as live until they expire, and purges dead rows behind the horizon', () => {
    const row = { timestamp: { ms: 10, counter: 0, writer: 1 }, expiryMs: 20 }
    assert.ok(isLive({ ...row, kind: 'put' }, 19))
    assert.ok(!isLive({ ...row, kind: 'put' }, 20))
    assert.ok(!isLive({ ...row, kind: 'tombstone' }, 5))
    assert.ok(
      !isPurgeable({ ...row, kind: 'put' }, 20),
      'an expired row is kept until the horizon has passed it',
    )
    assert.ok(isPurgeable({ ...row, kind: 'put' }, 21))
    assert.ok(isPurgeable({ ...row, kind: 'tombstone' }, 11))
    assert.ok(
      !isPurgeable({ ...row, kind: 'put', expiryMs: 0 }, 1000),
      'a live row is never purged',
    )
  })
})

describe('a hybrid logical clock', () => {
  const events = fc.array(
    fc.oneof(
      fc.record({ type: fc.constant('next'), wallMs: fc.integer({ min: 0, max: 2000 }) }),
      fc.record({ type: fc.constant('observe'), ms: fc.integer({ min: 0, max: 2000 }) }),
      fc.record({ type: fc.constant('restart'), wallMs: fc.integer({ min: 0, max: 2000 }) }),
    ),
  )

  it('issues increasing timestamps across restarts and clock jumps', () => {
    check(
      fc.property(events, (all) => {
        let boundMs = 0
        let clock = new HybridClock(7, boundMs)
        let highest: HybridTimestamp = { ms: -1, counter: 0, writer: 7 }
        for (const event of all) {
          if (event.type === 'restart') {
            clock = new HybridClock(7, boundMs)
            continue
          }
          if (event.type === 'observe')
            clock.observe({ ms: (event as { ms: number }).ms, counter: 3 })
          else {
            const timestamp = clock.next((event as { wallMs: number }).wallMs)
            assert.ok(compareTimestamps(timestamp, highest) > 0)
            highest = timestamp
          }
          boundMs = clock.raiseBound() ?? boundMs
          assert.ok(clock.ms < boundMs && boundMs <= clock.ms + BOUND_AHEAD_MS)
        }
      }),
    )
  })

  it('advances to the next millisecond when the counter overflows', () => {
    const clock = new HybridClock(1, 0)
    let last = clock.next(5)
    for (let i = 0; i < 70_000; i++) {
      const next = clock.next(5)
      assert.ok(compareTimestamps(next, last) > 0)
      last = next
    }
    assert.equal(last.ms, 6)
  })

  it('accepts times up to half a second ahead', () => {
    assert.ok(!isTooFarAhead(1500, 1000))
    assert.ok(isTooFarAhead(1501, 1000))
  })

  it('has distinct 48-bit writer IDs, and converts timestamps to versions and back', () => {
    const names = Array.from({ length: 2000 }, (_, i) => writerOf(`n${i}-${i.toString(16)}`))
    assert.equal(new Set(names).size, names.length)
    for (const name of names) assert.ok(Number.isSafeInteger(name) && name >= 0 && name < 2 ** 48)
    const timestamp = { ms: 1_700_000_000_000, counter: 9, writer: 3 }
    assert.deepEqual(timestampOfVersion(versionOf(timestamp)), { ...timestamp, writer: 0 })
  })
})

describe('recent timestamps', () => {
  it('are either cached or bounded by the floor', () => {
    const recent = new RecentTimestamps({ ms: 1, counter: 0, writer: 0 })
    for (let i = 0; i < 5 * RECENT_GENERATION_SIZE; i++) {
      recent.set(`k${i}`, { ms: 10 + i, counter: 0, writer: 1 })
    }
    for (let i = 0; i < 5 * RECENT_GENERATION_SIZE; i++) {
      const timestamp = { ms: 10 + i, counter: 0, writer: 1 }
      const known = recent.get(`k${i}`)
      if (known !== undefined) assert.deepEqual(known, timestamp)
      else assert.ok(compareTimestamps(recent.floor, timestamp) >= 0, `k${i}`)
    }
    assert.ok(recent.get(`k${5 * RECENT_GENERATION_SIZE - 1}`) !== undefined)
  })

  it('are not evicted while the cache is pinned', () => {
    const recent = new RecentTimestamps({ ms: 0, counter: 0, writer: 0 })
    recent.pin()
    for (let i = 0; i < 3 * RECENT_GENERATION_SIZE; i++)
      recent.set(`k${i}`, { ms: i, counter: 0, writer: 1 })
    assert.equal(recent.floor.ms, 0)
    assert.ok(recent.get('k0') !== undefined)
    recent.release()
  })
})

describe('the purge horizon', () => {
  it('waits for every replica and for the retention period', () => {
    assert.equal(purgeHorizon(10_000, 1000, [9500, 9800]), 9000)
    assert.equal(purgeHorizon(10_000, 1000, [4000, 9800]), 4000)
    assert.equal(purgeHorizon(10_000, 1000, [0, 9800]), 0, 'one replica was never repaired')
    assert.equal(purgeHorizon(500, 1000, []), 0)
  })

  it('limits a handoff to the rows that no purged tombstone can have superseded', () => {
    const handsOff = (kind: 'put' | 'tombstone', ms: number, repairedAtMs: number): boolean => {
      const timestamp = { ms, counter: 0, writer: 1 }
      return canHandOff({ kind, timestamp, expiryMs: 0 }, 10_000, 4000, repairedAtMs)
    }
    assert.ok(handsOff('put', 1, 9001), 'the replica was repaired recently')
    assert.ok(handsOff('put', 7001, 0), 'the row is recent')
    assert.ok(handsOff('tombstone', 1, 0))
    assert.ok(!handsOff('put', 7000, 9000))
  })
})
