/** A page of regions fits into one message, however long their keys are. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { firstPage } from '../../../../src/core/flaredb/region/pages.ts'

const pageLength = (keyBytes: number): number => {
  const range = { from: new Uint8Array(keyBytes), to: new Uint8Array(keyBytes) }
  return firstPage(new Array(2000).fill(range), 1024, (each) => each).length
}

test('a page ends at its limit if the keys are short, and at 1 MiB of keys if they are long', () => {
  assert.deepEqual([pageLength(16), pageLength(8192)], [1024, 64])
})
