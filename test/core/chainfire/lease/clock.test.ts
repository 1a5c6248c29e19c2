/** Lease renewal, expiry and checkpoints. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LeaseRecord } from '../../../../src/core/chainfire/kv/types.ts'
import {
  DeadlineSpreader,
  LeaseClock,
  type LeaseEffect,
} from '../../../../src/core/chainfire/lease/clock.ts'

const lease = (id: bigint, ttl: number, remaining = 0): LeaseRecord => ({
  id,
  grantIndex: 40,
  ttl,
  remaining,
  owner: '',
})

function primary(...leases: LeaseRecord[]): LeaseClock {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 1000 })
  clock.promote(5, 0)
  for (const each of leases) clock.onGranted(each, 0)
  return clock
}

const revokes = (effects: readonly LeaseEffect[]) =>
  effects.flatMap((e) => (e.type === 'revoke' ? [e.id] : []))

function list(clock: LeaseClock, onSlice = () => {}): bigint[] {
  for (const steps = clock.list(); ; onSlice()) {
    const step = steps.next()
    if (step.done) return step.value.map((each) => each.lease.id)
  }
}

function leasesOf(count: number, ttl: number): LeaseRecord[] {
  return Array.from({ length: count }, (_, i) => lease(BigInt(i + 1), ttl))
}

test('a keep-alive restarts the TTL, and returns TTL 0 for an unknown lease', () => {
  const clock = primary(lease(1n, 10))
  assert.deepEqual(clock.keepAlive(1n, 7, 9000), [{ type: 'renewed', requestId: 7, ttl: 10 }])
  assert.deepEqual(revokes(clock.tick(18_999)), [])
  assert.deepEqual(clock.tick(19_000), [{ type: 'revoke', id: 1n, term: 5, grantIndex: 40 }])
  assert.deepEqual(clock.keepAlive(2n, 8, 0), [{ type: 'renewed', requestId: 8, ttl: 0 }])
  clock.checkInvariants()
})

test('the remaining TTL is in whole seconds, at least 0, and undefined for an unknown lease', () => {
  const clock = primary(lease(1n, 10))
  assert.deepEqual(clock.timeToLive(1n, 100), { ttl: 9, grantedTtl: 10 })
  assert.deepEqual(clock.timeToLive(1n, 99_999), { ttl: 0, grantedTtl: 10 })
  assert.equal(clock.timeToLive(2n, 0), undefined)
})

test('leases are listed by expiry', () => {
  const clock = primary(lease(1n, 30), lease(2n, 10), lease(3n, 20))
  assert.deepEqual(list(clock), [2n, 3n, 1n])
  clock.keepAlive(2n, 1, 9999)
  clock.keepAlive(3n, 1, 19_999)
  assert.deepEqual(list(clock), [2n, 1n, 3n])
})

test('only a primary expires leases, and a new one grants the full TTL plus an election timeout', () => {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 1000 })
  clock.load([lease(1n, 10)], 0)
  assert.deepEqual(clock.tick(1_000_000), [])
  assert.deepEqual(clock.keepAlive(1n, 3, 0), [{ type: 'renewed', requestId: 3, ttl: undefined }])
  clock.promote(6, 1_000_000)
  assert.deepEqual(revokes(clock.tick(1_010_999)), [])
  assert.deepEqual(clock.tick(1_011_000), [{ type: 'revoke', id: 1n, term: 6, grantIndex: 40 }])
})

test('1000 or more simultaneous deadlines are postponed to 750 per second', () => {
  const spreader = new DeadlineSpreader()
  const spread = Array.from({ length: 3000 }, () => spreader.place(5000))
  for (const [i, deadline] of spread.entries()) {
    assert(deadline >= 5000)
    if (i >= 750) assert(deadline - (spread[i - 750] as number) >= 1000)
  }
  assert.equal(spread.at(-1), 8000)
  const belowThreshold = primary(...leasesOf(999, 10))
  belowThreshold.promote(6, 0)
  assert.equal(belowThreshold.timeToLive(999n, 0)?.ttl, 11)
  const clock = new LeaseClock({ electionTimeoutMs: 0, sliceLeases: 1000 })
  clock.load(leasesOf(1500, 10), 0)
  clock.promote(5, 0)
  assert.deepEqual(clock.timeToLive(1n, 0)?.ttl, 10)
  assert.deepEqual(clock.timeToLive(1500n, 0)?.ttl, 11)
})

test('at most 16 revokes are in flight, and at most 2500 are proposed per tick', () => {
  const clock = primary(...leasesOf(2600, 1))
  let inFlight = revokes(clock.tick(2000))
  let proposed = inFlight.length
  while (inFlight.length > 0) {
    assert(inFlight.length <= 16)
    const [id, ...rest] = inFlight
    const more = revokes(clock.onRevoked(id as bigint, 2000))
    proposed += more.length
    inFlight = [...rest, ...more]
    if (proposed % 10 === 0) clock.checkInvariants()
  }
  assert.equal(proposed, 2500)
  assert.equal(revokes(clock.tick(2500)).length, 16)
})

test('a revoke without an outcome is proposed again after 3 s', () => {
  const clock = primary(lease(1n, 1))
  assert.deepEqual(revokes(clock.tick(1000)), [1n])
  assert.deepEqual(revokes(clock.tick(3999)), [])
  assert.deepEqual(revokes(clock.tick(4000)), [1n])
  clock.checkInvariants()
})

test('a failed revoke frees its slot and is retried after 3 s', () => {
  const clock = primary(...leasesOf(17, 1))
  assert.equal(revokes(clock.tick(1000)).length, 16)
  const freed = revokes(clock.onRevokeFailed(1n, 1500))
  assert.deepEqual(freed.length, 1)
  assert.deepEqual(revokes(clock.tick(3999)), [])
  for (let id = 2n; id <= 17n; id++) clock.onRevoked(id, 4000)
  assert.deepEqual(revokes(clock.tick(4499)), [])
  assert.deepEqual(revokes(clock.tick(4500)), [1n])
  clock.checkInvariants()
})

test('a keep-alive for an expired lease waits for the revoke and gets TTL 0', () => {
  const clock = primary(lease(1n, 1))
  assert.deepEqual(clock.keepAlive(1n, 1, 1000), [])
  clock.tick(1000)
  assert.deepEqual(clock.keepAlive(1n, 2, 1001), [])
  assert.deepEqual(clock.onRevoked(1n, 1100), [
    { type: 'renewed', requestId: 1, ttl: 0 },
    { type: 'renewed', requestId: 2, ttl: 0 },
  ])
})

test('demotion fails waiting keep-alives as not primary', () => {
  const clock = primary(lease(1n, 1))
  clock.keepAlive(1n, 1, 1000)
  assert.deepEqual(clock.demote(), [{ type: 'renewed', requestId: 1, ttl: undefined }])
  assert.deepEqual(clock.tick(9999), [])
  clock.checkInvariants()
})

test('long leases are checkpointed every 5 minutes, short ones never', () => {
  const clock = primary(lease(1n, 600), lease(2n, 300))
  assert.deepEqual(revokes(clock.tick(299_999)), [])
  const effects = clock.tick(300_000)
  assert.deepEqual(
    effects.filter((e) => e.type === 'checkpoint'),
    [{ type: 'checkpoint', term: 5, remaining: [{ id: 1n, grantIndex: 40, seconds: 300 }] }],
  )
  assert.deepEqual(
    clock.tick(599_999).filter((e) => e.type === 'checkpoint'),
    [],
  )
})

test('a checkpoint contains at most 1000 leases', () => {
  const clock = primary(...leasesOf(2500, 900))
  const slices = [clock.tick(300_000)]
  while (clock.hasBacklog) slices.push(clock.resume(300_000))
  const sizes = slices.map((effects) =>
    effects.map((e) => e.type === 'checkpoint' && e.remaining.length),
  )
  assert.deepEqual(sizes, [[1000], [1000], [500]])
})

test('a new primary resumes from the checkpoint', () => {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 1000 })
  clock.load([lease(1n, 600, 200)], 0)
  clock.promote(5, 0)
  assert.deepEqual(revokes(clock.tick(200_999)), [])
  assert.deepEqual(revokes(clock.tick(201_000)), [1n])
})

test("a renewal completes only after the lease's checkpoint is cleared", () => {
  const clock = primary(lease(1n, 600))
  clock.tick(300_000)
  const clear = [
    { type: 'checkpoint', term: 5, remaining: [{ id: 1n, grantIndex: 40, seconds: 0 }] },
  ]
  assert.deepEqual(clock.keepAlive(1n, 1, 300_001), clear)
  assert.deepEqual(clock.onCheckpointed(1n, 300), [])
  assert.deepEqual(clock.keepAlive(1n, 2, 300_002), clear)
  assert.deepEqual(clock.onCheckpointed(1n, 0), [
    { type: 'renewed', requestId: 1, ttl: 600 },
    { type: 'renewed', requestId: 2, ttl: 600 },
  ])
  assert.deepEqual(clock.keepAlive(1n, 3, 300_003), [{ type: 'renewed', requestId: 3, ttl: 600 }])
})

test('a lease that reuses a revoked ID has its own deadline', () => {
  const clock = primary(lease(1n, 2))
  clock.onRevoked(1n, 500)
  clock.onGranted(lease(1n, 10), 500)
  assert.deepEqual(revokes(clock.tick(3000)), [])
  assert.deepEqual(revokes(clock.tick(10_500)), [1n])
  clock.checkInvariants()
})

test('a promotion restarts leases in slices, all from the time of the promotion', () => {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 10 })
  clock.load(leasesOf(95, 10), 0)
  clock.promote(5, 50_000)
  assert.deepEqual(clock.keepAlive(95n, 1, 55_000), [{ type: 'renewed', requestId: 1, ttl: 10 }])
  assert.equal(clock.timeToLive(94n, 55_000)?.ttl, 6)
  let slices = 1
  for (clock.tick(55_000); clock.hasBacklog; slices++) assert.deepEqual(clock.resume(55_000), [])
  assert.equal(slices, 9)
  assert.equal(clock.hasDue(60_999), false)
  assert.equal(clock.timeToLive(93n, 55_000)?.ttl, 6)
  clock.checkInvariants()
})

test('renewed leases are rescheduled in slices, and do not hide an expired one', () => {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 10 })
  clock.promote(5, 0)
  for (const each of leasesOf(95, 10)) clock.onGranted(each, Number(each.id))
  for (let id = 1n; id < 95n; id++) clock.keepAlive(id, 1, 9000)
  const slices = [revokes(clock.tick(11_000))]
  while (clock.hasBacklog) slices.push(revokes(clock.resume(11_000)))
  assert.deepEqual(slices, [...Array.from({ length: 9 }, () => []), [95n]])
})

test('a long list is sorted in slices, and omits the leases that are granted meanwhile', () => {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 7 })
  const leases = Array.from({ length: 500 }, (_, i) => lease(BigInt(((i * 37) % 500) + 1), 10))
  clock.load(leases, 0)
  let slices = 0
  const ids = list(clock, () =>
    clock.onGranted({ ...lease(BigInt(-++slices), 10), grantIndex: 41 }, 0),
  )
  assert.deepEqual(
    ids,
    leasesOf(500, 10).map(({ id }) => id),
  )
  assert.ok(slices > (2 * 500) / 7, `${slices} slices`)
})
