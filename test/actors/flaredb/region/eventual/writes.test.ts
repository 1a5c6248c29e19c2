/** Client reads and writes on the replicas of an eventual region. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionActor } from '../../../../../src/actors/flaredb/region/protocol.ts'
import type { NodeName } from '../../../../../src/base/ids.ts'
import { unpackRows } from '../../../../../src/core/flaredb/region/packed-rows.ts'
import { EventualCluster } from '../../../../support/eventual-cluster.ts'
import { put, rejectionOf, scanAll } from '../../../../support/region-cluster.ts'
import { bytes, text } from '../../../../support/requests.ts'

type ThreeNodes = [NodeName, NodeName, NodeName]

test('any replica accepts a write, and all replicas have it within a second', async () => {
  const cluster = await EventualCluster.create()
  for (const name of cluster.names) {
    await cluster.writeAt(name, [[`at ${name}`, name]])
    assert.equal(await cluster.readAt(name, `at ${name}`), name, 'a replica reads its own write')
  }
  await cluster.world.advance(1000)
  const all = ['at n1=n1', 'at n2=n2', 'at n3=n3']
  for (const name of cluster.names) assert.deepEqual(await cluster.disk(name), all)
  for (const name of cluster.names) assert.equal((await cluster.eventualStatus(name)).lagMs, 0)
})

test('the last write or delete of a key wins, whichever replica accepted it', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2, n3] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [['k', 'first']])
  await cluster.world.advance(500)
  await cluster.writeAt(n2, [['k', 'second']])
  await cluster.world.advance(500)
  assert.equal(await cluster.readAt(n1, 'k'), 'second')
  await cluster.writeAt(n3, [['k', undefined]])
  await cluster.converge()
  assert.equal(await cluster.readAt(n1, 'k'), undefined)
  assert.deepEqual(await cluster.disk(n1), ['k-'])
})

test('concurrent writes of a key on all replicas converge to one value', async () => {
  const cluster = await EventualCluster.create()
  await Promise.all(
    cluster.names.flatMap((name) =>
      ['a', 'b', 'c'].map((value) => cluster.tryWriteAt(name, [['k', `${name} ${value}`]])),
    ),
  )
  await cluster.converge()
  const [n1] = cluster.names as ThreeNodes
  assert.match(
    (await cluster.readAt(n1, 'k')) ?? '',
    /^n\d c$/,
    'the last write of one replica wins',
  )
})

test('a write exceeds the version that the client has read, unless that is far in the future', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2] = cluster.names as ThreeNodes
  const { version } = await cluster.writeAt(n1, [['k', 'read']])
  const ahead = (version + (400n << 16n)) as typeof version
  const next = await cluster.writeAt(n2, [['k', 'written']], { after: ahead })
  assert.ok(next.version > ahead)
  const far = (version + (60_000n << 16n)) as typeof version
  const rejected = await cluster.tryWriteAt(n2, [['k', 'never']], { after: far })
  assert.equal(rejectionOf(rejected)?.reason, 'future-version')
  await cluster.converge()
  assert.equal(await cluster.readAt(n1, 'k'), 'written')
})

test('the last operation on a key in a batch wins, and the reply tells which keys existed', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [['b', 'old']])
  const { existed } = await cluster.writeAt(
    n1,
    [
      ['a', 'one'],
      ['b', undefined],
      ['a', 'two'],
    ],
    { checkExisting: true },
  )
  assert.deepEqual(existed, [false, true, false])
  await cluster.converge()
  assert.deepEqual(await cluster.disk(n2), ['a=two', 'b-'])
})

test('expired and deleted rows are hidden from gets and scans', async () => {
  const cluster = await EventualCluster.create()
  const [n1, n2] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [['short', 'x']], { ttlMs: 5000 })
  await cluster.writeAt(n1, [
    ['a', '1'],
    ['b', '2'],
    ['c', '3'],
    ['d', undefined],
  ])
  await cluster.converge()
  assert.equal(await cluster.readAt(n2, 'short'), 'x')
  await cluster.world.advance(6000)
  assert.equal(await cluster.readAt(n2, 'short'), undefined)
  const scan = async (overrides: object) => {
    const query = { op: 'scan', from: bytes(''), to: bytes(''), limit: 2, reverse: false } as const
    const result = await cluster.queryAt(n2, { ...query, keysOnly: false, ...overrides })
    assert.ok(result.op === 'scan')
    return {
      rows: unpackRows(result.rows).map(({ key, value }) => `${text(key)}=${text(value)}`),
      next: result.next && text(result.next),
    }
  }
  assert.deepEqual(await scan({}), { rows: ['a=1', 'b=2'], next: 'b\0' })
  assert.deepEqual(await scan({ from: bytes('b\0') }), { rows: ['c=3'], next: undefined })
  assert.deepEqual(await scan({ reverse: true }), { rows: ['c=3', 'b=2'], next: 'b' })
  assert.deepEqual(await scan({ reverse: true, to: bytes('b') }), {
    rows: ['a=1'],
    next: undefined,
  })
})

test('an eventual region rejects strong requests and stale epochs', async () => {
  const cluster = await EventualCluster.create()
  const [n1] = cluster.names as ThreeNodes
  const command = { op: 'write', ops: [put('k', 'v')], idempotencyKeys: [] } as const
  assert.equal(rejectionOf(await cluster.tryWrite(n1, command))?.reason, 'eventual-namespace')
  assert.equal(rejectionOf(await cluster.tryRead(n1, scanAll))?.reason, 'eventual-namespace')
  const stale = await cluster.tryWriteAt(n1, [['k', 'v']], { version: 0 })
  assert.equal(rejectionOf(stale)?.reason, 'epoch')
})

/** Gives a replica the quota of its namespace, as the placement driver would. */
async function limitKeys(cluster: EventualCluster, node: NodeName, max: number): Promise<void> {
  const { namespace, id } = cluster.peer(node)?.status.descriptor ?? assert.fail()
  const quota = { namespace, name: 'cache', bytes: { max: 0, used: 0 }, keys: { max, used: 0 } }
  const { external } = cluster.node(node).shard(0)
  external.send(regionActor.ref(node, `${id}`), { kind: 'quota', quota })
  await cluster.world.advance(10)
}

for (const restarts of [false, true]) {
  test(`a deleted key counts again once it is written, ${restarts ? 'after' : 'without'} a restart`, async () => {
    const cluster = await EventualCluster.create({ nodes: 1 })
    const [n1] = cluster.names as ThreeNodes
    for (const key of ['a', 'b']) await cluster.writeAt(n1, [[key, undefined]])
    await cluster.world.advance(140_000)
    if (restarts) {
      cluster.crash(n1)
      cluster.start(n1)
      await cluster.world.advance(10_000)
    }
    await limitKeys(cluster, n1, 2)
    for (const key of ['a', 'b']) await cluster.writeAt(n1, [[key, 'v']])
    assert.equal((await cluster.tryWriteAt(n1, [['c', 'v']])).ok, false)
  })
}

for (const nodes of [1, 3]) {
  test(`expired and deleted keys free the quota of ${nodes} replicas, and live keys stay`, async () => {
    const cluster = await EventualCluster.create({ nodes })
    const [n1] = cluster.names as ThreeNodes
    await cluster.writeAt(n1, [['expires', 'v']], { ttlMs: 1000 })
    await cluster.writeAt(n1, [['lasts', 'v']], { ttlMs: 3_600_000 })
    await cluster.writeAt(n1, [['deleted', undefined]])
    await limitKeys(cluster, n1, 2)
    assert.equal((await cluster.tryWriteAt(n1, [['new', 'v']])).ok, false)
    await cluster.world.advance(140_000)
    await cluster.writeAt(n1, [['new', 'v']])
    await cluster.converge()
    assert.deepEqual(await cluster.disk(n1), ['deleted-', 'expires-', 'lasts=v', 'new=v'])
  })
}

test('a replica that runs alone with a wrong date destroys no live key', async () => {
  const cluster = await EventualCluster.create({ nodes: 3 })
  const [n1] = cluster.names as ThreeNodes
  await cluster.writeAt(n1, [['lasts', 'v']], { ttlMs: 3_600_000 })
  await cluster.converge()
  for (const name of cluster.names) cluster.crash(name)
  cluster.world.clock.jumpWall(7_200_000)
  cluster.start(n1)
  await cluster.world.advance(150_000)
  assert.deepEqual(await cluster.disk(n1), ['lasts=v'])
})

test('one region accepts as many keys as one call may have', async () => {
  const cluster = await EventualCluster.create({ nodes: 1 })
  const [n1] = cluster.names as ThreeNodes
  await cluster.writeAt(
    n1,
    Array.from({ length: 10_240 }, (_, i) => [`k${i}`, 'v'] as const),
  )
  assert.equal(await cluster.readAt(n1, 'k10239'), 'v')
})
