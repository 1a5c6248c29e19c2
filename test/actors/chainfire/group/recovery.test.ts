/** Catch-up and rejoin of Chainfire members: snapshots, membership changes and lost disks. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { groupActor } from '../../../../src/actors/chainfire/group/protocol.ts'
import { currentStateKeys, spareStaging } from '../../../../src/actors/chainfire/state-keys.ts'
import type { NodeName } from '../../../../src/base/ids.ts'
import { NOOP_LOG } from '../../../../src/base/ports.ts'
import { groupSection } from '../../../../src/storage/keyspace.ts'
import { CHAINFIRE, InlineCluster } from '../../../support/inline-cluster.ts'
import { read, write } from './helpers.ts'

const LIMITS = { compactEntries: 20, keepEntries: 5, snapshotChunkBytes: 2000, sliceRecords: 3 }

const readLocal = (cluster: InlineCluster, node: NodeName, key: string) =>
  read(cluster, node, key, { serializable: true })

/** Crashes a follower, then writes until the entries that it needs are compacted. */
async function withLaggingFollower() {
  const cluster = new InlineCluster({ nodes: 3, limits: LIMITS })
  const leader = await cluster.leader()
  const follower = cluster.names.find((name) => name !== leader) as NodeName
  await cluster.resolve(
    cluster.router(leader).write({ op: 'lease-grant', id: 9n, ttl: 600, owner: 'acme/shop' }),
  )
  cluster.crash(follower)
  // The leader retains a follower's entries until the follower is detected as down.
  await cluster.world.advance(2000)
  for (let i = 0; i < 120; i++) await write(cluster, leader, `key${i % 40}`, `value ${i}`)
  return { cluster, leader, follower }
}

function assertSameState(cluster: InlineCluster, a: NodeName, b: NodeName): void {
  const [one, other] = [cluster.group(a).kv, cluster.group(b).kv]
  assert.deepEqual(other.meta(), one.meta())
  assert.deepEqual([...other.leases()], [...one.leases()])
  other.checkInvariants()
}

/** Asserts that no rows of a staged snapshot or of a replaced state are left. */
async function assertNothingStaged(cluster: InlineCluster, node: NodeName): Promise<void> {
  const { store } = cluster.node(node)
  const current = currentStateKeys(CHAINFIRE, (key) => store.get(key))
  for (const range of spareStaging(CHAINFIRE, current).ranges) {
    const page = await new Promise((resolve) =>
      store.scan(range, { rows: 1, bytes: 1 }, (_, found) => resolve(found)),
    )
    assert.deepEqual(page, { rows: [], more: false })
  }
}

test('each snapshot writes its rows once, and the rows that it replaces are deleted', async () => {
  const { cluster, leader, follower } = await withLaggingFollower()
  for (const round of [1, 2, 3]) {
    const written: string[] = []
    cluster.onCommit = (name, ops) => {
      const puts = ops.filter(({ type, key }) => type === 'put' && groupSection(key) === 'R')
      if (name === follower) written.push(...puts.map(({ key }) => String(key.subarray(-12))))
      return true
    }
    cluster.start(follower)
    await cluster.world.advance(5000)
    assert.equal(cluster.marks.get('raft.snapshot-installed'), round)
    assert.ok(written.length > 0 && new Set(written).size === written.length)
    assertSameState(cluster, leader, follower)
    assert.equal(await readLocal(cluster, follower, 'key39'), 'value 119')
    await assertNothingStaged(cluster, follower)
    cluster.crash(follower)
    await cluster.world.advance(2000)
    for (let i = 0; i < 60; i++) await write(cluster, leader, 'other', `value ${i}`)
  }
})

test('a follower whose entries were compacted catches up by snapshot', async () => {
  const { cluster, leader, follower } = await withLaggingFollower()
  cluster.start(follower)
  await cluster.world.advance(5000)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), 1)
  assert.equal(await readLocal(cluster, follower, 'key39'), 'value 119')
  assertSameState(cluster, leader, follower)
  await write(cluster, follower, 'after', 'it follows')
  await cluster.world.advance(500)
  assertSameState(cluster, leader, follower)
  cluster.crash(follower)
  cluster.start(follower)
  await cluster.world.advance(2000)
  assertSameState(cluster, leader, follower)
})

test('writes during a snapshot transfer also reach the follower', async () => {
  const { cluster, leader, follower } = await withLaggingFollower()
  cluster.start(follower)
  for (let i = 0; i < 100; i++) {
    await write(cluster, leader, `key${i % 40}`, `later ${i}`)
    await cluster.world.advance(7)
  }
  await cluster.world.advance(5000)
  assert.equal(await readLocal(cluster, follower, 'key19'), 'later 99')
  assertSameState(cluster, leader, follower)
})

test('a follower recovers from a crash at any batch of a snapshot installation', async () => {
  let batches = 0
  for (let crashAt = 1; crashAt === 1 || batches >= crashAt - 1; crashAt++) {
    const { cluster, leader, follower } = await withLaggingFollower()
    batches = 0
    cluster.onCommit = (name) => {
      if (name !== follower) return true
      batches += 1
      if (batches === crashAt) cluster.crash(follower)
      return crashAt % 2 === 0 || batches !== crashAt
    }
    cluster.start(follower)
    await cluster.world.advance(5000)
    cluster.onCommit = undefined
    if (batches >= crashAt) cluster.start(follower)
    await cluster.world.advance(5000)
    assertSameState(cluster, leader, follower)
    await assertNothingStaged(cluster, follower)
    assert.ok(crashAt < 200)
  }
  assert.ok(batches > 8, `${batches} batches`)
})

test('leadership can be transferred', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  const group = groupActor.ref(leader, CHAINFIRE)
  await cluster.ask(leader, group, { kind: 'transfer-leader', node: undefined })
  await cluster.world.advance(1000)
  assert.notEqual(await cluster.leader(), leader)
  assert.ok(cluster.marks.has('raft.leader-transferred'))
})

test('a wiped node rejoins as a learner with a new id and is promoted', async () => {
  const cluster = new InlineCluster({ nodes: 3, limits: LIMITS })
  const leader = await cluster.leader()
  const wiped = cluster.names.find((name) => name !== leader) as NodeName
  for (let i = 0; i < 60; i++) await write(cluster, leader, `key${i % 40}`, `value ${i}`)
  cluster.wipe(wiped)
  cluster.start(wiped, { rejoin: true, incarnation: 'second' })
  await cluster.world.advance(12_000)
  const status = await cluster.status(leader)
  assert.deepEqual([...status.voters].sort(), cluster.names, inspect(status))
  assert.deepEqual(status.learners, [])
  assert.equal(await readLocal(cluster, wiped, 'key19'), 'value 59')
  assertSameState(cluster, leader, wiped)
  assert.equal(cluster.group(wiped).raft.status().self, 4)
  assert.ok(cluster.marks.has('raft.learner-promoted'))

  // It is a full voter: the group survives the loss of another.
  const other = cluster.names.find((name) => name !== leader && name !== wiped) as NodeName
  cluster.crash(other)
  await write(cluster, leader, 'still', 'here')
  cluster.crash(wiped)
  cluster.start(wiped, { incarnation: 'second' })
  cluster.start(other)
  await cluster.leader()
  assert.equal(await readLocal(cluster, leader, 'still'), 'here')
})

test('a wiped node that is started without --rejoin exits without voting', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  const [wiped, other] = cluster.names.filter((name) => name !== leader) as [NodeName, NodeName]
  await write(cluster, leader, 'kept', 'yes')
  cluster.crash(other)
  cluster.wipe(wiped)
  cluster.start(wiped, { incarnation: 'second' })
  await cluster.world.advance(10_000)
  assert.match(cluster.node(wiped).fatalReason, /knows n\d by another data directory.*--rejoin/)
  assert.notEqual((await cluster.status(leader)).role, 'leader', 'one vote of three is no majority')
})

test('messages from a member with a different data directory are rejected', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  const [other, copied] = cluster.names.filter((name) => name !== leader) as [NodeName, NodeName]
  cluster.crash(other)
  cluster.crash(copied)
  cluster.start(copied, { incarnation: 'a copy' })
  await cluster.world.advance(5000)
  assert.ok(cluster.marks.has('group.incarnation-rejected'))
  assert.match(cluster.node(copied).fatalReason, /another data directory/)
  assert.notEqual(
    (await cluster.status(leader)).role,
    'leader',
    'the rejected member does not count for the quorum',
  )
})

for (const [writes, source] of [
  [3, 'the log'],
  [60, 'a snapshot'],
] as const) {
  test(`a follower whose disk was rolled back under the same leader catches up from ${source}`, async () => {
    const warnings: string[] = []
    const log = { ...NOOP_LOG, warn: (_: object, message: string) => warnings.push(message) }
    const cluster = new InlineCluster({ nodes: 3, limits: LIMITS, log })
    const leader = await cluster.leader()
    const follower = cluster.names.find((name) => name !== leader) as NodeName
    await write(cluster, leader, 'key', 'old')
    const restore = await cluster.backUp(follower)
    for (let i = 0; i < writes; i++) await write(cluster, leader, 'key', 'new')
    await cluster.world.advance(500)
    restore()
    cluster.start(follower)
    await cluster.world.advance(5000)
    assert.equal(await cluster.leader(), leader)
    assert.equal(await readLocal(cluster, follower, 'key'), 'new')
    assert.match(warnings.join(), /acknowledged entries are missing/)
    assertSameState(cluster, leader, follower)
  })
}

test('a node exits if its data directory was replaced by a rejoin', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  const node = cluster.names.find((name) => name !== leader) as NodeName
  await write(cluster, leader, 'key', 'value')
  const restore = await cluster.backUp(node)
  cluster.wipe(node)
  cluster.start(node, { rejoin: true, incarnation: 'second' })
  await cluster.world.advance(12_000)
  restore()
  cluster.start(node)
  await cluster.world.advance(5000)
  assert.match(cluster.node(node).fatalReason, /another data directory/)
  await write(cluster, leader, 'key', 'later')
})
