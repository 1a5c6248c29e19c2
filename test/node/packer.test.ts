import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import type { Bytes } from '../../src/base/bytes.ts'
import { packAside } from '../../src/node/packer.ts'
import { COMPRESSORS } from '../../src/node/zstd-pool.ts'
import { carried, passenger } from '../../src/wire/command-bundle.ts'
import { put } from '../support/requests.ts'

/** Packs puts of so many KiB each, and says whether that was done aside. */
async function pack(...lengths: number[]): Promise<boolean> {
  const puts = lengths.map((kib, i) =>
    passenger(put(`k${i}`, randomBytes(kib * 512).toString('hex'))),
  )
  const packed = Promise.withResolvers<Bytes>()
  let isDone = false
  packAside(puts, (bytes) => {
    isDone = true
    packed.resolve(bytes)
  })
  const wasDone = isDone
  assert.equal(Buffer.compare(await packed.promise, carried(puts)), 0)
  return !wasDone
}

test('long values are compressed aside, to the bytes that the simulator has for them', async () => {
  for (const lengths of [[64, 64], [64, 64, 64, 64], [288]]) assert.ok(await pack(...lengths))
  for (const lengths of [[1], [1, 1, 1], [64], [289]]) assert.ok(!(await pack(...lengths)))
})

test('what the pool has no room for is compressed at once', async () => {
  const aside = await Promise.all(Array.from({ length: COMPRESSORS + 1 }, () => pack(100)))
  assert.equal(aside.at(-1), false)
})
