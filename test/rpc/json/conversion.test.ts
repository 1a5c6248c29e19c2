/** The incremental conversions give the same result as converting a whole message. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { fromJson, type JsonObject, toBinary } from '@bufbuild/protobuf'
import fc from 'fast-check'
import { Status } from '../../../src/rpc/grpc/status.ts'
import { conversionBudget } from '../../../src/rpc/json/gateway.ts'
import { describeMethod, messageText, requestMessage } from '../../../src/rpc/json/messages.ts'
import { END_OF_MESSAGE, ResponseText } from '../../../src/rpc/json/response-text.ts'
import { ResponseWriter } from '../../../src/rpc/json/response-writer.ts'
import { MAX_DEPTH, MAX_VALUES, RequestBody } from '../../../src/rpc/request-body.ts'
import type { TransportStream } from '../../../src/rpc/transport.ts'
import { frame } from '../../support/raw-grpc.ts'
import { UNUSED_STREAM } from '../../support/unused.ts'

const methodOf = (service: string, name: string) =>
  describeMethod(`etcdserverpb.${service}/${name}`)

function* chunksOf(bytes: Buffer, sizes: readonly number[]): Generator<Buffer> {
  for (let from = 0, i = 0; from < bytes.length; i++) {
    const size = sizes[i % sizes.length] as number
    yield bytes.subarray(from, from + size)
    from += size
  }
}

function split(chunks: Iterable<Buffer>, maxBytes = 1e6): string[] {
  const splitter = new RequestBody(maxBytes)
  const objects: string[] = []
  for (const chunk of chunks) {
    splitter.add(chunk)
    for (let next = splitter.next(); next !== undefined; next = splitter.next()) {
      if (next instanceof Status) return [...objects, next.message]
      objects.push(next.toString())
    }
  }
  return splitter.partial ? [...objects, 'partial'] : objects
}

test('a body is split into its objects wherever its chunks end', () => {
  const tricky = fc.string({ unit: fc.constantFrom(...'"\\{}[], é') })
  const objects = fc.array(fc.dictionary(tricky, fc.oneof(tricky, fc.jsonValue({ maxDepth: 3 }))))
  const sizes = fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1 })
  fc.assert(
    fc.property(objects, sizes, fc.constantFrom('', ' \r\n'), (values, cuts, gap) => {
      const texts = values.map((value) => JSON.stringify(value))
      assert.deepEqual(split(chunksOf(Buffer.from(gap + texts.join(gap) + gap), cuts)), texts)
    }),
  )
})

test('the limits apply to each object, before it is complete', () => {
  const last = (text: string, maxBytes?: number) =>
    split([Buffer.from(text)], maxBytes).at(-1) ?? ''
  assert.equal(last(`{"a":${'['.repeat(MAX_DEPTH - 1)}`), 'partial')
  assert.match(last(`{"a":${'['.repeat(MAX_DEPTH)}`), /nested/)
  assert.match(last(`{"a":[${'1,'.repeat(MAX_VALUES)}`), /JSON values/)
  assert.equal(last('{}'.repeat(MAX_VALUES + 1), 10), '{}')
  assert.match(last('{"a":"12345', 10), /larger than 10 bytes/)
  assert.match(last('{} 1'), /must be a JSON object/)
})

test('a 64-bit integer keeps its digits, also as a JSON number', () => {
  const { input } = methodOf('Lease', 'LeaseGrant')
  for (const id of ['9223372036854775807', '-9007199254740993']) {
    const bytes = requestMessage(input, Buffer.from(`{"ID":${id}}`)) as Uint8Array
    assert.equal(messageText(input, bytes), `{"ID":"${id}"}`)
  }
  const rounded = requestMessage(input, Buffer.from('{"ID":1.790000000000000123e18}'))
  assert.ok(!(rounded instanceof Uint8Array))
})

test('a very long integer is rejected before it is converted, but not a value of digits', () => {
  const { input } = methodOf('KV', 'Txn')
  const digits = '9'.repeat(100_000)
  const convert = (put: object) =>
    requestMessage(input, Buffer.from(JSON.stringify({ success: [{ requestPut: put }] })))
  assert.match((convert({ lease: digits }) as Status).message, /PutRequest.lease is too long/)
  assert.ok(convert({ value: digits, other: digits }) instanceof Uint8Array)
})

test('a response is converted in small pieces wherever its parts end', () => {
  const data = fc
    .constantFrom(1, 3000, 9000)
    .map((size) => Buffer.alloc(size, 7).toString('base64'))
  const optional = <T extends object>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
    fc.record(model, { requiredKeys: [] })
  const header = fc.constant({ revision: '5', member_id: '18446744073709551615' })
  const pair = optional({ key: data, value: data, lease: fc.constant('-1') })
  const range = optional({ header, kvs: fc.array(pair, { maxLength: 5 }), more: fc.boolean() })
  const leaf = fc.oneof(
    fc.record({ response_range: range }),
    fc.record({ response_put: optional({ header, prev_kv: pair }) }),
  )
  const txnOf = (operation: fc.Arbitrary<object>) =>
    optional({ header, succeeded: fc.boolean(), responses: fc.array(operation, { maxLength: 3 }) })
  const cases = fc.oneof(
    fc.tuple(
      fc.constant(methodOf('KV', 'Txn').output),
      txnOf(fc.oneof(leaf, fc.record({ response_txn: txnOf(leaf) }))),
    ),
    fc.tuple(
      fc.constant(methodOf('Lease', 'LeaseTimeToLive').output),
      optional({ header, keys: fc.array(data) }),
    ),
  )
  const sizes = fc.array(fc.constantFrom(1, 7, 5000, 1e6), { minLength: 1 })
  fc.assert(
    fc.property(cases, sizes, ([type, json], cuts) => {
      const bytes = toBinary(type, fromJson(type, json as JsonObject))
      const source = new ResponseText(type)
      let text = ''
      for (const part of chunksOf(Buffer.concat([frame(bytes), frame(bytes)]), [...cuts, 500])) {
        source.add(part)
        for (let piece = source.next(); piece !== undefined; piece = source.next()) {
          assert.ok(piece === END_OF_MESSAGE || piece.length < 13_000)
          text += piece === END_OF_MESSAGE ? ',' : piece
        }
      }
      const expected = JSON.parse(messageText(type, bytes))
      assert.deepEqual(JSON.parse(`[${text.slice(0, -1)}]`), [expected, expected])
    }),
  )
})

test('the large responses of a thread take turns, and convert a bounded amount in each', async () => {
  const method = methodOf('KV', 'Range')
  const kvs = new Array(1000).fill({ value: 'a'.repeat(1000) })
  const bytes = frame(toBinary(method.output, fromJson(method.output, { kvs })))
  const budget = conversionBudget()
  let turnBytes = 0
  let ended = 0
  const http: TransportStream = {
    ...UNUSED_STREAM,
    sendHeaders() {},
    sendData({ length }) {
      turnBytes += length
      return true
    },
    sendTrailers: () => ended++,
  }
  for (let i = 0; i < 3; i++) {
    const writer = new ResponseWriter(http, method, budget, () => writer.end(undefined))
    assert.equal(writer.write(bytes), false)
  }
  for (; ended < 3; await setImmediate()) {
    assert.ok(turnBytes < 512 * 1024, `${turnBytes} bytes in one turn`)
    turnBytes = 0
  }
})
