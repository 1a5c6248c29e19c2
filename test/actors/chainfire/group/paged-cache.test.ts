import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { PagedCache } from '../../../../src/actors/chainfire/group/paged-cache.ts'
import type { KeyValue } from '../../../../src/core/chainfire/kv/types.ts'

const PAGES = 20
const PAGE_BYTES = 4

const pagesOf = (pairs: Iterable<KeyValue>): number =>
  [...pairs].reduce(
    (sum, { key, value }) => sum + Math.ceil((key.length + value.length) / PAGE_BYTES),
    0,
  )

test('the paged cache has exactly the newest pairs that fit, and its copies never change', () => {
  const step = fc.record({
    key: fc.uint8Array({ minLength: 1, maxLength: 9 }),
    value: fc.uint8Array({ minLength: 9, maxLength: 30 }),
    deletedAge: fc.nat(8),
  })
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), (steps) => {
    const cache = new PagedCache(PAGES * PAGE_BYTES, PAGE_BYTES)
    const model = new Map<number, KeyValue>()
    const reads: [KeyValue | undefined, KeyValue | undefined][] = []
    for (const [id, { key, value, deletedAge }] of steps.entries()) {
      const kv = { key, value, createRevision: 1, modRevision: id, version: 2, lease: 3n }
      cache.put(id, kv)
      model.set(id, kv)
      for (const oldest of model.keys()) if (pagesOf(model.values()) > PAGES) model.delete(oldest)
      for (const each of [cache, model]) each.delete(id - deletedAge)
      if (id === 12) for (const each of [cache, model]) each.clear()
      for (let old = 0; old <= id; old++) reads.push([cache.get(old), model.get(old)])
    }
    for (const [actual, expected] of reads) assert.deepEqual(actual, expected)
  })
  fc.assert(property)
})
