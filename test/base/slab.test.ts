/** The slab allocator for byte buffers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Slab } from '../../src/base/slab.ts'

test('allocations are zero-filled, have the requested length and never overlap', () => {
  const slab = new Slab()
  const allocations = Array.from({ length: 500 }, (_, i) => slab.allocate(i * 7))
  for (const [i, bytes] of allocations.entries()) {
    assert.equal(bytes.length, i * 7)
    assert.ok(bytes.every((byte) => byte === 0))
    bytes.fill((i % 255) + 1)
  }
  for (const [i, bytes] of allocations.entries())
    assert.ok(bytes.every((byte) => byte === (i % 255) + 1))
})

test('small allocations share a buffer, and a large one has its own', () => {
  const slab = new Slab()
  const first = slab.allocate(10)
  assert.equal(slab.allocate(10).buffer, first.buffer)
  assert.equal(slab.allocate(100_000).buffer.byteLength, 100_000)
})
