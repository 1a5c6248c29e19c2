/** Reads of many values. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchValues } from '../../../../src/actors/flaredb/region/eventual/row-store.ts'
import type { Context } from '../../../../src/runtime/index.ts'
import { bytes } from '../../../support/requests.ts'

test('values are fetched one at a time if they are large, and 32 at a time if not', () => {
  const fetchSizes = (valueBytes: number, count: number): number[] => {
    const sizes: number[] = []
    const value = new Uint8Array(valueBytes)
    const fetch: Context['fetch'] = (keys, onValues) => onValues(keys.map(() => value))
    const keys = Array.from({ length: count }, () => bytes('k'))
    fetchValues({ fetch }, keys, {
      onValues: (values) => sizes.push(values.length) > 0,
      onEnd() {},
    })
    return sizes
  }
  assert.deepEqual(fetchSizes(1024 * 1024, 7), [4, 1, 1, 1])
  assert.deepEqual(fetchSizes(100, 70), [4, 32, 32, 2])
})
