/** `ChurnMap` keeps its entries and their order under frequent deletions. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChurnMap } from '../../src/base/churn-map.ts'

test('a ChurnMap keeps its entries and their order through many deletions', () => {
  const [map, model] = [new ChurnMap<string, number>(), new Map<string, number>()]
  for (let i = 0; i < 5000; i++) {
    map.set(`${i}`, i)
    model.set(`${i}`, i)
    if (i % 7 === 0) continue
    const deleted = `${i - (i % 5)}`
    assert.equal(map.delete(deleted), model.delete(deleted))
  }
  assert.deepEqual([...map], [...model])
  assert.deepEqual([...map.keys()], [...model.keys()])
  assert.equal(map.size, model.size)
  assert.equal(map.get('4998'), model.get('4998'))
  map.clear()
  assert.deepEqual([map.size, map.has('4998')], [0, false])
})

test('entries can be deleted during iteration', () => {
  const map = new ChurnMap<number, number>()
  for (let i = 0; i < 500; i++) map.set(i, i)
  const seen: number[] = []
  for (const [key] of map) {
    seen.push(key)
    map.delete(key)
    map.delete(key + 1)
  }
  assert.equal(seen.length, 250)
  assert.equal(map.size, 0)
})
