/** The pool never gives one buffer to two owners, and keeps a bounded number of bytes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { acquireBuffer, releaseBuffer } from '../../src/base/buffer-pool.ts'

test('a buffer is reused once, however often it was released', () => {
  const first = acquireBuffer(20_000)
  releaseBuffer(first)
  releaseBuffer(first)
  const [second, third] = [acquireBuffer(30_000), acquireBuffer(30_000)]
  assert.ok(second.buffer === first.buffer && third.buffer !== first.buffer)
  assert.equal(second.length, 30_000)
})

test('a buffer from elsewhere is not taken', () => {
  const foreign = new Uint8Array(2 ** 16)
  releaseBuffer(foreign)
  assert.ok(acquireBuffer(2 ** 16).buffer !== foreign.buffer)
})

test('at most 8 MiB stay in the pool', () => {
  const acquireMany = () => Array.from({ length: 20 }, () => acquireBuffer(2 ** 20))
  const released = acquireMany()
  for (const bytes of released) releaseBuffer(bytes)
  const buffers = new Set(released.map(({ buffer }) => buffer))
  const reused = acquireMany().filter(({ buffer }) => buffers.has(buffer)).length
  assert.ok(reused > 0 && reused <= 8, `${reused} were reused`)
})
