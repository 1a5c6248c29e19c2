import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { zstdDecompressSync } from 'node:zlib'
import type { Bytes } from '../../src/base/bytes.ts'
import { COMPRESSORS, PATIENCE_MS, ZstdPool } from '../../src/node/zstd-pool.ts'
import { LONG_COMMAND } from '../../src/wire/long-command.ts'

const text = (length: number): Buffer => Buffer.from(randomBytes(length / 2).toString('hex'))

const thereAndBack = (pool: ZstdPool, ...parts: Bytes[]): Promise<Buffer | undefined> =>
  new Promise((resolve) =>
    pool.compress(parts, (frame) => resolve(frame && zstdDecompressSync(frame))),
  )

test('a frame has its parts as they were given, whatever was compressed before', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const pool = new ZstdPool()
  for (const length of [2, LONG_COMMAND / 2, 5000, LONG_COMMAND / 2, 70_000]) {
    for (const draw of [text, (it: number) => randomBytes(it)]) {
      const parts = [draw(length), draw(length)]
      const whole = Buffer.concat(parts)
      const back = thereAndBack(pool, ...parts)
      for (const part of parts) part.fill(0)
      assert.ok((await back)?.equals(whole), `${length} bytes`)
    }
  }
})

test('who finds no compressor free is told so', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const pool = new ZstdPool()
  for (let round = 0; round < 2; round++) {
    const texts = Array.from({ length: COMPRESSORS + 1 }, () => text(1000))
    const back = await Promise.all(texts.map((it) => thereAndBack(pool, it)))
    assert.deepEqual(back, [...texts.slice(0, -1), undefined])
  }
})

test('who waited too long is told so, and not again when the frame comes', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const cleared = new Promise((resolve) => t.mock.method(globalThis, 'clearTimeout', resolve))
  const answers: unknown[] = []
  new ZstdPool().compress([text(1000)], (frame) => answers.push(frame))
  t.mock.timers.tick(PATIENCE_MS)
  assert.deepEqual(answers, [undefined])
  await cleared
  assert.deepEqual(answers, [undefined])
})

test('the Node that we bring lets a stream write over its last frame', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const pool = new ZstdPool()
  const frame = () => new Promise<Bytes | undefined>((done) => pool.compress([text(50_000)], done))
  const [first, second] = [await frame(), await frame()]
  assert.ok(first && first.buffer === second?.buffer && first.byteOffset === second.byteOffset)
})
