/** Merging rows is the same in any order and however often; stamps only go up; memory of stamps never lies. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { ahead, HybridClock } from '../../../../src/core/flaredb/eventual/clock.ts'
import { horizonOf, mayHandOver } from '../../../../src/core/flaredb/eventual/horizon.ts'
import { BOUND_AHEAD_MS, RECENT_KEPT } from '../../../../src/core/flaredb/eventual/limits.ts'
import { RecentStamps } from '../../../../src/core/flaredb/eventual/recent.ts'
import { isBuried, isShown, laterRow } from '../../../../src/core/flaredb/eventual/rows.ts'
import {
  compareStamps,
  stampOf,
  versionOf,
  writerOf,
} from '../../../../src/core/flaredb/eventual/stamp.ts'
import type { EventualRow, Stamp } from '../../../../src/core/flaredb/eventual/types.ts'
import { bytes } from '../../../support/requests.ts'

/** Few different ones, so that they meet. */
const stamps: fc.Arbitrary<Stamp> = fc.record({
  ms: fc.integer({ min: 1, max: 3 }),
  counter: fc.integer({ min: 0, max: 2 }),
  writer: fc.integer({ min: 1, max: 2 }),
})
const rows: fc.Arbitrary<EventualRow> = fc.record({
  key: fc.constant(bytes('k')),
  stamp: stamps,
  kind: fc.constantFrom('put', 'tombstone'),
  expiryMs: fc.constantFrom(0, 5),
  value: fc.constantFrom(bytes(''), bytes('a'), bytes('b')),
})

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

  it('comes to the same whatever the order and however often each arrives', () => {
    check(
      fc.property(fc.array(rows, { minLength: 1 }), fc.infiniteStream(fc.nat()), (all, draws) => {
        const merged = all.reduce(laterRow)
        const shuffled = [...all, ...all].sort(() => (draws.next().value % 3) - 1)
        assert.deepEqual(shuffled.reduce(laterRow), merged)
      }),
    )
  })

  it('shows puts until they expire, and buries what all have', () => {
    const row = { stamp: { ms: 10, counter: 0, writer: 1 }, expiryMs: 20 }
    assert.ok(isShown({ ...row, kind: 'put' }, 19))
    assert.ok(!isShown({ ...row, kind: 'put' }, 20))
    assert.ok(!isShown({ ...row, kind: 'tombstone' }, 5))
    assert.ok(!isBuried({ ...row, kind: 'put' }, 20), 'not before its time')
    assert.ok(isBuried({ ...row, kind: 'put' }, 21))
    assert.ok(isBuried({ ...row, kind: 'tombstone' }, 11))
    assert.ok(!isBuried({ ...row, kind: 'put', expiryMs: 0 }, 1000), 'what lives stays')
  })
})

describe('a hybrid clock', () => {
  const events = fc.array(
    fc.oneof(
      fc.record({ type: fc.constant('next'), wallMs: fc.integer({ min: 0, max: 2000 }) }),
      fc.record({ type: fc.constant('show'), ms: fc.integer({ min: 0, max: 2000 }) }),
      fc.record({ type: fc.constant('die'), wallMs: fc.integer({ min: 0, max: 2000 }) }),
    ),
  )

  it('gives stamps above all that it gave or was shown, in every life, however dates jump', () => {
    check(
      fc.property(events, (all) => {
        let boundMs = 0
        let clock = new HybridClock(7, boundMs)
        let highest: Stamp = { ms: -1, counter: 0, writer: 7 }
        for (const event of all) {
          if (event.type === 'die') {
            clock = new HybridClock(7, boundMs)
            continue
          }
          if (event.type === 'show') clock.show({ ms: (event as { ms: number }).ms, counter: 3 })
          else {
            const stamp = clock.next((event as { wallMs: number }).wallMs)
            assert.ok(compareStamps(stamp, highest) > 0)
            highest = stamp
          }
          boundMs = clock.raise() ?? boundMs
          assert.ok(clock.ms < boundMs && boundMs <= clock.ms + BOUND_AHEAD_MS)
        }
      }),
    )
  })

  it('goes on to the next millisecond when a counter is used up', () => {
    const clock = new HybridClock(1, 0)
    let last = clock.next(5)
    for (let i = 0; i < 70_000; i++) {
      const next = clock.next(5)
      assert.ok(compareStamps(next, last) > 0)
      last = next
    }
    assert.equal(last.ms, 6)
  })

  it('believes clocks that are half a second ahead, and no more', () => {
    assert.ok(!ahead(1500, 1000))
    assert.ok(ahead(1501, 1000))
  })

  it('names writers apart, within 48 bits, and versions as clients see them', () => {
    const names = Array.from({ length: 2000 }, (_, i) => writerOf(`n${i}-${i.toString(16)}`))
    assert.equal(new Set(names).size, names.length)
    for (const name of names) assert.ok(Number.isSafeInteger(name) && name >= 0 && name < 2 ** 48)
    const stamp = { ms: 1_700_000_000_000, counter: 9, writer: 3 }
    assert.deepEqual(stampOf(versionOf(stamp)), { ...stamp, writer: 0 })
  })
})

describe('stamps of late', () => {
  it('keep what they were told, or a floor above it', () => {
    const recent = new RecentStamps({ ms: 1, counter: 0, writer: 0 })
    for (let i = 0; i < 5 * RECENT_KEPT; i++) {
      recent.put(`k${i}`, { ms: 10 + i, counter: 0, writer: 1 })
    }
    for (let i = 0; i < 5 * RECENT_KEPT; i++) {
      const stamp = { ms: 10 + i, counter: 0, writer: 1 }
      const known = recent.get(`k${i}`)
      if (known !== undefined) assert.deepEqual(known, stamp)
      else assert.ok(compareStamps(recent.floor, stamp) >= 0, `k${i}`)
    }
    assert.ok(recent.get(`k${5 * RECENT_KEPT - 1}`) !== undefined)
  })

  it('forget nothing while somebody reads', () => {
    const recent = new RecentStamps({ ms: 0, counter: 0, writer: 0 })
    recent.hold()
    for (let i = 0; i < 3 * RECENT_KEPT; i++) recent.put(`k${i}`, { ms: i, counter: 0, writer: 1 })
    assert.equal(recent.floor.ms, 0)
    assert.ok(recent.get('k0') !== undefined)
    recent.release()
  })
})

describe('the horizon', () => {
  it('waits for every replica, and for the time of retention', () => {
    assert.equal(horizonOf(10_000, 1000, [9500, 9800]), 9000)
    assert.equal(horizonOf(10_000, 1000, [4000, 9800]), 4000)
    assert.equal(horizonOf(10_000, 1000, [0, 9800]), 0, 'one was not heard of')
    assert.equal(horizonOf(500, 1000, []), 0)
    assert.ok(mayHandOver(10_000, 4000, 9100))
    assert.ok(!mayHandOver(10_000, 4000, 9000))
  })
})
