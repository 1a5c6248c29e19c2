/** The memory of large responses, when their clients read slowly. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERVER_CLOCK } from '../../src/rpc/clock.ts'
import { Deadlines } from '../../src/rpc/grpc/deadlines.ts'
import { LargeResponse, type ResponseMemory } from '../../src/rpc/grpc/large-response.ts'
import { UNUSED_STREAM } from '../support/unused.ts'

test('slow readers lose their responses, oldest first, when another needs the memory', (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.timers.enable({ apis: ['setInterval'] })
  const memory: ResponseMemory = { freeBytes: 100, sending: new Map() }
  const deadlines = new Deadlines(SERVER_CLOCK)
  const resets: string[] = []
  const open = (name: string) => {
    const stream = { ...UNUSED_STREAM, sendData: () => false, reset: () => resets.push(name) }
    return new LargeResponse(memory, deadlines, stream)
  }
  const slow = [open('first'), open('second')]
  for (const response of slow) {
    assert.ok(response.reserve(45))
    response.send(Array(45).fill(new Uint8Array(1)))
  }
  const next = open('next')
  nowMs = 9000
  assert.equal(next.reserve(20), false)
  nowMs = 11_000
  for (const response of slow) response.drained()
  assert.ok(next.reserve(10))
  assert.deepEqual(resets, [])
  assert.ok(next.reserve(10))
  assert.deepEqual(resets, ['first'])
  for (const response of [...slow, next]) response.release()
  assert.deepEqual(memory, { freeBytes: 100, sending: new Map() })
})
