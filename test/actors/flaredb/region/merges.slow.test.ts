/**
 * Merges are atomic under crashes: either the target serves both ranges or both regions serve as
 * before.
 */

// @covers merges src/{core,actors}/flaredb/{region,store}/*.ts

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS } from '../../../../src/actors/flaredb/options.ts'
import { storeActor } from '../../../../src/actors/flaredb/store/protocol.ts'
import { type NodeName, peerId } from '../../../../src/base/ids.ts'
import { namespaceId, regionId, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { DriverMergeCluster, LEFT, MergeCluster } from '../../../support/merge-cluster.ts'
import {
  FIRST,
  put,
  rejectionOf,
  replyOf,
  rowsOf,
  scanAll,
} from '../../../support/region-cluster.ts'
import { bytes } from '../../../support/requests.ts'

async function assertMergedServes(cluster: MergeCluster, region = FIRST): Promise<void> {
  assert.deepEqual(await cluster.keys(region), ['a', 'f', 'm', 'z'])
  await cluster.put('b', 'new', region)
  await cluster.put('n', 'new', region)
  assert.equal(await cluster.get('b', region), 'new')
  assert.equal(await cluster.get('n', region), 'new')
}

async function assertBothServe(cluster: MergeCluster): Promise<void> {
  assert.deepEqual(await cluster.keys(LEFT), ['a', 'f'])
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'z'])
  await cluster.put('b', 'new', LEFT)
  await cluster.put('n', 'new', FIRST)
}

/** Compares the state of a region's peers, in memory and on disk. */
async function assertPeersAgree(cluster: MergeCluster, region = FIRST): Promise<void> {
  // Lazy writes reach the disk only with a later batch.
  const { from } = cluster.descriptorOf(region, await cluster.waitForServing(region))
  const probe = from.length === 0 ? 'a~' : 'y~'
  for (const value of ['1', '2']) await cluster.put(probe, value, region)
  await cluster.world.advance(2000)
  const states = cluster.names.map((name) => cluster.peer(name, region)?.state)
  for (const state of states) {
    assert.deepEqual(state?.meta(), states[0]?.meta())
    assert.deepEqual(state?.sessions.records(), states[0]?.sessions.records())
    assert.equal(state?.locks.size, states[0]?.locks.size)
  }
  const isProbe = (row: string): boolean => row.includes(Buffer.from('~').toString('hex'), 12)
  const rows = await Promise.all(cluster.names.map((name) => rowsOf(cluster, name)))
  const disks = rows.map((disk) => disk.filter((row) => !isProbe(row.slice(0, 16))))
  for (const disk of disks) assert.deepEqual(disk, disks[0])
}

/** Waits until the node has applied the merge and destroyed the source. */
async function awaitMerged(cluster: MergeCluster, name: NodeName): Promise<void> {
  await cluster.until(
    () => cluster.peer(name)?.state.mergedSource !== undefined && cluster.isDestroyed(LEFT),
    `${name} has applied the merge`,
  )
}

test('the target serves both ranges under a higher version, and the source is destroyed', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  await cluster.merge()
  await assertMergedServes(cluster)
  await assertPeersAgree(cluster)
  const { epoch, id } = cluster.descriptorOf(FIRST, await cluster.waitForServing())
  assert.deepEqual({ id, epoch }, { id: FIRST, epoch: { version: 4, confVer: 1 } })
})

test('the right region can be the source', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  await cluster.merge(FIRST, LEFT)
  await assertMergedServes(cluster, LEFT)
  await assertPeersAgree(cluster, LEFT)
})

test('a merged region splits again, and its parts merge again', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  await cluster.merge()
  const { peers } = cluster.descriptorOf(FIRST, await cluster.waitForServing())
  const children = [{ region: regionId(3), peers: peers.map(({ peer }) => peerId(peer + 30)) }]
  const order = { type: 'split', keys: [bytes('f')], children } as const
  assert.equal(await cluster.sendStep(order, FIRST), undefined)
  await cluster.waitForServing(regionId(3))
  await cluster.world.advance(500)
  await cluster.merge(regionId(3), FIRST)
  await assertMergedServes(cluster)
  await assertPeersAgree(cluster)
})

test('a sealed source rejects reads and writes as retryable, and rejects operators', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  await cluster.seal(LEFT, FIRST)
  const leader = await cluster.waitForLeader(LEFT)
  const write = { op: 'write', ops: [put('a', '2')], idempotencyKeys: [] } as const
  assert.equal(rejectionOf(await cluster.tryWrite(leader, write, LEFT))?.reason, 'not-ready')
  assert.equal(rejectionOf(await cluster.tryRead(leader, scanAll, LEFT))?.reason, 'not-ready')
  const transfer = {
    type: 'transfer',
    to: cluster.descriptorOf(LEFT, leader).peers[0]!.peer,
  } as const
  assert.match(`${await cluster.sendStepToLeader(transfer, LEFT)}`, /sealed/)
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'z'], 'the target serves as before')
})

test('a source serves again after a rollback if the epoch of its target has changed', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  await cluster.seal(LEFT, FIRST)
  assert.equal(await cluster.sendStepToLeader({ type: 'refuse-merge' }, FIRST), undefined)
  await cluster.world.advance(200)
  assert.match(`${await cluster.commit(LEFT, FIRST)}`, /epoch mismatch/)
  assert.equal(await cluster.sendStepToLeader({ type: 'rollback-merge' }, LEFT), undefined)
  await cluster.waitForServing(LEFT)
  await assertBothServe(cluster)
  await assertPeersAgree(cluster, LEFT)
  await assertPeersAgree(cluster)
})

test('the target deduplicates retried writes that the source applied', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  const idempotencyKey = { session: timestamp(1n), sequence: 1, ackedBelow: 1 }
  const write = { op: 'write', ops: [put('b', 'once')], idempotencyKeys: [idempotencyKey] } as const
  const first = await cluster.write(write, LEFT)
  await cluster.merge()
  await cluster.put('b', 'later')
  assert.deepEqual(await cluster.write(write), first)
  assert.equal(await cluster.get('b'), 'later')
})

test('locks of the source block readers of the target', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  const { version } = (await cluster.put('a', '1', LEFT)) as { version: bigint }
  const locked = await cluster.write(
    {
      op: 'prewrite',
      startTs: timestamp(version),
      primary: bytes('a'),
      primaryNamespace: namespaceId(1),
      ttlMs: 60_000,
      mutations: [{ key: bytes('a'), action: 'put', value: bytes('2') }],
      onePhase: false,
    },
    LEFT,
  )
  assert.equal(locked.op, 'prewritten')
  await cluster.merge()
  const result = await cluster.read({
    op: 'get',
    keys: [bytes('a')],
    readTs: undefined,
    bypassTxns: [],
  })
  assert.equal(result.op, 'locked')
  await assertPeersAgree(cluster)
})

test('a follower that was down since PrepareMerge applies the merge after its restart', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  const down = await sealAndCrashFollower(cluster)
  await cluster.commit(LEFT, FIRST)
  await cluster.waitForServing()
  await assertMergedServes(cluster)
  cluster.start(down)
  await awaitMerged(cluster, down)
  await assertPeersAgree(cluster)
})

test('a snapshot replaces both regions on a follower that missed the merge', async () => {
  const cluster = await MergeCluster.withTwoRegions({ region: { logEntries: 10, keepEntries: 0 } })
  const down = await sealAndCrashFollower(cluster)
  await cluster.commit(LEFT, FIRST)
  await assertMergedServes(cluster)
  for (let i = 0; i < 30; i++) await cluster.put(i % 2 === 0 ? 'c' : 'o', `${i}`)
  cluster.start(down)
  await awaitMerged(cluster, down)
  assert.ok((cluster.marks.get('raft.snapshot-installed') ?? 0) > 0)
  await assertPeersAgree(cluster)
})

test('a store that missed a merge and a later split catches up with both', async () => {
  const cluster = await MergeCluster.withTwoRegions({ region: { logEntries: 10, keepEntries: 0 } })
  const down = await sealAndCrashFollower(cluster)
  await cluster.commit(LEFT, FIRST)
  await cluster.waitForServing()
  const child = regionId(3)
  const children = [{ region: child, peers: [peerId(30), peerId(31), peerId(32)] }]
  assert.equal(
    await cluster.sendStepToLeader({ type: 'split', keys: [bytes('m')], children }, FIRST),
    undefined,
  )
  await cluster.waitForServing(child)
  for (let i = 0; i < 30; i++) await cluster.put('o', `${i}`)
  cluster.start(down)
  await awaitMerged(cluster, down)
  await cluster.until(() => cluster.peer(down, child) !== undefined, 'the child is running')
  await assertPeersAgree(cluster, child)
})

test('a source peer that missed a rollback catches up by snapshot', async () => {
  const cluster = await MergeCluster.withTwoRegions({ region: { logEntries: 10, keepEntries: 0 } })
  const down = await sealAndCrashFollower(cluster)
  await cluster.sendStepToLeader({ type: 'refuse-merge' }, FIRST)
  await cluster.world.advance(200)
  await cluster.sendStepToLeader({ type: 'rollback-merge' }, LEFT)
  await cluster.waitForServing(LEFT)
  for (let i = 0; i < 30; i++) await cluster.put('c', `${i}`, LEFT)
  cluster.start(down)
  await cluster.until(() => cluster.marks.has('raft.snapshot-installed'), 'a snapshot is installed')
  await assertPeersAgree(cluster, LEFT)
})

test('a store keeps a source whose target is yet to come from a split, and destroys one whose target has gone', async () => {
  for (const isSplitPending of [true, false]) {
    const cluster = await MergeCluster.withTwoRegions()
    const name = await cluster.waitForServing()
    const right = cluster.descriptorOf(FIRST, name)
    const epoch = { ...right.epoch, version: right.epoch.version + Number(isSplitPending) }
    const target = { ...right, id: regionId(3), to: bytes('r'), epoch }
    await cluster.sendStepToLeader({ type: 'prepare-merge', target }, LEFT)
    await cluster.world.advance(1000)
    const request = {
      kind: 'destroy-merge-source',
      source: cluster.descriptorOf(LEFT, name),
      target: target.id,
    } as const
    const answer = rejectionOf(await cluster.ask(name, storeActor.ref(name, name), request))
    assert.match(
      `${answer}`,
      isSplitPending ? /has not applied the merge/ : /destroyed with its rows/,
    )
  }
})

/** Seals the source, then crashes and returns a node that leads neither region. */
async function sealAndCrashFollower(cluster: MergeCluster): Promise<NodeName> {
  await cluster.seal(LEFT, FIRST)
  const leaders = [await cluster.waitForLeader(LEFT), await cluster.waitForLeader(FIRST)]
  const down = cluster.names.find((name) => !leaders.includes(name)) as NodeName
  await cluster.crashAndWaitForDetection(down)
  return down
}

/** Crashes all nodes once their disks have together committed this many more batches. */
function crashAllAfter(cluster: MergeCluster, batches: number): void {
  let remaining = batches
  cluster.onCommit = () => {
    if (remaining-- > 0) return true
    for (const name of cluster.names) cluster.crash(name)
    return false
  }
}

test('a merge is atomic if all nodes crash at any batch', async () => {
  for (let batches = 0; batches < 24; batches++) {
    const cluster = await MergeCluster.withTwoRegions()
    crashAllAfter(cluster, batches)
    await cluster.merge().catch(() => {})
    await cluster.world.advance(2000)
    cluster.onCommit = undefined
    for (const name of cluster.names) cluster.crash(name)
    for (const name of cluster.names) cluster.start(name)
    await cluster.waitForServing()
    await cluster.world.advance(3000)
    const { from } = cluster.descriptorOf(FIRST, await cluster.waitForServing())
    if (
      from.length > 0 &&
      cluster.peer(await cluster.waitForLeader(LEFT), LEFT)?.state.mergeTarget
    ) {
      await cluster.until(
        () => cluster.names.some((item) => cluster.peer(item, LEFT)?.status.merge.sealedEverywhere),
        'all source peers have confirmed again',
      )
      await cluster.commit(LEFT, FIRST)
      await cluster.until(() => cluster.isDestroyed(LEFT), `the source is destroyed, ${batches}`)
    }
    if (cluster.isDestroyed(LEFT)) await assertMergedServes(cluster)
    else await assertBothServe(cluster)
    await assertPeersAgree(cluster)
  }
})

test('a manual merge first moves the source to the stores of the target', async () => {
  const cluster = await DriverMergeCluster.withTwoRegions({ nodes: 4 })
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const stores = left.peers.map(({ store }) => store)
  const free = cluster.names.find((name) => !stores.includes(name)) as NodeName
  const from = stores[0] as NodeName
  replyOf(await cluster.addOperator(left.id, { action: 'move', from, to: free }))
  await cluster.until(
    () => cluster.peer(free, left.id)?.status.role !== 'learner' && !cluster.peer(from, left.id),
    'the replica is moved',
  )
  await cluster.world.advance(3000)
  replyOf(await cluster.addOperator(left.id, { action: 'merge', into: right.id }))
  const secondMerge = await cluster.addOperator(right.id, { action: 'merge', into: left.id })
  assert.equal(rejectionOf(secondMerge)?.reason, 'busy')
  const explanation = await cluster.explain(right.id)
  assert.match(
    explanation.verdicts.map(({ reason }) => reason).join(),
    /merging region \d+ into region/,
  )
  const [merged] = await cluster.regions(1)
  assert.deepEqual(await cluster.keys(merged?.descriptor.id), ['a', 'f', 'm', 'z'])
  await cluster.until(
    () => cluster.names.every((name) => cluster.peer(name, left.id) === undefined),
    'the source is destroyed',
  )
  await cluster.until(
    () => cluster.marks.has('driver.source-destroyed'),
    'the driver has finished the merge',
  )
})

test('small adjacent regions merge automatically if merging is enabled', async () => {
  const merge = { ...FLARE_OPTIONS.placement.merge, enabled: true, cooldownMs: 3000 }
  const placement = { ...FLARE_OPTIONS.placement, merge }
  const cluster = await DriverMergeCluster.withTwoRegions({
    flare: { ...FLARE_OPTIONS, placement },
  })
  const [merged] = await cluster.regions(1)
  assert.deepEqual(await cluster.keys(merged?.descriptor.id), ['a', 'f', 'm', 'z'])
})

test('a manual merge starts immediately and does not pause between steps', async () => {
  const cluster = await DriverMergeCluster.withTwoRegions()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  await cluster.world.advance(3050)
  await cluster.addOperator(left.id, { action: 'merge', into: right.id })
  await cluster.until(() => cluster.marks.has('driver.merged'), 'the regions are merged', 250)
})

test('CommitMerge follows soon after the last peer has confirmed PrepareMerge', async () => {
  const cluster = await DriverMergeCluster.withTwoRegions()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const statuses = () => cluster.names.map((name) => cluster.peer(name, left.id)?.status)
  const late = cluster.names.find(
    (name) =>
      !cluster.peer(name, left.id)?.status.serving && !cluster.peer(name, right.id)?.status.serving,
  ) as NodeName
  await cluster.addOperator(left.id, { action: 'merge', into: right.id })
  await cluster.until(
    () => statuses().some((item) => item?.merge.mergeTarget !== undefined),
    'sealed',
  )
  cluster.crash(late)
  cluster.start(late)
  await cluster.until(
    () => statuses().some((item) => item?.merge.sealedEverywhere),
    'all source peers are sealed',
  )
  await cluster.until(() => cluster.marks.has('driver.merged'), 'the regions are merged', 100)
})

test('a source serves again if one store cannot confirm PrepareMerge', async () => {
  const cluster = await DriverMergeCluster.withTwoRegions()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const down = cluster.names.find(
    (name) =>
      !cluster.peer(name, left.id)?.status.serving && !cluster.peer(name, right.id)?.status.serving,
  ) as NodeName
  await cluster.addOperator(left.id, { action: 'merge', into: right.id })
  await cluster.until(
    () =>
      cluster.names.some((name) => cluster.peer(name, left.id)?.state.mergeTarget !== undefined),
    'the source is being sealed',
  )
  cluster.crash(down)
  await cluster.until(() => {
    const served = cluster.names.filter((name) => cluster.peer(name, left.id)?.status.serving)
    return served.length > 0 || cluster.marks.has('driver.merged')
  }, 'the source serves again or is merged')
  cluster.start(down)
  await cluster.world.advance(20_000)
  const regions = await cluster.regions(cluster.marks.has('driver.merged') ? 1 : 2)
  const keys: string[] = []
  for (const { descriptor } of regions) keys.push(...(await cluster.keys(descriptor.id)))
  assert.deepEqual(keys, ['a', 'f', 'm', 'z'])
})
