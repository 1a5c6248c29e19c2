/** What gets lost on the way is found: after cuts, crashes and clocks that differ, all replicas come to the same. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeName } from '../../../src/base/ids.ts'
import { EventualCluster } from '../../support/eventual-cluster.ts'

type Three = [NodeName, NodeName, NodeName]

const many = (from: number, to: number, value: string) =>
  Array.from({ length: to - from }, (_, i) => [`key ${from + i}`, value] as const)

test('a replica that was cut off takes writes, and gives and gets what was missed', async () => {
  const cluster = await EventualCluster.with()
  const [n1, n2, n3] = cluster.names as Three
  await cluster.writeAt(n1, many(0, 300, 'before'))
  await cluster.alike()
  cluster.world.cut(n1, n3)
  cluster.world.cut(n2, n3)
  await cluster.writeAt(n3, many(0, 20, 'from n3'))
  await cluster.writeAt(n3, [['only n3', 'x']])
  await cluster.world.advance(1000)
  await cluster.writeAt(n1, many(10, 40, 'from n1'))
  await cluster.writeAt(n2, [['key 299', undefined]])
  await cluster.world.advance(4000)
  assert.ok((await cluster.eventualStatus(n1)).lagMs >= 3000, 'shown as lag')
  assert.equal(await cluster.readAt(n3, 'key 15'), 'from n3', 'it goes on for itself')
  cluster.world.cut(n1, n3, false)
  cluster.world.cut(n2, n3, false)
  await cluster.alike()
  assert.ok((cluster.marks.get('eventual.repaired') ?? 0) > 0)
  assert.equal(await cluster.readAt(n3, 'key 15'), 'from n1')
  assert.equal(await cluster.readAt(n1, 'key 5'), 'from n3')
  assert.equal(await cluster.readAt(n2, 'only n3'), 'x')
  assert.equal(await cluster.readAt(n3, 'key 299'), undefined)
  await cluster.world.advance(20_000)
  for (const name of cluster.names) assert.equal((await cluster.eventualStatus(name)).lagMs, 0)
})

test('what only one of two survivors had got comes to the other', async () => {
  const cluster = await EventualCluster.with()
  const [n1, n2, n3] = cluster.names as Three
  await cluster.alike()
  for (const other of [n1, n2]) cluster.world.cut(other, n3)
  await cluster.writeAt(n1, [['k', 'v']])
  await cluster.world.advance(300)
  cluster.crash(n1)
  assert.equal(await cluster.readAt(n3, 'k'), undefined)
  cluster.world.cut(n2, n3, false)
  await cluster.alike([n2, n3])
  assert.equal(await cluster.readAt(n3, 'k'), 'v')
})

test('a replica that comes back with its date set back gives later versions all the same', async () => {
  const cluster = await EventualCluster.with()
  const [n1, n2] = cluster.names as Three
  const { version } = await cluster.writeAt(n1, [['k', 'first']])
  await cluster.alike()
  for (const name of cluster.names) cluster.crash(name)
  cluster.world.clock.jumpWall(-60_000)
  for (const name of cluster.names) cluster.start(name)
  await cluster.serving()
  const again = await cluster.writeAt(n1, [['k', 'second']])
  assert.ok(again.version > version)
  await cluster.world.advance(1000)
  assert.equal(await cluster.readAt(n1, 'k'), 'second')
  await cluster.alike()
  assert.equal(await cluster.readAt(n2, 'k'), 'second')
})

test('replicas that agree have little to say', async () => {
  const cluster = await EventualCluster.with()
  const [n1] = cluster.names as Three
  await cluster.writeAt(n1, many(0, 1000, 'x'))
  await cluster.alike()
  await cluster.world.advance(20_000)
  const compared = cluster.marks.get('eventual.compared') ?? 0
  const rowsSeen: number[] = []
  cluster.onCommit = (_, ops) => {
    rowsSeen.push(ops.length)
    return true
  }
  await cluster.world.advance(1_300_000)
  const rounds = (cluster.marks.get('eventual.compared') ?? 0) - compared
  assert.ok(rounds >= 3 && rounds <= 12, `${rounds} rounds in twenty minutes of rest`)
})

test('a tombstone goes once all replicas have it, however long one was away', async () => {
  const cluster = await EventualCluster.with({ region: { tombstoneMs: 30_000 } })
  const [n1, n2, n3] = cluster.names as Three
  await cluster.writeAt(n1, [
    ['kept', 'v'],
    ['gone', 'v'],
  ])
  await cluster.alike()
  cluster.world.cut(n1, n3)
  cluster.world.cut(n2, n3)
  await cluster.writeAt(n1, [['gone', undefined]])
  await cluster.world.advance(1_500_000)
  assert.deepEqual(await cluster.disk(n1), ['gone-', 'kept=v'], 'n3 has not got it')
  cluster.world.cut(n1, n3, false)
  cluster.world.cut(n2, n3, false)
  await cluster.world.advance(1_500_000)
  for (const name of cluster.names) assert.deepEqual(await cluster.disk(name), ['kept=v'])
})
