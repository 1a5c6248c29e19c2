import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChurnMap } from '../../src/base/passing-map.ts'

test('keeps what is there, in the order in which it came, however much has gone', () => {
  const [map, model] = [new ChurnMap<string, number>(), new Map<string, number>()]
  for (let i = 0; i < 5000; i++) {
    map.set(`${i}`, i)
    model.set(`${i}`, i)
    if (i % 7 === 0) continue
    const gone = `${i - (i % 5)}`
    assert.equal(map.delete(gone), model.delete(gone))
  }
  assert.deepEqual([...map], [...model])
  assert.deepEqual([...map.keys()], [...model.keys()])
  assert.equal(map.size, model.size)
  assert.equal(map.get('4998'), model.get('4998'))
  map.clear()
  assert.deepEqual([map.size, map.has('4998')], [0, false])
})

test('entries may go while one walks through them', () => {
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
