/** Replicas that come and go: a newcomer serves once it has all, and whoever goes leaves nothing behind that others lack. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLACEMENT_DRIVER } from '../../../src/actors/flaredb/options.ts'
import { type NodeName, nodeName, peerId } from '../../../src/base/ids.ts'
import type { Actor, ActorKind } from '../../../src/runtime/actor.ts'
import type { DriverRoutesAre } from '../../../src/wire/messages/driver.ts'
import { EVENTUAL, EventualCluster } from '../../support/eventual-cluster.ts'
import { FIRST, refusalOf } from '../../support/region-cluster.ts'

const n4 = nodeName('n4')
const NEW = peerId(13)
const rows = Array.from({ length: 700 }, (_, i) => [`key ${1000 + i}`, `value ${i}`] as const)

/** Its driver gives no orders, but knows who has the region. */
async function overThree(): Promise<EventualCluster> {
  const routing: Actor = {
    receive(input, context) {
      if (input.type !== 'message' || input.message.kind !== 'driver.routes') return
      const leader = cluster.names.find((name) => cluster.peer(name)?.status.serving)
      const descriptor = leader && cluster.peer(leader)?.status.descriptor
      const regions = descriptor === undefined ? [] : [{ descriptor, leader }]
      const are: DriverRoutesAre = { kind: 'driver.routes-are', regions }
      if (input.question !== undefined) context.answer(input.question, are)
    },
  }
  const watchKind = (kind: ActorKind): ActorKind =>
    kind.kind === PLACEMENT_DRIVER ? { ...kind, create: () => routing } : kind
  const cluster = new EventualCluster({ nodes: 4, watchKind })
  await cluster.found(cluster.names.slice(0, 3), EVENTUAL)
  await cluster.serving()
  await cluster.writeAt(cluster.names[0] as NodeName, rows)
  await cluster.alike(cluster.names.slice(0, 3))
  return cluster
}

async function joined(cluster: EventualCluster): Promise<void> {
  const add = { order: 'add-learner', peer: NEW, store: n4, incarnation: 'n4-first' } as const
  assert.equal(await cluster.order(add), undefined)
  await cluster.until(() => cluster.peer(n4)?.status.eventual?.synced === true, 'n4 is synced')
}

test('a newcomer gets all rows beside the snapshot, and serves and counts as caught up only then', async () => {
  const cluster = await overThree()
  const [n1] = cluster.names as [NodeName]
  const add = { order: 'add-learner', peer: NEW, store: n4, incarnation: 'n4-first' } as const
  for (const name of cluster.names.slice(0, 3)) cluster.world.cut(name, n4)
  assert.equal(await cluster.order(add), undefined)
  const leader = await cluster.serving()
  const stateOfNew = () =>
    cluster.peer(leader)?.status.followers.find(({ peer }) => peer === NEW)?.state
  await cluster.world.advance(1000)
  assert.notEqual(stateOfNew(), 'replicate')
  for (const name of cluster.names.slice(0, 3)) cluster.world.cut(name, n4, false)
  await cluster.until(() => cluster.peer(n4)?.status.eventual !== undefined, 'n4 knows its mode')
  if (cluster.peer(n4)?.status.eventual?.synced === false) {
    const early = await cluster.tryWriteAt(n4, [['early', 'x']])
    assert.equal(refusalOf(early)?.reason, 'not-ready')
  }
  await cluster.until(() => stateOfNew() === 'replicate', 'it counts as caught up')
  assert.equal(await cluster.readAt(n4, 'key 1600'), 'value 600')
  await cluster.writeAt(n4, [['at n4', 'x']])
  await cluster.alike()
  assert.equal(await cluster.readAt(n1, 'at n4'), 'x')
})

test('a replica that was cut off and removed hands over what it alone had, and then has nothing', async () => {
  const cluster = await overThree()
  const [n1, n2, n3] = cluster.names as [NodeName, NodeName, NodeName]
  await joined(cluster)
  for (const other of [n2, n3, n4]) cluster.world.cut(n1, other)
  await cluster.writeAt(n1, [
    ['only n1', 'acknowledged'],
    ['key 1005', undefined],
  ])
  await cluster.until(
    () => [n2, n3, n4].some((name) => cluster.peer(name)?.status.serving),
    'another leads',
  )
  const order = async (wanted: Parameters<EventualCluster['order']>[0]) => {
    const leader = [n2, n3, n4].find((name) => cluster.peer(name)?.status.serving) as NodeName
    const { epoch } = cluster.peer(leader)?.status.descriptor ?? assert.fail()
    const message = { kind: 'region.order', driverEpoch: 1, epoch, order: wanted } as const
    await cluster.askAt(leader, 'region', String(FIRST), message)
    await cluster.world.advance(2000)
  }
  await order({ order: 'switch', promote: [NEW], demote: [peerId(10)] })
  await order({ order: 'remove', peer: peerId(10) })
  for (const other of [n2, n3, n4]) cluster.world.cut(n1, other, false)
  await cluster.until(() => (cluster.marks.get('eventual.handed-over') ?? 0) > 0, 'handed over')
  await cluster.until(() => cluster.peer(n1) === undefined, 'the peer goes')
  await cluster.world.advance(2000)
  assert.deepEqual(await cluster.disk(n1), [])
  await cluster.alike([n2, n3, n4])
  assert.equal(await cluster.readAt(n2, 'only n1'), 'acknowledged')
  assert.equal(await cluster.readAt(n3, 'key 1005'), undefined)
  assert.equal(await cluster.readAt(n4, 'key 1006'), 'value 6')
})
