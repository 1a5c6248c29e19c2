import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import UdxStream from 'udx-native/lib/stream.js'
import type { Bytes } from '../../src/base/bytes.ts'
import { Lane } from '../../src/net/swarm/lane.ts'
import { LONG_MTU } from '../../src/net/swarm/long-packets.ts'
import type { SecretStream } from '../../src/net/swarm/stack.ts'
import { streamPair } from './stream-pair.ts'

/** The writer's MTU, once frames of all lengths have arrived as they were sent. */
async function mtuAfterFrames(t: TestContext, meddle?: (writer: SecretStream) => void) {
  const [writer, reader] = await streamPair(t)
  meddle?.(writer)
  const [from, to] = [new Lane(writer), new Lane(reader)]
  let heard = Promise.withResolvers<Bytes>()
  from.deliver(() => {})
  to.deliver((frame) => heard.resolve(frame))
  for (let length = 1; length < 150_000; length += 499) {
    const frame = randomBytes(length)
    heard = Promise.withResolvers()
    assert.ok(from.send(frame, length))
    assert.ok(frame.equals(await heard.promise))
  }
  assert.ok(writer.rawStream instanceof UdxStream)
  return writer.rawStream.mtu
}

test('packets grow on a path that takes them', { timeout: 30_000 }, async (t) => {
  assert.equal(await mtuAfterFrames(t), LONG_MTU)
})

test('they stay as they are where probes are lost, and probing ends', {
  timeout: 30_000,
}, async (t) => {
  const probes: number[] = []
  const mtu = await mtuAfterFrames(t, (writer) =>
    t.mock.method(writer, 'trySend', (probe: Bytes) => probes.push(probe.length)),
  )
  // 2048 with all heads: a shorter one would pass where long packets do not.
  assert.deepEqual({ mtu, probes }, { mtu: 1500, probes: [1976, 1976, 1976] })
})
