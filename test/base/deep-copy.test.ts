/** Tests which parts of an argument `deepCopy` copies, and which it keeps. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deepCopy } from '../../src/base/deep-copy.ts'

test('deepCopy copies bytes, arrays and plain objects, and keeps functions and instances', () => {
  const [key, { signal }, onEnd] = [Buffer.of(1), new AbortController(), () => {}]
  const copy = deepCopy({ ranges: [{ key }], signal, onEnd })
  key.fill(0)
  assert.deepEqual(copy.ranges, [{ key: Uint8Array.of(1) }])
  assert.equal(copy.signal, signal)
  assert.equal(copy.onEnd, onEnd)
})

test('deepCopy accepts a cycle, and a member named __proto__', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  const copy = deepCopy(cycle)
  assert.ok(copy !== cycle && copy[0] === copy)
  const hostile = JSON.parse('{ "__proto__": { "a": 1 } }')
  assert.deepEqual(deepCopy(hostile), hostile)
})
