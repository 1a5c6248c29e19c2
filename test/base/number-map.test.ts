import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHeapSpaceStatistics } from 'node:v8'
import fc from 'fast-check'
import { NumberMap } from '../../src/base/number-map.ts'
import { collectGarbage } from '../support/garbage.ts'

test('NUMBERS-I1 holds, and it knows what a Map knows, through any entries that come and go', () => {
  const key = fc.oneof(fc.nat(40), fc.nat(300), fc.integer({ min: 2 ** 31, max: 2 ** 31 + 20 }))
  const step = fc.tuple(fc.constantFrom('set', 'set', 'delete'), key)
  fc.assert(
    fc.property(fc.array(step, { minLength: 100, maxLength: 1000 }), (steps) => {
      const map = new NumberMap<number>()
      const model = new Map<number, number>()
      for (const [i, [what, each]] of steps.entries()) {
        if (what === 'delete') assert.equal(map.delete(each), model.delete(each))
        else {
          map.set(each, i)
          model.set(each, i)
        }
        assert.equal(map.size, model.size)
      }
      map.audit()
      const inOrder = (values: Iterable<number>): number[] => [...values].sort((a, b) => a - b)
      assert.deepEqual(inOrder(map.values()), inOrder(model.values()))
      for (const [, each] of steps) assert.equal(map.get(each), model.get(each))
    }),
  )
})

test('emptied, it finds nothing and takes entries again', () => {
  const map = new NumberMap<string>()
  for (let i = 0; i < 100; i++) map.set(i, 'before')
  map.clear()
  assert.deepEqual([map.size, map.get(1), map.has(1), map.delete(1)], [0, undefined, false, false])
  map.set(1, 'after')
  assert.deepEqual(map.values(), ['after'])
})

test('what was taken out does not grow old, however many follow each other', () => {
  const map = new NumberMap<number[]>()
  const passMany = (): void => {
    for (let i = 0; i < 100_000; i++) {
      map.set(i, new Array(64).fill(i))
      map.delete(i - 16)
    }
  }
  passMany()
  // Moves all that there is to the old generation: of a Map its table, which then keeps all that follow.
  collectGarbage()
  const before = oldBytes()
  passMany()
  assert.ok(oldBytes() - before < 2 ** 20)
})

function oldBytes(): number {
  const old = getHeapSpaceStatistics().find((space) => space.space_name === 'old_space')
  return old?.space_used_size ?? 0
}
