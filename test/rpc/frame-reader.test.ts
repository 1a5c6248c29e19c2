import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FrameReader } from '../../src/rpc/h2/frame-reader.ts'
import { Flag, FrameType, frame, PREFACE, settingsFrame } from '../../src/rpc/h2/frames.ts'

test('frames are the same wherever the bytes of a connection are cut, though each read is wiped', () => {
  const payloads = [300, 0, 70, 8].map((length, i) => Buffer.alloc(length, i + 1))
  const frames = payloads.map((payload, i) => frame(FrameType.data, 0, 2 * i + 1, payload))
  frames.push(frame(FrameType.headers, 0, 9, Buffer.from('a block ')))
  frames.push(frame(FrameType.continuation, Flag.endHeaders, 9, Buffer.from('in two')))
  payloads.push(Buffer.from('a block in two'))
  const bytes = Buffer.concat([PREFACE, settingsFrame([]), ...frames])
  const read = (...pieces: readonly Buffer[]): Buffer[] => {
    const found: Buffer[] = []
    const reader = new FrameReader(
      ({ stream, payload }) => stream > 0 && found.push(Buffer.from(payload)),
    )
    for (const piece of pieces) {
      const lent = Buffer.from(piece)
      reader.read(lent)
      lent.fill(0xff)
    }
    return found
  }
  for (let at = 0; at <= bytes.length; at++) {
    const [first, second] = [bytes.subarray(0, at), bytes.subarray(at)]
    assert.deepEqual(read(first, second), payloads, `cut at ${at}`)
    assert.deepEqual(
      read(first, second.subarray(0, 2), second.subarray(2)),
      payloads,
      `and ${at + 2}`,
    )
  }
})
