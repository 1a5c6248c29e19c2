/** The encoding of blocks of Raft entries. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { decodeEntries, encodeEntries } from '../../../src/core/raft/entry-block.ts'
import type { Entry } from '../../../src/core/raft/types.ts'

const body = fc.record({
  term: fc.nat({ max: Number.MAX_SAFE_INTEGER }),
  kind: fc.constantFrom('noop' as const, 'data' as const, 'config' as const),
  data: fc.uint8Array({ maxLength: 40 }),
})

test('entries survive encoding and decoding', () => {
  fc.assert(
    fc.property(fc.array(body), fc.nat(), (bodies, first) => {
      const entries: Entry[] = bodies.map((fields, i) => ({ ...fields, index: first + i }))
      assert.deepEqual(decodeEntries(encodeEntries(entries), first), entries)
    }),
  )
})

test('truncated and corrupt blocks are rejected', () => {
  const entry: Entry = { term: 3, index: 7, kind: 'data', data: Uint8Array.of(1, 2, 3) }
  const block = encodeEntries([entry, { ...entry, index: 8 }])
  const half = block.length / 2
  for (let length = 1; length < block.length; length++) {
    const atBoundary = length === half
    assert.equal(
      decodeEntries(block.subarray(0, length), 7) === undefined,
      !atBoundary,
      `${length} bytes`,
    )
  }
  const changed = (offset: number, byte: number): Uint8Array =>
    block.slice().fill(byte, offset, offset + 1)
  assert.equal(decodeEntries(changed(0, 0xff), 7), undefined, 'a term beyond 2^53')
  assert.equal(decodeEntries(changed(8, 3), 7), undefined, 'an unknown kind')
  assert.equal(decodeEntries(changed(9, 0x80), 7), undefined, 'a length beyond the end')
})
