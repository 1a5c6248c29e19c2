/** Two replicas with any rows whatever come to the same by one comparison, a page at a time; and what the outbox promises. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import fc from 'fast-check'
import { type Bytes, compareBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { answerRanges } from '../../../../src/core/flaredb/eventual/answer.ts'
import {
  Comparison,
  type ReadRow,
  type Wish,
} from '../../../../src/core/flaredb/eventual/comparison.ts'
import { BLOCK_BYTES_MAX, OUTBOX_BYTES_MAX } from '../../../../src/core/flaredb/eventual/limits.ts'
import { Outbox } from '../../../../src/core/flaredb/eventual/outbox.ts'
import { containsKey, type Range } from '../../../../src/core/flaredb/region/descriptor.ts'
import { bytes, text } from '../../../support/requests.ts'

interface Held {
  readonly key: string
  readonly ms: number
}

/** One side: rows by key, read in pages. */
class Side {
  readonly rows = new Map<string, Held>()

  constructor(rows: readonly Held[]) {
    for (const row of rows) this.take(row)
  }

  take(row: Held): void {
    if ((this.rows.get(row.key)?.ms ?? -1) < row.ms) this.rows.set(row.key, row)
  }

  page(range: Range, limit: number) {
    const all = [...this.rows.values()]
      .filter(({ key }) => containsKey(range, bytes(key)))
      .sort((a, b) => compareBytes(bytes(a.key), bytes(b.key)))
      .map(
        (row): ReadRow<Held> => ({
          key: bytes(row.key),
          stamp: { ms: row.ms, counter: 0, writer: 1 },
          checksum: crc32(`${row.key} ${row.ms}`),
          row,
          bytes: 100,
        }),
      )
    const rows = all.slice(0, limit)
    return { rows, last: rows.at(-1)?.key, more: all.length > limit }
  }

  get listing() {
    return [...this.rows.values()].map(({ key, ms }) => `${key}@${ms}`).sort()
  }
}

/** Gives how many questions it took. */
function compare(asker: Side, other: Side, range: Range, pages: [number, number], giving = false) {
  const comparison = new Comparison<Held>(range, giving)
  let wish: Wish<Held> = { wish: 'page', from: range.from }
  for (let steps = 0; steps < 100_000; steps++) {
    switch (wish.wish) {
      case 'page': {
        const { rows, last, more } = asker.page({ from: wish.from, to: range.to }, pages[0])
        wish = comparison.page(rows, last, more)
        break
      }
      case 'compare': {
        const to = wish.ranges.at(-1)?.to ?? EMPTY
        const { rows, last, more } = other.page(
          { from: wish.ranges[0]?.from ?? EMPTY, to },
          pages[1],
        )
        wish = comparison.compared(answerRanges(wish.ranges, rows, last, more))
        break
      }
      case 'give':
        for (const row of wish.rows) other.take(row)
        wish = comparison.next()
        break
      case 'fetch': {
        const looked: readonly Bytes[] = wish.keys.slice(0, Math.max(1, wish.keys.length >> 1))
        for (const key of looked) asker.take(other.rows.get(text(key)) as Held)
        wish = comparison.fetched(looked.length)
        break
      }
      default:
        return { steps, moved: comparison.moved }
    }
  }
  throw new Error('it does not end')
}

const ALL: Range = { from: EMPTY, to: EMPTY }
const someRows = fc.array(
  fc.record({
    key: fc.integer({ min: 0, max: 400 }).map((at) => `k${String(at).padStart(3, '0')}`),
    ms: fc.integer({ min: 1, max: 9 }),
  }),
  { maxLength: 300 },
)
const pages = fc.tuple(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 1, max: 200 }))

describe('a comparison', () => {
  it('leaves both sides with the later of all rows, whatever they had and however they page', () => {
    fc.assert(
      fc.property(someRows, someRows, someRows, pages, (both, mine, theirs, limits) => {
        const asker = new Side([...both, ...mine])
        const other = new Side([...both, ...theirs])
        const merged = new Side([...both, ...mine, ...theirs])
        compare(asker, other, ALL, limits)
        assert.deepEqual(asker.listing, merged.listing)
        assert.deepEqual(other.listing, merged.listing)
      }),
    )
  })

  it('touches nothing outside its range, and gives only when it only gives', () => {
    fc.assert(
      fc.property(someRows, someRows, pages, (mine, theirs, limits) => {
        const range = { from: bytes('k1'), to: bytes('k3') }
        const asker = new Side(mine)
        const other = new Side(theirs)
        const before = asker.listing
        compare(asker, other, range, limits, true)
        assert.deepEqual(asker.listing, before)
        const inside = (row: Held) => containsKey(range, bytes(row.key))
        const expected = new Side([...theirs, ...mine.filter(inside)])
        assert.deepEqual(other.listing, expected.listing)
      }),
    )
  })

  it('moves nothing where both have the same, and asks once for each page', () => {
    const rows = Array.from({ length: 1000 }, (_, i) => ({ key: `k${1000 + i}`, ms: 1 }))
    const done = compare(new Side(rows), new Side(rows), ALL, [250, 500])
    assert.equal(done.moved, 0)
    assert.ok(done.steps <= 12, `${done.steps} steps`)
  })
})

describe('an outbox', () => {
  it('gives each replica every row once, in order, while it confirms', () => {
    const outbox = new Outbox<number>()
    for (const peer of [1, 2]) outbox.join(peer)
    const got: Record<number, number[]> = { 1: [], 2: [] }
    for (let i = 0; i < 500; i++) {
      assert.deepEqual(outbox.add(i, 10, i), [])
      const peer = (i % 3) + 1
      const parcel = outbox.take(peer)
      if (parcel === undefined) continue
      got[peer]?.push(...parcel.rows)
      assert.equal(outbox.take(peer), undefined, 'one at a time')
      outbox.confirmed(peer)
    }
    for (const peer of [1, 2]) {
      for (let parcel = outbox.take(peer); parcel; parcel = outbox.take(peer)) {
        got[peer]?.push(...parcel.rows)
        outbox.confirmed(peer)
      }
      assert.deepEqual(
        got[peer],
        Array.from({ length: 500 }, (_, i) => i),
      )
      assert.equal(outbox.oldestMs(peer), undefined)
    }
  })

  it('lets go of whoever does not confirm, and says so, but of nobody else', () => {
    const outbox = new Outbox<number>()
    for (const peer of [1, 2]) outbox.join(peer)
    let behind: readonly number[] = []
    for (let i = 0; behind.length === 0; i++) {
      behind = outbox.add(i, 1000, i)
      assert.ok(i <= OUTBOX_BYTES_MAX / 1000)
      const parcel = outbox.take(1)
      assert.ok((parcel?.rows.length ?? 0) * 1000 <= BLOCK_BYTES_MAX)
      outbox.confirmed(1)
    }
    assert.deepEqual(behind, [2])
    outbox.add(-1, 10, 7)
    assert.deepEqual(outbox.take(2)?.rows, [-1], 'what comes later is for it again')
    assert.equal(outbox.oldestMs(2), 7)
  })

  it('keeps nothing for nobody', () => {
    const outbox = new Outbox<number>()
    outbox.join(1)
    outbox.add(1, 1, 1)
    outbox.leave(1)
    assert.deepEqual(outbox.add(2, OUTBOX_BYTES_MAX * 2, 1), [])
    outbox.join(1)
    assert.equal(outbox.take(1), undefined)
  })
})
