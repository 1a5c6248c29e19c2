/** Request buffers are pooled and reused: no request may see the bytes of another. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import fc from 'fast-check'
import type { Bytes } from '../../src/base/bytes.ts'
import { MetricsRegistry } from '../../src/base/meter-book.ts'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import type { CallContext } from '../../src/rpc/grpc/call-context.ts'
import { MessageDeframer } from '../../src/rpc/grpc/message-frames.ts'
import type { Call, Method } from '../../src/rpc/grpc/service.ts'
import { Deadlines } from '../../src/rpc/grpc/timeout.ts'
import { UnaryCall } from '../../src/rpc/grpc/unary-call.ts'
import type { DoorStream } from '../../src/rpc/transport.ts'
import { frame } from '../support/raw-grpc.ts'

const MOST = 1 << 20

test('messages are whole however they are cut, though each chunk is wiped and they are taken late', () => {
  const size = fc.oneof(fc.nat(12), fc.nat(200_000))
  const cuts = fc.array(fc.record({ bytes: size, takes: fc.boolean() }), { maxLength: 40 })
  fc.assert(
    fc.property(fc.array(size), cuts, (lengths, pieces) => {
      const messages = lengths.map((length, i) => Buffer.alloc(length, `message ${i}`))
      let rest = Buffer.concat(messages.map((message) => frame(message)))
      const deframer = new MessageDeframer(MOST, undefined)
      const found: unknown[] = []
      for (const { bytes, takes } of [...pieces, { bytes: rest.length, takes: true }]) {
        deframer.add(rest.subarray(0, bytes))
        rest.subarray(0, bytes).fill(0xff)
        rest = rest.subarray(bytes)
        for (let next = takes && deframer.next(); next; next = deframer.next()) found.push(next)
      }
      assert.deepEqual(found, messages)
      assert.ok(!deframer.partial)
    }),
  )
})

test('a length that is only claimed takes no memory', () => {
  const prefix = frame(new Uint8Array(MOST)).subarray(0, 5)
  const deframers = Array.from({ length: 500 }, () => new MessageDeframer(MOST, undefined))
  const before = process.memoryUsage().arrayBuffers
  for (const deframer of deframers) deframer.add(prefix)
  assert.ok(process.memoryUsage().arrayBuffers - before < MOST)
  assert.ok(deframers.every(({ partial }) => partial))
})

const CONTEXT: CallContext = {
  maxMessageBytes: MOST,
  guard: () => undefined,
  gate: { admit: () => undefined },
  ended() {},
  deadlines: new Deadlines(),
  running: new Set(),
  meter: new MetricsRegistry(),
  log: NOOP_LOG,
}

/** A long request that its handler has, and has not answered. */
function underWay(keepsNothing: boolean) {
  const { promise, resolve } = Promise.withResolvers<object>()
  let room: unknown
  const handler = (request: unknown, call: Call) => {
    room = (request as Bytes).buffer
    call.keepsNothing = keepsNothing
    return promise
  }
  const method = { decode: (bytes: Bytes) => bytes, encode() {} } as unknown as Method
  const stream = { fields: {}, sendAll() {} } as unknown as DoorStream
  const call = new UnaryCall(CONTEXT, method, handler, stream, undefined)
  call.data(frame(new Uint8Array(50_000)))
  call.end()
  return { call, room, answer: () => settled(resolve({})) }
}

test('the room of a request is used again once its handler is through, not when its client leaves', async () => {
  const first = underWay(true)
  first.call.gone('reset-by-peer')
  await settled()
  assert.ok(underWay(true).room !== first.room)
  await first.answer()
  assert.ok(underWay(true).room === first.room)
  assert.ok(underWay(true).room !== first.room)
})

test('it is never used again unless the handler says that it keeps nothing', async () => {
  const first = underWay(false)
  await first.answer()
  assert.ok(underWay(true).room !== first.room)
})
