/** The encoding of envelopes. test/actors/protocols.test.ts covers the real actors' payloads. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { pack, unpack } from '../../src/base/msgpack.ts'
import { count, list, MalformedMessage, nothing, oneOf, struct } from '../../src/base/schema.ts'
import { Codec, type Envelope, type RequestEnvelope, replyTo } from '../../src/runtime/codec.ts'
import { declareActor, message, request } from '../../src/runtime/index.ts'
import { N1, N2 } from './support/actors.ts'

const log = declareActor('log', {
  append: message({ entries: list(struct({ term: count }), 2) }),
  get: request({ index: count }, { reply: struct({ term: count }), error: oneOf('compacted') }),
  sync: request({}, { reply: nothing }),
})
const codec = new Codec([log])

const route = { to: log.ref(N1, 'a'), from: { node: N2, kind: 'client', key: 'b' } }
const messageOf = (body: { kind: string; entries?: unknown }): Envelope => ({
  type: 'message',
  ...route,
  message: body,
})
const requestOf = (body: { kind: string; index?: number }): RequestEnvelope => ({
  type: 'request',
  ...route,
  message: body,
  id: 7,
  run: 2 ** 32 - 1,
})

const append = messageOf({ kind: 'append', entries: [{ term: 1 }] })
const get = requestOf({ kind: 'get', index: 3 })
const sync = requestOf({ kind: 'sync' })
const found = replyTo(get, { ok: true, value: { term: 1 } })
const rejected = replyTo(get, { ok: false, reason: 'rejected', error: 'compacted' })

/** Positions in an encoded envelope. */
const TO_KIND = 2
const FROM_KIND = 5
const KIND = 7
const PAYLOAD = 8

/** Within a node it is a bug. From another node, which may run another release, it only fails. */
function assertMalformed(envelope: Envelope, position: number, value: unknown, message: RegExp) {
  const decode = (node = envelope.from.node) =>
    codec.decode(
      codec.encode({ ...envelope, from: { ...envelope.from, node } }).with(position, value),
    )
  assert.throws(() => decode(envelope.to.node), { name: 'MalformedMessage', message })
  const remote = decode()
  assert.match(JSON.stringify(remote.type === 'reply' ? remote.result : remote.mismatch), message)
}

test('every type of envelope and result survives structured clone and msgpack', () => {
  const failures = (['overloaded', 'unreachable', 'failed', 'timeout'] as const).map((reason) =>
    replyTo(get, { ok: false, reason }),
  )
  const synced = replyTo(sync, { ok: true, value: undefined })
  for (const envelope of [append, get, sync, found, synced, rejected, ...failures]) {
    const tuple = codec.encode(envelope)
    assert.deepEqual(codec.decode(structuredClone(tuple)), envelope)
    assert.deepEqual(codec.decode(unpack(pack(tuple))), envelope)
  }
})

test('random tuples are rejected as malformed', () => {
  const tuples = fc.array(fc.anything({ withBigInt: true }), { maxLength: 12 })
  fc.assert(
    fc.property(tuples, (tuple) => assert.throws(() => codec.decode(tuple), MalformedMessage)),
  )
})

test('an envelope that is too short, too long or not a tuple is rejected', () => {
  for (const envelope of [append, get, found]) {
    const tuple = codec.encode(envelope)
    for (const wrong of [tuple.slice(0, -1), [...tuple, 0], { ...tuple }]) {
      assert.throws(() => codec.decode(wrong), MalformedMessage)
    }
  }
})

test('an error names the message kind and the field', () => {
  assertMalformed(append, PAYLOAD, [[[1], [-1]]], /append\.entries\.1\.term must be a count/)
  assertMalformed(get, PAYLOAD, ['3'], /get\.index must be a count/)
  assertMalformed(found, PAYLOAD, [0, [-1]], /get\.term must be a count/)
  assertMalformed(rejected, PAYLOAD, [1, 17], /get must be one of compacted/)
})

test('a message kind must be in the protocol, with the same type', () => {
  assertMalformed(append, KIND, 'unknown', /unknown must be a message of log/)
  assertMalformed(append, KIND, 'constructor', /constructor must be a message of log/)
  assertMalformed(append, KIND, 'get', /get must be a message of log/)
  assertMalformed(get, KIND, 'append', /append must be a request of log/)
  assertMalformed(found, KIND, 'append', /append must be a known request/)
  assert.throws(() => codec.encode(messageOf({ kind: 'unknown' })), /no such message/)
})

test('a reply from an unknown actor kind becomes a failure', () => {
  const decoded = codec.decode(codec.encode(found).with(FROM_KIND, 'unknown'))
  assert.ok(decoded.type === 'reply' && !decoded.result.ok)
  assert.equal(decoded.result.reason, 'failed')
})

test('a request that declares no error cannot be rejected', () => {
  assertMalformed(rejected, KIND, 'sync', /sync must be absent/)
})

test('a request for an unknown actor kind loses its fields, and can still be failed', () => {
  const decoded = codec.decode(codec.encode(get).with(TO_KIND, 'unknown'))
  assert.ok(decoded.type === 'request')
  assert.deepEqual(decoded.message, { kind: 'get' })
  const failure = replyTo(decoded, { ok: false, reason: 'unreachable' })
  assert.deepEqual(codec.decode(codec.encode(failure)), failure)
})

test('an actor kind cannot be registered twice', () => {
  assert.throws(() => new Codec([log, log]), /registered twice/)
})
