/** `FrameReader` reassembles frames from arbitrary chunks. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  Flag,
  FrameReader,
  FrameType,
  frame,
  PREFACE,
  settingsFrame,
} from '../../../src/rpc/h2/frames.ts'

test('frames do not depend on chunk boundaries, even if each chunk is overwritten after reading', () => {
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
      const chunk = Buffer.from(piece)
      for (let rest: Buffer = chunk; rest.length > 0; ) rest = reader.read(rest)
      chunk.fill(0xff)
    }
    return found
  }
  for (let offset = 0; offset <= bytes.length; offset++) {
    const [first, second] = [bytes.subarray(0, offset), bytes.subarray(offset)]
    assert.deepEqual(read(first, second), payloads, `split at ${offset}`)
    assert.deepEqual(
      read(first, second.subarray(0, 2), second.subarray(2)),
      payloads,
      `and ${offset + 2}`,
    )
  }
})
