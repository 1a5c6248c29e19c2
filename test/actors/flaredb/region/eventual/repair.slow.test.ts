/** Anti-entropy: replicas converge after partitions, crashes and clock jumps. */

// @covers eventual

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { regionActor } from '../../../../../src/actors/flaredb/region/protocol.ts'
import { copyBytes } from '../../../../../src/base/bytes.ts'
import type { NodeName } from '../../../../../src/base/ids.ts'
import type { Row } from '../../../../../src/storage/store.ts'
import { EventualCluster } from '../../../../support/eventual-cluster.ts'
import { FIRST } from '../../../../support/region-cluster.ts'
import { bytes } from '../../../../support/requests.ts'

type ThreeNodes = [NodeName, NodeName, NodeName]

const writesOf = (from: number, to: number, value: string) =>
  Array.from({ length: to - from }, (_, i) => [`key ${from + i}`, value] as const)

test('a partitioned replica accepts writes, and both sides are repaired when the partition heals', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2, n3] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, writesOf(0, 300, 'before'))
  await cluster.converge()
  cluster.world.partition(n1, n3)
  cluster.world.partition(n2, n3)
  await cluster.writeAt(n3, writesOf(0, 20, 'from n3'))
  await cluster.writeAt(n3, [['only n3', 'x']])
  await cluster.world.advance(1000)
  await cluster.writeAt(n1, writesOf(10, 40, 'from n1'))
  await cluster.writeAt(n2, [['key 299', undefined]])
  await cluster.world.advance(4000)
  assert.ok((await cluster.eventualStatus(n1)).lagMs >= 3000, 'the partition shows as lag')
  assert.equal(await cluster.readAt(n3, 'key 15'), 'from n3', 'n3 serves its own writes')
  cluster.world.partition(n1, n3, false)
  cluster.world.partition(n2, n3, false)
  await cluster.converge()
  assert.ok((cluster.marks.get('eventual.repaired') ?? 0) > 0)
  assert.equal(await cluster.readAt(n3, 'key 15'), 'from n1')
  assert.equal(await cluster.readAt(n1, 'key 5'), 'from n3')
  assert.equal(await cluster.readAt(n2, 'only n3'), 'x')
  assert.equal(await cluster.readAt(n3, 'key 299'), undefined)
  await cluster.world.advance(20_000)
  for (const name of cluster.names) assert.equal((await cluster.eventualStatus(name)).lagMs, 0)
})

test('a write that reached only one of two surviving replicas is repaired on the other', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2, n3] = cluster.names as ThreeNodes
  await cluster.converge()
  for (const other of [n1, n2]) cluster.world.partition(other, n3)
  await cluster.writeAt(n1, [['k', 'v']])
  await cluster.world.advance(300)
  cluster.crash(n1)
  assert.equal(await cluster.readAt(n3, 'k'), undefined)
  cluster.world.partition(n2, n3, false)
  await cluster.converge([n2, n3])
  assert.equal(await cluster.readAt(n3, 'k'), 'v')
})

test('versions keep increasing after a restart with the system clock set back', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2] = cluster.names as ThreeNodes
  const { version } = await cluster.writeAt(n1, [['k', 'first']])
  await cluster.converge()
  for (const name of cluster.names) cluster.crash(name)
  cluster.world.clock.jumpWall(-60_000)
  for (const name of cluster.names) cluster.start(name)
  await cluster.waitForServing()
  const second = await cluster.writeAt(n1, [['k', 'second']])
  assert.ok(second.version > version)
  await cluster.world.advance(1000)
  assert.equal(await cluster.readAt(n1, 'k'), 'second')
  await cluster.converge()
  assert.equal(await cluster.readAt(n2, 'k'), 'second')
})

test('idle replicas run few anti-entropy sessions', async () => {
  const cluster = await EventualCluster.create()
  const [n1] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, writesOf(0, 1000, 'x'))
  await cluster.converge()
  await cluster.world.advance(20_000)
  const compared = cluster.marks.get('eventual.compared') ?? 0
  await cluster.world.advance(1_300_000)
  const rounds = (cluster.marks.get('eventual.compared') ?? 0) - compared
  assert.ok(rounds >= 3 && rounds <= 12, `${rounds} rounds in twenty idle minutes`)
})

test('a tombstone is purged only after all replicas have it, however long a partition lasts', async () => {
  const cluster = await EventualCluster.create({ region: { tombstoneMs: 30_000 } })
  const [n1, n2, n3] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [
    ['kept', 'v'],
    ['gone', 'v'],
  ])
  await cluster.converge()
  cluster.world.partition(n1, n3)
  cluster.world.partition(n2, n3)
  await cluster.writeAt(n1, [['gone', undefined]])
  await cluster.world.advance(1_500_000)
  assert.deepEqual(await cluster.disk(n1), ['gone-', 'kept=v'], 'n3 lacks the tombstone')
  cluster.world.partition(n1, n3, false)
  cluster.world.partition(n2, n3, false)
  await cluster.world.advance(1_500_000)
  for (const name of cluster.names) assert.deepEqual(await cluster.disk(name), ['kept=v'])
})

test('a replica exits instead of sending a damaged row', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [['k', 'v']])
  await cluster.converge()
  const [key, record] = (await cluster.diskRows(n1))[0] as Row
  const { store } = cluster.node(n1)
  await promisify(store.commit.bind(store))([
    { type: 'put', key, value: copyBytes(record.subarray(0, -1)) },
  ])
  const request = { kind: 'fetch-rows', keys: [bytes('k')] } as const
  cluster
    .node(n2)
    .external(0)
    .ask(regionActor.ref(n1, String(FIRST)), request, 1000, () => {})
  await cluster.world.advance(100)
  assert.match(cluster.node(n1).fatalReason, /the checksum differs/)
})
