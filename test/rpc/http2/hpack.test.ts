/** HPACK encoding, decoding and the cache of decoded blocks. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionError } from '../../../src/rpc/h2/frames.ts'
import { encodeHeaders, HpackDecoder } from '../../../src/rpc/h2/hpack.ts'

const REQUEST = { ':method': 'GET', ':path': '/', ':authority': 'www.example.com' }

test('decodes the examples of RFC 7541, C.4, with Huffman codes and a growing table', () => {
  const reader = new HpackDecoder()
  const read = (hex: string) => reader.read(Buffer.from(hex, 'hex'))
  const http = { ...REQUEST, ':scheme': 'http' }
  assert.deepEqual(read('828684418cf1e3c2e5f23a6ba0ab90f4ff'), http)
  assert.deepEqual(read('828684be5886a8eb10649cbf'), { ...http, 'cache-control': 'no-cache' })
  assert.deepEqual(read('828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf'), {
    ':method': 'GET',
    ':scheme': 'https',
    ':path': '/index.html',
    ':authority': 'www.example.com',
    'custom-key': 'custom-value',
  })
})

test('a cached block is decoded again after the dynamic table changes', () => {
  const reader = new HpackDecoder()
  reader.read(Buffer.from('400161016e', 'hex'))
  const newest = Buffer.from('be', 'hex')
  assert.deepEqual(reader.read(newest), { a: 'n' })
  assert.equal(reader.read(newest), reader.read(newest))
  reader.read(Buffer.from('4001620179', 'hex'))
  assert.deepEqual(reader.read(newest), { b: 'y' })
})

test('caches blocks with literals, unless they are never-indexed or change the table', () => {
  const read = (reader: HpackDecoder, hex: string) => reader.read(Buffer.from(hex, 'hex'))
  const reader = new HpackDecoder()
  assert.equal(read(reader, '8204022f78'), read(reader, '8204022f78'))
  assert.deepEqual(read(reader, '8204022f78'), { ':method': 'GET', ':path': '/x' })
  for (const hex of ['8214022f78', '8244022f78']) {
    assert.notEqual(read(reader, hex), read(reader, hex))
    assert.deepEqual(read(reader, hex), { ':method': 'GET', ':path': '/x' })
  }
})

test('fields of any length round-trip', () => {
  const fields = { ':path': '/x', a: '', b: 'x'.repeat(127), c: 'ü'.repeat(5000) }
  assert.deepEqual(new HpackDecoder().read(encodeHeaders(fields)), fields)
})

test('rejects upper-case names and misplaced pseudo-header fields', () => {
  const read = (fields: Record<string, string>) => new HpackDecoder().read(encodeHeaders(fields))
  assert.equal(read({ Key: 'x' }), undefined)
  assert.equal(read({ a: 'x', ':path': '/' }), undefined)
})

test('truncated and invalid blocks are connection errors', () => {
  const block = Buffer.from('828684418cf1e3c2e5f23a6ba0ab90f4ff', 'hex')
  for (let length = 4; length < block.length; length++) {
    assert.throws(() => new HpackDecoder().read(block.subarray(0, length)), ConnectionError)
  }
  for (const junk of ['80', 'ff8080808080', 'c0', '3fffffff07', '4081ff8161']) {
    assert.throws(() => new HpackDecoder().read(Buffer.from(junk, 'hex')), ConnectionError, junk)
  }
})
