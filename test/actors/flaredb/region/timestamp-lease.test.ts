/** When a region may use its leased timestamps, and when it asks for more. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimestampLease } from '../../../../src/actors/flaredb/region/timestamp-lease.ts'
import { NO_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import { type Timestamp, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { RegionFixture } from '../../../core/flaredb/region/region-fixture.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'

/** Its first request, for two waiting commands, was sent at time 0 and answered at 100. */
function createLease(leaseMs: number) {
  const replica = new ScriptedReplica(new RegionFixture().replica)
  const { context } = replica
  const requests: ((first: Timestamp | undefined, leaseMs: number) => void)[] = []
  replica.requestTimestamps = (_, reply) => requests.push(reply)
  const lease = new TimestampLease(replica)
  lease.renew(2, () => {})
  context.nowMs = 100
  requests.shift()?.(timestamp(10n), leaseMs)
  const takeAt = (nowMs: number, maxTs = NO_TS) => {
    context.nowMs = nowMs
    return lease.take(maxTs)
  }
  return { lease, takeAt, requests }
}

test('a lease counts from its request, and ends early in case the clock is slow', () => {
  const { takeAt } = createLease(1000)
  assert.deepEqual([takeAt(100), takeAt(799), takeAt(800)], [12n, 13n, undefined])
  assert.equal(createLease(0).takeAt(100), undefined)
})

test("a block is not used below the region's max ts, or beyond its end", () => {
  const { takeAt } = createLease(1000)
  assert.equal(takeAt(100, timestamp(12n)), 13n)
  const taken = Array.from({ length: 5000 }, () => takeAt(100)).filter(Boolean)
  assert.equal(taken.length, 2046)
})

test('a lease that is in use is renewed in the background, one request at a time', () => {
  const { takeAt, requests } = createLease(1000)
  takeAt(200)
  assert.equal(requests.length, 0)
  assert.deepEqual([takeAt(300), takeAt(310), requests.length], [13n, 14n, 1])
  requests.shift()?.(undefined, 0)
  assert.deepEqual([takeAt(400), requests.length], [15n, 1])
  requests.shift()?.(timestamp(9000n), 1000)
  assert.equal(takeAt(1100), 9000n)
})

test("a region continues in another's block, but only during its own lease", () => {
  const { lease, takeAt } = createLease(1000)
  lease.follow({ maxTs: timestamp(9000n), issuedTs: timestamp(9001n) })
  lease.follow({ maxTs: timestamp(1n), issuedTs: timestamp(2n) })
  assert.deepEqual([takeAt(100), takeAt(100), takeAt(100)], [9000n, 9001n, undefined])
  lease.follow({ maxTs: timestamp(9000n), issuedTs: timestamp(20_000n) })
  assert.deepEqual([takeAt(799), takeAt(800)], [9002n, undefined])
})

test('after a cause without a clock, only a lease that is requested later counts', () => {
  const { lease, takeAt, requests } = createLease(1000)
  lease.renew(0, () => {})
  lease.follow(undefined)
  lease.renew(0, () => {})
  requests.shift()?.(timestamp(5000n), 1000)
  assert.equal(takeAt(100), undefined)
  requests.shift()?.(timestamp(9000n), 1000)
  assert.equal(takeAt(100), 9000n)
})
