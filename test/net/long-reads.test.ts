/** Long messages arrive in few pieces, and none waits for the next. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { Readable } from 'node:stream'
import { test } from 'node:test'
import DHT from 'hyperdht'
import UdxStream from 'udx-native/lib/stream.js'
import { openEndpoint } from '../../src/net/swarm/endpoint.ts'
import { readLongByBuffer } from '../../src/net/swarm/long-reads.ts'
import type { SecretStream } from '../../src/net/swarm/stack.ts'

test('messages of any length arrive with nothing behind them, long ones by the buffer', {
  timeout: 30_000,
}, async (t) => {
  const here = await openEndpoint('127.0.0.1', 0, [])
  const there = await openEndpoint('127.0.0.1', 0, [here.address])
  t.after(() => Promise.all([here, there].map(({ dht }) => dht.destroy({ force: true }))))
  const keys = DHT.keyPair(randomBytes(32))
  const server = there.dht.createServer()
  const called = new Promise<SecretStream>((resolve) => server.on('connection', resolve))
  await server.listen(keys)
  const writer = here.dht.connect(keys.publicKey, { relayAddresses: [there.address] })
  const reader = await called
  // A sign of life would push out what is held back.
  for (const stream of [writer, reader]) stream.on('error', () => {}).setKeepAlive(0)
  const raw = reader.rawStream
  assert.ok(raw instanceof UdxStream, 'hyperswarm has the udx that we depend on')
  readLongByBuffer(reader)

  async function send(...lengths: number[]): Promise<void> {
    const messages = lengths.map((length) => randomBytes(length))
    for (const message of messages) writer.write(message)
    for (const message of messages) {
      while (heard.length === 0)
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      assert.ok(heard.shift()?.equals(message))
    }
  }
  const heard: Buffer[] = []
  let wake = (): void => {}
  reader.on('data', (message) => {
    heard.push(message)
    wake()
  })

  for (let length = 1; length < 210_000; length += 997) await send(10, length >> 1 || 1, length)
  let pieces = 0
  raw.on('data', () => pieces++)
  await send(10, 1_000_000)
  assert.ok(pieces < 30, `some 700 packets came in ${pieces} pieces`)
  pieces = 0
  await send(10, 50_000)
  assert.ok(pieces < 10, `some 35 packets came in ${pieces} pieces`)

  // A reader that lags: udx goes on meanwhile, and the stream's word of what is arriving is old.
  const lagging = raw as unknown as Readable
  raw.on('data', () => {
    if (++pieces % 7 !== 0) return
    lagging.pause()
    setImmediate(() => lagging.resume())
  })
  for (let length = 5000; length < 210_000; length += 4999) await send(length, 10, length >> 1)
})
