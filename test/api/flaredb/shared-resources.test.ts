/** No tenant can exhaust what all tenants share: the timestamp oracle and the GC safe point. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS } from '../../../src/actors/flaredb/options.ts'
import { TimestampRequests } from '../../../src/api/flaredb/admin-service.ts'
import { MAX_PENDING_BULK_REQUESTS } from '../../../src/api/flaredb/validation.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { MAX_TIMESTAMPS_PER_REQUEST } from '../../../src/core/flaredb/oracle/allocator.ts'
import type { SafePointRecord } from '../../../src/core/flaredb/placement/records.ts'
import {
  advanceSafePoint,
  MAX_GC_DELAY_MS,
  MAX_SERVICE_SAFE_POINTS,
  updateServiceSafePoint,
} from '../../../src/core/flaredb/placement/safe-point.ts'
import {
  composeTs,
  MAX_TS,
  NO_TS,
  physicalMs,
} from '../../../src/core/flaredb/region/timestamps.ts'
import { type RegionCommand, regionId } from '../../../src/core/flaredb/region/types.ts'
import { FlareWorld, mutationOf, putOf } from '../../support/flare-world.ts'
import { key } from '../../support/scripted-regions.ts'

test('a flood of the largest requests does not move the oracle faster than time', async () => {
  const world = new FlareWorld()
  const { cluster } = world
  const external = cluster.node(cluster.names[0]!).external(1)
  const first = await world.timestamp()
  const startMs = external.nowMs()
  const flood = cluster.names.flatMap((node) =>
    Array.from({ length: 100 }, () => world.flare(node).getTimestamps(MAX_TIMESTAMPS_PER_REQUEST)),
  )
  const outcomes = await cluster.resolve(Promise.all(flood), 60_000)
  assert.ok(outcomes.every(({ ok }) => ok))
  const aheadMs =
    physicalMs(await world.timestamp()) - physicalMs(first) - (external.nowMs() - startMs)
  assert.ok(aheadMs < 100, `${aheadMs} ms ahead`)
})

test('a single timestamp does not wait behind bulk requests, and their queue is bounded', async () => {
  const world = new FlareWorld()
  await world.timestamp()
  const requests = new TimestampRequests()
  let served = 0
  const bulk = Array.from({ length: MAX_PENDING_BULK_REQUESTS + 5 }, async () => {
    if ((await requests.allocate(world.flare(), MAX_TIMESTAMPS_PER_REQUEST)).ok) served++
  })
  await world.cluster.world.advance(100)
  const before = served
  const single = requests.allocate(world.flare(), 1).then(() => served - before)
  assert.ok((await world.cluster.resolve(single)) <= 2)
  await world.cluster.resolve(Promise.all(bulk), 60_000)
  assert.equal(served, MAX_PENDING_BULK_REQUESTS)
})

test('timestamps from the future are rejected wherever a client can give one', async () => {
  const world = new FlareWorld()
  const flare = world.flare()
  await world.put('a', '1')
  await world.value(flare.createNamespace('cache', 'eventual'))
  const futureTs = composeTs(physicalMs(await world.timestamp()) + 600_000, 0)
  const range = { from: EMPTY, to: EMPTY }
  const watchOutcome = new Promise((resolve) => {
    const request = {
      ...range,
      since: futureTs,
      keysOnly: false,
      previous: false,
      progressIntervalMs: 100,
      holdMs: 1,
    }
    flare.watch('', request, { onUpdate: resolve, onError: resolve })
  })
  const ops = [{ key: key('a'), action: 'put', value: EMPTY, ttlMs: 0 } as const]
  const outcomes = [
    watchOutcome,
    flare.get('', [key('a')], futureTs),
    flare.scan('', { ...range, readTs: futureTs, limit: 1, reverse: false, keysOnly: false }),
    flare.checksum('', range, futureTs),
    flare.commit(futureTs, [mutationOf('a', '2')]),
    flare.write('', putOf('a', '2'), { session: futureTs, sequence: 1, ackedBelow: 0 }),
    flare.rawBatch('cache', { ops, after: futureTs, checkExisting: false }),
  ]
  for (const outcome of await world.cluster.resolve(Promise.all(outcomes), 60_000)) {
    assert.match(JSON.stringify(outcome), /"reason":"invalid"/)
  }
  assert.ok((await world.timestamp()) < futureTs)
})

test('a service safe point that never advances delays GC by one hour at most', () => {
  const services = [{ service: 'stuck', ts: composeTs(1000, 0), untilMs: Number.MAX_SAFE_INTEGER }]
  const advanceAt = (nowMs: number) =>
    advanceSafePoint({ safePoint: NO_TS, services }, composeTs(nowMs, 0), {
      keepMs: 500,
      oldestLock: MAX_TS,
    })
  assert.equal(physicalMs(advanceAt(MAX_GC_DELAY_MS).safePoint), 1000)
  assert.equal(physicalMs(advanceAt(3 * MAX_GC_DELAY_MS).safePoint), 2 * MAX_GC_DELAY_MS - 500)
})

test('a service safe point is respected even beyond the limit on their number', () => {
  let record: SafePointRecord | undefined = { safePoint: NO_TS, services: [] }
  for (let i = 0; i < MAX_SERVICE_SAFE_POINTS + 10; i++) {
    const isVictim = i === MAX_SERVICE_SAFE_POINTS + 5
    const servicePoint = { ts: composeTs(isVictim ? 10 : 20, 0), untilMs: isVictim ? 900 : 100 }
    record = record && updateServiceSafePoint(record, { service: `watch/${i}`, ...servicePoint })
  }
  assert.equal(record?.services.length, MAX_SERVICE_SAFE_POINTS + 1)
  const { safePoint } = advanceSafePoint(record, composeTs(500, 0), {
    keepMs: 0,
    oldestLock: MAX_TS,
  })
  assert.equal(physicalMs(safePoint), 10)
})

test('a lock whose primary key was in a dropped namespace does not stop the safe point', async () => {
  const placement = { ...FLARE_OPTIONS.placement, keepVersionsMs: 1000 }
  const world = new FlareWorld({ flare: { ...FLARE_OPTIONS, placement } })
  const { cluster } = world
  await world.put('a', '1')
  const { regions } = await world.value(world.flare().regions('', regionId(0), 1))
  const dropped = await world.value(world.flare().createNamespace('doomed', 'strong'))
  const start = await world.timestamp()
  const lock: RegionCommand = {
    op: 'prewrite',
    startTs: start,
    primary: key('p'),
    primaryNamespace: dropped.id,
    ttlMs: 3000,
    mutations: [{ key: key('a'), action: 'put', value: key('2') }],
    onePhase: false,
  }
  assert.equal((await cluster.write(lock, regions[0]?.descriptor.id)).op, 'prewritten')
  await world.value(world.flare().dropNamespace('doomed', false))
  const blocked = await world.outcome(world.flare().get('', [key('a')], undefined))
  assert.equal(!blocked.ok && blocked.problem.reason, 'locked')
  await cluster.world.advance(90_000)
  assert.ok((await world.safePoint()) > start)
  assert.deepEqual(await world.read(['a']), ['1'])
})

test("an acknowledged transaction survives the drop of its primary key's namespace", async () => {
  const world = new FlareWorld()
  const flare = world.flare()
  await world.put('a', '1')
  // The primary key is in the namespace that was created first.
  for (const name of ['doomed', 'kept']) await world.value(flare.createNamespace(name, 'strong'))
  const mutations = [
    { ...mutationOf('p', '1'), namespace: 'doomed' },
    { ...mutationOf('a', '2'), namespace: 'kept' },
  ]
  await world.value(flare.commit(await world.timestamp(), mutations))
  await world.value(flare.dropNamespace('doomed', false))
  const [row] = await world.value(flare.get('kept', [key('a')], undefined))
  assert.deepEqual(row?.value, key('2'))
})

test('a transaction that began over an hour ago creates no locks, which would hold the safe point', async () => {
  const world = new FlareWorld()
  const now = await world.timestamp()
  const errorAfter = async (ms: number): Promise<string> => {
    const start = composeTs(physicalMs(now) - ms, 0)
    const outcome = await world.outcome(world.flare().commit(start, [mutationOf('a', '1')]))
    return outcome.ok ? '' : JSON.stringify(outcome.problem)
  }
  assert.match(await errorAfter(MAX_GC_DELAY_MS + 1000), /too-old.*an hour ago/)
  assert.doesNotMatch(await errorAfter(MAX_GC_DELAY_MS - 60_000), /an hour ago/)
})

test('namespaces that are created one after another do not stop the safe point', async () => {
  const placement = { ...FLARE_OPTIONS.placement, keepVersionsMs: 1000, safePointIntervalMs: 1000 }
  const world = new FlareWorld({ flare: { ...FLARE_OPTIONS, placement } })
  await world.put('a', '1')
  await world.cluster.world.advance(10_000)
  const start = await world.timestamp()
  for (let i = 0; i < 350; i++) {
    void world.flare().createNamespace(`n${i}`, 'strong')
    await world.cluster.world.advance(10)
  }
  assert.ok((await world.safePoint()) > start)
})

test('a backup holds the safe point for hours, however many holds tenants have taken', () => {
  const untilMs = 10 * MAX_GC_DELAY_MS
  const hold = (service: string) => ({ service, ts: composeTs(1000, 0), untilMs })
  const services = Array.from({ length: MAX_SERVICE_SAFE_POINTS }, (_, i) => hold(`watch/${i}`))
  const record = updateServiceSafePoint({ safePoint: NO_TS, services }, hold('backup/1'))
  const now = composeTs(3 * MAX_GC_DELAY_MS, 0)
  const { safePoint } = advanceSafePoint(record!, now, { keepMs: 0, oldestLock: MAX_TS })
  assert.equal(physicalMs(safePoint), 1000)
})
