/** Batching of a region's requests to the timestamp oracle. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimestampBatcher } from '../../../../src/actors/flaredb/region/timestamp-batcher.ts'
import { type Timestamp, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { RegionFixture } from '../../../core/flaredb/region/region-fixture.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'

function setUp() {
  const requests: { readonly count: number; reply(first: Timestamp): void }[] = []
  const results: [number, Timestamp | undefined][] = []
  const replica = new ScriptedReplica(new RegionFixture().replica)
  const { context } = replica
  context.nowMs = 1000
  replica.requestTimestamps = (count, onResult) =>
    requests.push({ count, reply: (first) => onResult(first, 0) })
  const batcher = new TimestampBatcher<number>(replica, (item, timestamp) =>
    results.push([item, timestamp]),
  )
  const add = (...items: readonly number[]): void => {
    for (const item of items) batcher.add(item)
    batcher.flush()
  }
  return { context, requests, results, add, counts: () => requests.map(({ count }) => count) }
}

test('items that arrive while a request is in flight share the next request', () => {
  const { requests, results, add, counts } = setUp()
  add(1)
  add(2)
  add(3, 4)
  assert.deepEqual(counts(), [1])
  requests[0]?.reply(timestamp(10n))
  assert.deepEqual(results, [[1, 10n]])
  add()
  assert.deepEqual(counts(), [1, 3])
})

test('a request without a reply delays the next one only briefly', () => {
  const { context, add, counts } = setUp()
  add(1)
  add(2)
  context.nowMs += 100
  add()
  assert.deepEqual(counts(), [1, 1])
})
