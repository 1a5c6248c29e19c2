import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { Heap } from '../../src/base/heap.ts'

interface Item {
  readonly key: number
  index: number
}

test('a heap pops the least item after any pushes, removals and resets', () => {
  const step = fc.oneof(
    { weight: 6, arbitrary: fc.record({ push: fc.nat(50) }) },
    { weight: 3, arbitrary: fc.record({ remove: fc.nat() }) },
    fc.constantFrom('pop' as const, 'pop' as const, 'reset' as const),
  )
  fc.assert(
    fc.property(fc.array(step, { maxLength: 300, size: 'max' }), (steps) => {
      const heap = new Heap<Item>(
        (a, b) => a.key < b.key,
        (item, index) => {
          item.index = index
        },
      )
      const pushed: Item[] = []
      const model = new Set<Item>()
      for (const action of steps) {
        if (action === 'reset') heap.reset([...model])
        else if (action === 'pop') {
          const item = heap.pop()
          assert.equal(item?.key ?? Infinity, Math.min(...[...model].map(({ key }) => key)))
          if (item) model.delete(item)
        } else if ('push' in action) {
          const item = { key: action.push, index: 0 }
          pushed.push(item)
          model.add(item)
          heap.push(item)
        } else {
          // It may have left the heap already.
          const item = pushed[action.remove % pushed.length]
          if (item === undefined) continue
          heap.remove(item, item.index)
          model.delete(item)
        }
        heap.checkInvariants()
        assert.equal(heap.items.length, model.size)
        for (const item of model) assert.equal(heap.items[item.index], item)
      }
    }),
    { numRuns: 30 },
  )
})
