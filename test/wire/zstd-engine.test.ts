import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { zstdDecompressSync } from 'node:zlib'
import { zstdFrame } from '../../src/wire/zstd-engine.ts'

test('each frame stands alone, whatever was compressed before', () => {
  for (const length of [1, 5000, 512 * 1024, 3000, 512 * 1024 + 1, 70_000]) {
    const text = Buffer.from(randomBytes(length).toString('hex')).subarray(length)
    for (const bytes of [text, text, randomBytes(length)]) {
      assert.ok(zstdDecompressSync(zstdFrame(bytes)).equals(bytes), `${length} bytes`)
    }
  }
})

test('the Node that we bring lets its compressor be kept', () => {
  const [first, second] = [zstdFrame(randomBytes(50_000)), zstdFrame(randomBytes(50_000))]
  assert.ok(first.buffer === second.buffer && first.byteOffset === second.byteOffset)
})
