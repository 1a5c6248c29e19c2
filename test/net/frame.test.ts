/** Link frames: wire format, compression, splitting by size, and rejection of malformed input. */

import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { describe, it } from 'node:test'
import { zstdCompressSync } from 'node:zlib'
import fc from 'fast-check'
import { type Bytes, concatBytes, copyBytes } from '../../src/base/bytes.ts'
import { pack, unpack } from '../../src/base/msgpack.ts'
import { MalformedMessage } from '../../src/base/schema.ts'
import {
  decodeFrame,
  encodeFrames,
  MAX_FRAME_BYTES,
  PLAIN_FRAMES,
  peekShard,
  TARGET_FRAME_BYTES,
} from '../../src/net/frame.ts'

const hex = (bytes: Bytes | undefined): string => Buffer.from(bytes ?? []).toString('hex')
const malformed = (path: string) => (error: unknown) =>
  error instanceof MalformedMessage && error.path === path

/** Encodes tuples that must fit in a single frame, and returns that frame. */
function singleFrame(tuples: readonly unknown[], shard = 1): Bytes {
  const [frame, ...rest] = encodeFrames(shard, 'raft', tuples)
  assert.equal(rest.length, 0)
  return frame as Bytes
}

describe('frames', () => {
  it('has a fixed wire format', () => {
    const tuples = [
      ['n1', 7, null, true],
      [Uint8Array.of(1, 2), 5n, -1, 1.5],
    ]
    assert.equal(
      hex(singleFrame(tuples, 2)),
      '506c01000002000292' + '94a26e3107c0c3' + '94c4020102d30000000000000005ffcb3ff8000000000000',
    )
  })

  it('compresses a large frame that shrinks, unless compression is off', () => {
    const tuples = [['x'.repeat(40_000), 7]]
    const [short] = encodeFrames(2, 'bulk', tuples) as [Bytes]
    assert.ok(short.length < 1000)
    assert.equal(short[3], 129)
    assert.deepEqual(decodeFrame(short, 2), { shard: 2, lane: 'bulk', tuples })
    const [long] = PLAIN_FRAMES.encodeFrames(2, 'bulk', tuples) as [Bytes]
    assert.ok(long.length > 40_000)
    assert.deepEqual(decodeFrame(long, 2).tuples, tuples)
    const noise = [[new Uint8Array(randomBytes(40_000))]]
    assert.equal(encodeFrames(2, 'raft', noise)[0]?.[3], 0)
  })

  it('tries compression on JSON, but not on a body that looks random', () => {
    const isCompressed = (body: Bytes) => encodeFrames(0, 'raft', [[body]])[0]?.[3] === 128
    const pods = Array.from({ length: 300 }, (_, i) => ({ name: `pod-${i}`, uid: randomUUID() }))
    assert.ok(isCompressed(Buffer.from(JSON.stringify(pods))))
    const noise = randomBytes(4001)
    assert.ok(!isCompressed(Buffer.concat([noise, noise, noise])))
  })

  it('rejects a compressed body that is invalid or expands beyond the limit', () => {
    const [short] = encodeFrames(0, 'raft', [['x'.repeat(40_000)]]) as [Bytes]
    const bomb = concatBytes(
      short.subarray(0, 8),
      zstdCompressSync(new Uint8Array(MAX_FRAME_BYTES)),
    )
    assert.throws(() => decodeFrame(bomb, 0), MalformedMessage)
    assert.throws(() => decodeFrame(copyBytes(short.subarray(0, -3)), 0), MalformedMessage)
    const notZstd = concatBytes(short.subarray(0, 8), Uint8Array.of(1, 2, 3))
    assert.throws(() => decodeFrame(notZstd, 0), MalformedMessage)
  })

  it('records its lane', () => {
    assert.equal(encodeFrames(0, 'bulk', [[1]])[0]?.[3], 1)
  })

  it('round-trips every tuple', () => {
    const scalar = fc.oneof(
      fc.maxSafeInteger(),
      fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n),
      fc.string(),
      fc.boolean(),
      fc.constant(null),
      fc.uint8Array({ maxLength: 300 }),
    )
    const tuple = fc.array(fc.oneof(scalar, fc.array(scalar, { maxLength: 20 })), { maxLength: 20 })
    fc.assert(
      fc.property(fc.array(tuple, { minLength: 1, maxLength: 20 }), (tuples) => {
        const frame = decodeFrame(singleFrame(tuples), 1)
        assert.equal(hex(pack(frame.tuples)), hex(pack(tuples)))
      }),
    )
  })

  it('splits at the target size of its lane, in order', () => {
    const tuples = Array.from({ length: 300 }, (_, i) => [i, new Uint8Array(1000)])
    const frames = encodeFrames(3, 'raft', tuples)
    assert.ok(frames.length > 4)
    assert.ok(frames.every((frame) => frame.length <= TARGET_FRAME_BYTES.raft))
    const decoded = frames.flatMap((frame) => decodeFrame(frame, 3).tuples) as unknown[][]
    assert.deepEqual(
      decoded.map((tuple) => tuple[0]),
      tuples.map((tuple) => tuple[0]),
    )
  })

  it('gives an oversized tuple its own frame', () => {
    const long = [0, new Uint8Array(1_500_000)]
    const frames = encodeFrames(1, 'raft', [[1], long, [2]])
    assert.equal(frames.length, 3)
    assert.ok(frames.every((frame) => decodeFrame(frame, 1).tuples.length === 1))
  })

  it('throws on a tuple that exceeds the frame limit', () => {
    assert.throws(() => encodeFrames(1, 'bulk', [[new Uint8Array(MAX_FRAME_BYTES)]]), /too long/)
  })

  it('exposes its shard without decoding, and checks that the shard exists', () => {
    const frame = singleFrame([[1]], 2)
    frame[frame.length - 1] = 0xc1
    assert.equal(peekShard(frame, 2), 2)
    assert.throws(() => peekShard(frame, 1), malformed('frame.shard'))
  })
})

describe('malformed frames', () => {
  const edited = (edit: (frame: Bytes) => void): Bytes => {
    const frame = singleFrame([[1, 'two'], [3]])
    edit(frame)
    return frame
  }
  const cases: readonly (readonly [string, Bytes, string])[] = [
    ['empty', new Uint8Array(0), 'frame'],
    ['header only', copyBytes(singleFrame([[1]]).subarray(0, 8)), 'frame'],
    ['over the cap', new Uint8Array(MAX_FRAME_BYTES + 1), 'frame'],
    ['foreign', edited((f) => f.fill(0, 0, 2)), 'frame.magic'],
    ['of layout 0', edited((f) => f.fill(0, 2, 3)), 'frame.layout'],
    ['of another layout', edited((f) => f.fill(2, 2, 3)), 'frame.layout'],
    ['for an unknown lane', edited((f) => f.fill(2, 3, 4)), 'frame.lane'],
    ['without tuples', edited((f) => f.fill(0, 6, 8)), 'frame.count'],
    ['inconsistent with its tuple count', edited((f) => f.fill(1, 7, 8)), 'frame.body'],
    ['not an array', edited((f) => f.fill(0xc0, 8, 9)), 'frame.body'],
    ['truncated', copyBytes(singleFrame([[1, 'two']]).subarray(0, -1)), 'body'],
    ['followed by extra bytes', Uint8Array.of(...singleFrame([[1]]), 0), 'body'],
  ]
  for (const [description, frame, path] of cases) {
    it(`rejects a frame that is ${description}`, () => {
      assert.throws(() => decodeFrame(frame, 1), malformed(path))
    })
  }

  const bodies: readonly (readonly [string, readonly number[]])[] = [
    ['a map', [0x81, 0x01, 0x01]],
    ['an extension', [0xd4, 0x00, 0x00]],
    ['a length beyond the end', [0xc6, 0xff, 0xff, 0xff, 0xff]],
    ['an array longer than the bytes', [0xdd, 0xff, 0xff, 0xff, 0xff, 0x01]],
    ['deeply nested arrays', new Array(100_000).fill(0x91)],
    ['the unused byte', [0xc1]],
  ]
  for (const [description, body] of bodies) {
    it(`rejects ${description} before it allocates anything`, () => {
      assert.throws(() => unpack(Uint8Array.from(body)), malformed('body'))
    })
  }
})
