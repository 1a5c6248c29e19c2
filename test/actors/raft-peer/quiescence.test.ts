/** Idle groups stop ticking and rely on the failure detector. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { NodeName } from '../../../src/base/ids.ts'
import { InlineCluster } from '../../support/inline-cluster.ts'
import { put } from '../../support/requests.ts'

async function quiescentCluster(nodes: number, workers = 1) {
  const cluster = new InlineCluster({ nodes, workers })
  const leader = await cluster.leader()
  await cluster.world.advance(5000)
  for (const name of cluster.names) assert.ok((await cluster.status(name)).quiescent, name)
  return { cluster, leader }
}

async function write(cluster: InlineCluster, node: NodeName) {
  const outcome = await cluster.resolve(cluster.router(node).write(put('k', 'v')))
  assert.ok(outcome.ok, inspect(outcome))
}

test('an idle group quiesces, wakes for a write on any node and quiesces again', async () => {
  const { cluster } = await quiescentCluster(3)
  for (const name of cluster.names) await write(cluster, name)
  await cluster.world.advance(5000)
  for (const name of cluster.names) assert.ok((await cluster.status(name)).quiescent)
})

test('a quiescent group elects a new leader when its leader crashes', async () => {
  const { cluster, leader } = await quiescentCluster(3)
  cluster.crash(leader)
  await cluster.world.advance(4000)
  const next = await cluster.leader()
  assert.notEqual(next, leader)
})

test('a quiescent group notices a leader that restarts before it is reported as silent', async () => {
  const { cluster, leader } = await quiescentCluster(3)
  cluster.crash(leader)
  cluster.start(leader)
  await cluster.world.advance(5000)
  await write(cluster, await cluster.leader())
})

test('a follower that is down does not keep the group awake', async () => {
  const { cluster, leader } = await quiescentCluster(3)
  const follower = cluster.names.find((name) => name !== leader) as NodeName
  cluster.crash(follower)
  await cluster.world.advance(3000)
  await write(cluster, leader)
  await cluster.world.advance(5000)
  assert.ok((await cluster.status(leader)).quiescent)
  cluster.start(follower)
  await cluster.world.advance(4000)
  assert.equal((await cluster.status(follower)).revision, (await cluster.status(leader)).revision)
})

test('with two workers per node, the shards that host the group monitor each other', async () => {
  const { cluster, leader } = await quiescentCluster(3, 2)
  cluster.crash(leader)
  await cluster.world.advance(4000)
  await cluster.leader()
})

test('a leader that missed the return of a follower finds out from its messages', async () => {
  const { cluster, leader } = await quiescentCluster(3)
  const follower = cluster.names.find((name) => name !== leader) as NodeName
  const { raft } = cluster.group(leader)
  raft.step({ type: 'peer-down', peer: cluster.group(follower).raft.core.self })
  await write(cluster, leader)
  await cluster.world.advance(200)
  assert.equal(raft.core.down.size, 0)
})

test('a follower whose disk has stalled stays down although it answers heartbeats', async () => {
  const { cluster, leader } = await quiescentCluster(3)
  cluster.stallDisk(cluster.names.find((name) => name !== leader) as NodeName)
  await write(cluster, leader)
  await cluster.world.advance(2000)
  for (let i = 0; i < 10; i++) {
    await write(cluster, leader)
    await cluster.world.advance(200)
    assert.equal(cluster.group(leader).raft.core.down.size, 1)
  }
})
