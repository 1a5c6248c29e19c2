/** Compares the interval tree with a linear search. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { IntervalTree } from '../../../../src/core/chainfire/watch/interval-tree.ts'

test('the tree finds exactly the spans that contain a key', () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 3 })
  const to = fc.option(key, { nil: undefined, freq: 5 })
  const step = fc.tuple(fc.nat(3), key, to, fc.nat(2))
  fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: 'max' }), fc.array(key), (steps, keys) => {
      const tree = new IntervalTree<string>()
      const model = new Map<string, readonly [string, string | undefined]>()
      for (const [action, from, end, n] of steps) {
        const span = { from, to: end, single: false }
        const item = `${from}..${end ?? 'end'}#${n}`
        if (action > 0) tree.add(span, item)
        else tree.delete(span, item)
        if (action > 0) model.set(item, [from, end])
        else model.delete(item)
        tree.checkInvariants()
        assert.equal(tree.size, model.size)
      }
      for (const each of keys) {
        const found: string[] = []
        const add = (items: ReadonlySet<string>) => found.push(...items) % 2 === 0
        for (let stop = tree.visit(each, add); stop; ) stop = tree.visit(each, add, stop)
        const expected = [...model]
          .filter(([, [from, end]]) => each >= from && (end === undefined || each < end))
          .map(([item]) => item)
        assert.deepEqual(found.sort(), expected.sort())
        assert.equal(tree.covers(each), expected.length > 0)
      }
    }),
    { numRuns: 200 },
  )
})
