/** Long messages arrive in few pieces, and none waits for the next. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { Readable } from 'node:stream'
import { test } from 'node:test'
import UdxStream from 'udx-native/lib/stream.js'
import { readLongByBuffer } from '../../src/net/swarm/long-reads.ts'
import { streamPair } from './stream-pair.ts'

test('messages of any length arrive with nothing behind them, long ones by the buffer', {
  timeout: 30_000,
}, async (t) => {
  const [writer, reader] = await streamPair(t)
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
