/** Request buffers are pooled and reused: no request may see the bytes of another. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import fc from 'fast-check'
import { type Bytes, EMPTY } from '../../src/base/bytes.ts'
import { MetricsRegistry } from '../../src/base/metrics-registry.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { SERVER_CLOCK } from '../../src/rpc/clock.ts'
import { type CallContext, UnaryCall } from '../../src/rpc/grpc/calls.ts'
import { Deadlines } from '../../src/rpc/grpc/deadlines.ts'
import { MessageDeframer } from '../../src/rpc/grpc/framing.ts'
import type { Call, Method } from '../../src/rpc/grpc/service.ts'
import { frame } from '../support/raw-grpc.ts'
import { UNUSED_STREAM } from '../support/unused.ts'

const MAX_BYTES = 1 << 20

test('messages are intact for any chunking, even if chunks are overwritten and messages are read late', () => {
  const size = fc.oneof(fc.nat(12), fc.nat(200_000))
  const chunking = fc.array(fc.record({ bytes: size, takes: fc.boolean() }), { maxLength: 40 })
  fc.assert(
    fc.property(fc.array(size), chunking, (lengths, pieces) => {
      const messages = lengths.map((length, i) => Buffer.alloc(length, `message ${i}`))
      let rest = Buffer.concat(messages.map((message) => frame(message)))
      const deframer = new MessageDeframer(MAX_BYTES, undefined)
      const found: unknown[] = []
      for (const { bytes, takes: drains } of [...pieces, { bytes: rest.length, takes: true }]) {
        deframer.add(rest.subarray(0, bytes))
        rest.subarray(0, bytes).fill(0xff)
        rest = rest.subarray(bytes)
        for (let next = drains && deframer.next(); next; next = deframer.next()) found.push(next)
      }
      assert.deepEqual(found, messages)
      assert.ok(!deframer.partial)
    }),
  )
})

test('a length prefix alone allocates no memory', () => {
  const prefix = frame(new Uint8Array(MAX_BYTES)).subarray(0, 5)
  const deframers = Array.from({ length: 500 }, () => new MessageDeframer(MAX_BYTES, undefined))
  const before = process.memoryUsage().arrayBuffers
  for (const deframer of deframers) deframer.add(prefix)
  assert.ok(process.memoryUsage().arrayBuffers - before < MAX_BYTES)
  assert.ok(deframers.every(({ partial }) => partial))
})

const CONTEXT: CallContext = {
  maxMessageBytes: MAX_BYTES,
  clock: SERVER_CLOCK,
  callInterceptor: () => undefined,
  messageInterceptor: { admit: () => undefined },
  onCompleted() {},
  responseMemory: { freeBytes: Number.POSITIVE_INFINITY, sending: new Map() },
  deadlines: new Deadlines(SERVER_CLOCK),
  openStreams: new Set(),
  meter: new MetricsRegistry(),
  log: NOOP_LOG,
}

/** Starts a large request whose handler has not responded yet. */
function startRequest(releasesRequest: boolean) {
  const { promise, resolve } = Promise.withResolvers<object>()
  let buffer: unknown
  const handler = (request: unknown, call: Call) => {
    buffer = (request as Bytes).buffer
    call.releasesRequest = releasesRequest
    return promise
  }
  const method: Method = {
    service: 'test.Test',
    name: 'Test',
    labels: '',
    startedMetric: 'started',
    requestStream: false,
    decode: (bytes) => bytes,
    encode: () => EMPTY,
    run: { type: 'unary', handler },
  }
  const stream = { ...UNUSED_STREAM, sendResponse() {} }
  const call = new UnaryCall(CONTEXT, method, handler, stream, undefined)
  call.data(frame(new Uint8Array(50_000)))
  call.end()
  return { call, buffer, respond: () => settled(resolve({})) }
}

test('a request buffer is reused when its handler finishes, not when its client disconnects', async () => {
  const first = startRequest(true)
  first.call.aborted('reset-by-peer')
  await settled()
  assert.ok(startRequest(true).buffer !== first.buffer)
  await first.respond()
  assert.ok(startRequest(true).buffer === first.buffer)
  assert.ok(startRequest(true).buffer !== first.buffer)
})

test('a request buffer is not reused unless the handler sets releasesRequest', async () => {
  const first = startRequest(false)
  await first.respond()
  assert.ok(startRequest(true).buffer !== first.buffer)
})
