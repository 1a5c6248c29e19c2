/** A search over regions that return a few entries at a time, against a sorted list. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { encodeValue, type IndexEntry } from '../../../src/core/durable/indexes.ts'
import { Search } from '../../../src/core/durable/search.ts'

type Parts = readonly (string | number)[]

const text = fc.constantFrom('', '\0', 'a', 'a\0', 'a\0b', 'ab', 'b', 'é')
const part = fc.oneof(text, fc.constantFrom(-1, 0, 0.5, 2))
const parts = (minLength: number) => fc.array(part, { minLength, maxLength: 2 })
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 2 })

function compare([a, ...as]: Parts, [b, ...bs]: Parts): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined)
  if (typeof a !== typeof b) return typeof a === 'number' ? -1 : 1
  return a === b ? compare(as, bs) : a < b ? -1 : 1
}

const stored = fc.uniqueArray(fc.record({ key: fc.constantFrom(...'klmnop'), value: parts(1) }), {
  selector: (entry) => JSON.stringify(entry),
  maxLength: 40,
  size: 'max',
})
const selections = fc.record({
  equals: fc.array(part, { maxLength: 1 }),
  prefix: maybe(text),
  from: maybe(parts(1)),
  to: maybe(parts(1)),
  reverse: fc.boolean(),
})
const sizes = fc.integer({ min: 1, max: 4 })

test('the pages have the selected entries that are shown, in order', () => {
  const property = fc.property(stored, selections, sizes, sizes, (all, selection, limit, read) => {
    const { equals, prefix, from, to, reverse } = selection
    const isShown = (key: string) => key !== 'm'
    const expected = all
      .filter(({ key, value }) => {
        const rest = value.slice(equals.length)
        const [next] = rest
        return (
          isShown(key) &&
          compare(value.slice(0, equals.length), equals) === 0 &&
          (prefix === undefined || (typeof next === 'string' && next.startsWith(prefix))) &&
          (from === undefined || compare(rest, from) >= 0) &&
          (to === undefined || compare(rest, to) < 0)
        )
      })
      .sort((a, b) => (compare(a.value, b.value) || compare([a.key], [b.key])) * (reverse ? -1 : 1))
      .map(({ key, value }) => ({ key, value: value.length === 1 ? value[0] : value }))

    const readRegion = ({ range, reverse }: Search, keys: string) => {
      const rows = all
        .filter(({ key }) => keys.includes(key))
        .map(({ key, value }) => `${encodeValue(value)}\0${key}`)
        .filter((position) => position >= range.from && position < range.to)
        .sort()
      const positions = (reverse ? rows.reverse() : rows).slice(0, read)
      const end = reverse ? positions.at(-1) : `${positions.at(-1)}\0`
      return { positions, readTo: positions.length === read ? end : undefined }
    }
    const pageOf = (after: IndexEntry | undefined, countOnly: boolean) => {
      const options = JSON.stringify({ ...selection, after })
      const search = Search.of({ kind: 'k', index: 'i', options, limit, countOnly }, { i: 'id' })
      assert.ok(search.ok)
      while (true) {
        const regions = ['k', 'lmn', 'op'].map((keys) => readRegion(search.value, keys))
        const page = search.value.add(regions, isShown)
        if (page !== undefined) return page.ok ? page.value : undefined
      }
    }
    const isMistyped = (leading: Parts, bound: unknown) => {
      const types = all
        .filter(
          ({ key, value }) => isShown(key) && !compare(value.slice(0, leading.length), leading),
        )
        .map(({ value }) => typeof value[leading.length])
      return bound !== undefined && types.length > 0 && !types.includes(typeof bound)
    }
    const mayFail =
      isMistyped([], equals[0]) || [prefix, from?.[0], to?.[0]].some((b) => isMistyped(equals, b))
    const found: IndexEntry[] = []
    for (let more = true; more; ) {
      const page = pageOf(found.at(-1), false)
      if (page === undefined) return assert.ok(mayFail)
      found.push(...JSON.parse(page.entries))
      more = page.more
      assert.equal(more, found.length < expected.length)
    }
    assert.deepEqual(found, expected)
    assert.equal(pageOf(undefined, true)?.count ?? (mayFail && expected.length), expected.length)
  })
  fc.assert(property, { numRuns: 500 })
})
