/** When regions collect their garbage. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionActor } from '../../../../src/actors/flaredb/region/protocol.ts'
import { createScanSlots } from '../../../../src/actors/flaredb/region/scan-slots.ts'
import { regionId } from '../../../../src/core/flaredb/region/types.ts'
import { commit, mutation, prewrite } from '../../../core/flaredb/region/commands.ts'
import { FIRST, put, RegionCluster } from '../../../support/region-cluster.ts'

test('an idle region drops its overwritten and expired versions when the safe point reaches them', async () => {
  const cluster = new RegionCluster({ nodes: 1 })
  await cluster.bootstrap()
  const leader = await cluster.waitForServing()
  const collect = async (safePoint: Awaited<ReturnType<typeof cluster.timestamp>>) => {
    cluster.send(regionActor.ref(leader, String(FIRST)), { kind: 'safe-point', safePoint })
    await cluster.world.advance(1000)
    return cluster.peer(leader)?.status.keys
  }
  await cluster.put('a', '1')
  const early = await cluster.timestamp()
  await cluster.put('a', '2')
  await cluster.write({
    op: 'write',
    ops: [{ ...put('b', '1'), ttlMs: 10_000 }],
    idempotencyKeys: [],
  })
  assert.equal(await collect(early), 3)
  assert.equal(await collect(await cluster.timestamp()), 2)

  const applied = () => cluster.peer(leader)?.raft.core.applied
  const before = applied()
  await collect(await cluster.timestamp())
  assert.equal(applied(), before, 'no pass runs while nothing is due')

  await cluster.world.advance(10_000)
  assert.equal(await collect(await cluster.timestamp()), 1)
})

test('a version is dropped if a late commit overwrites it after a pass has visited its key', async () => {
  const cluster = new RegionCluster({ nodes: 1, region: { pageRows: 1 } })
  await cluster.bootstrap()
  const leader = await cluster.waitForServing()
  const region = regionActor.ref(leader, String(FIRST))
  const versions = () => cluster.peer(leader)?.status.keys ?? 0
  const names = [...'abcdefgh']
  for (const name of [...names, ...names]) await cluster.put(name, 'old')
  const safePoint = await cluster.timestamp()
  const startTs = await cluster.timestamp()
  await cluster.write(prewrite(startTs, 'a', [mutation('a', 'late')]))
  const commitTs = await cluster.timestamp()
  await cluster.put('z', 'newer than the commit')

  cluster.send(region, { kind: 'safe-point', safePoint })
  while (versions() > 2 * names.length - 1) await cluster.world.advance(10)
  await cluster.write(commit(startTs, commitTs, ['a']))
  assert.ok(versions() > names.length + 2, 'the pass is still running')
  await cluster.world.advance(5000)
  assert.equal(versions(), names.length + 2)

  // This safe point is below `z`, the only version that the pass saw above its own.
  cluster.send(region, { kind: 'safe-point', safePoint: commitTs })
  await cluster.world.advance(5000)
  assert.equal(versions(), names.length + 1)
  assert.equal(await cluster.get('a'), 'late')
})

test('a large region is read only once the safe point has passed enough writes, or after an hour', async () => {
  const cluster = new RegionCluster({ nodes: 1 })
  await cluster.bootstrap()
  const leader = await cluster.waitForServing()
  const overwrite = async (times: number) => {
    for (let i = 0; i < times; i++) await cluster.put('k0', 'new')
  }
  const versionsAfter = async (safePoint: Awaited<ReturnType<typeof cluster.timestamp>>) => {
    cluster.send(regionActor.ref(leader, String(FIRST)), { kind: 'safe-point', safePoint })
    await cluster.world.advance(3000)
    return cluster.peer(leader)?.status.keys
  }
  for (let i = 0; i < 64; i++) await cluster.put(`k${i}`, 'x'.repeat(80_000))
  await overwrite(1)
  assert.equal(await versionsAfter(await cluster.timestamp()), 64, 'the first pass')

  await overwrite(4)
  const early = await cluster.timestamp()
  assert.equal(await versionsAfter(early), 68, 'too few writes')
  await overwrite(8)
  assert.equal(await versionsAfter(early), 76, 'the others are above the safe point')
  assert.equal(await versionsAfter(await cluster.timestamp()), 64)

  await overwrite(1)
  assert.equal(await versionsAfter(await cluster.timestamp()), 65)
  await cluster.world.advance(3_600_000)
  assert.equal(await versionsAfter(await cluster.timestamp()), 64)
})

test('a new leader of a large, busy region collects at once, because it may not lead for long', async () => {
  const cluster = new RegionCluster({ nodes: 1 })
  await cluster.bootstrap()
  const leader = await cluster.waitForServing()
  for (let i = 0; i < 64; i++) await cluster.put('hot', 'x'.repeat(80_000))
  const safePoint = await cluster.timestamp()
  for (let i = 0; i < 30; i++) await cluster.put('hot', 'y'.repeat(80_000))
  cluster.send(regionActor.ref(leader, String(FIRST)), { kind: 'safe-point', safePoint })
  await cluster.world.advance(3000)
  assert.equal(cluster.peer(leader)?.status.keys, 31)
})

test('only a few large regions of a shard scan at a time', () => {
  const { collect } = createScanSlots()
  const use = (id: number, nowMs: number, bytes = 2 ** 26) =>
    collect.use({ id: regionId(id), size: { rows: 1, bytes } }, nowMs)
  assert.deepEqual([use(1, 0), use(2, 0), use(3, 0), use(4, 0, 1000)], [true, true, false, true])
  assert.deepEqual([use(1, 400), use(3, 400)], [true, false])
  assert.deepEqual([use(3, 600), use(2, 600), use(1, 600)], [true, false, true])
})
