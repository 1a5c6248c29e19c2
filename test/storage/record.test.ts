/** Checksummed records: their layout and the detection of corruption. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import { copyBytes } from '../../src/base/bytes.ts'
import {
  CorruptRecord,
  formatKey,
  openRecord,
  recordChecksum,
  sealRecord,
} from '../../src/storage/record.ts'

const key = new TextEncoder().encode('g/1')
const payload = Uint8Array.of(1, 2, 3, 4, 5)

describe('checksummed records', () => {
  it('round-trip their payload, even an empty one', () => {
    assert.deepEqual(openRecord(key, sealRecord(key, payload)), payload)
    assert.deepEqual(openRecord(key, sealRecord(key, new Uint8Array(0))), new Uint8Array(0))
  })

  it('use the same CRC-32 as zlib', () => {
    for (const length of [0, 1, 63, 64, 65, 70_001]) {
      const bytes = Uint8Array.from({ length }, (_, i) => i * 7)
      assert.equal(recordChecksum(sealRecord(key, bytes)), crc32(Buffer.concat([key, bytes])))
    }
  })

  it('detect every flipped bit, and name the key', () => {
    const sealed = sealRecord(key, payload)
    for (let bit = 0; bit < sealed.length * 8; bit++) {
      const corrupt = copyBytes(sealed)
      corrupt[bit >> 3]! ^= 1 << (bit & 7)
      assert.throws(
        () => openRecord(key, corrupt),
        (error: unknown) => error instanceof CorruptRecord && error.message.includes('g/1'),
      )
    }
  })

  it('detect every truncation', () => {
    const sealed = sealRecord(key, payload)
    for (let length = 0; length < sealed.length; length++) {
      assert.throws(() => openRecord(key, sealed.subarray(0, length)), CorruptRecord)
    }
  })

  it('detect a record stored under the wrong key', () => {
    assert.throws(
      () => openRecord(new TextEncoder().encode('g/2'), sealRecord(key, payload)),
      CorruptRecord,
    )
  })

  it('keep their on-disk layout', () => {
    assert.equal(Buffer.from(sealRecord(key, payload)).toString('hex'), '01c8f6855f0102030405')
  })

  it('escape unprintable key bytes in messages', () => {
    assert.equal(formatKey(Uint8Array.of(0x67, 0, 0x5c, 0xff)), 'g\\00\\5c\\ff')
  })
})
