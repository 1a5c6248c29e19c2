/** Merging two regions: one serves what both had, on all nodes, whatever falls in between; or both do as before. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import { type NodeName, peerId } from '../../src/base/ids.ts'
import { regionId, timestamp } from '../../src/core/region/types.ts'
import { DrivenCluster, LEFT, MergeCluster } from '../support/merging.ts'
import { FIRST, put, refusalOf, rowsOf, scanAll } from '../support/region-cluster.ts'
import { bytes } from '../support/requests.ts'

async function oneServes(cluster: MergeCluster, region = FIRST): Promise<void> {
  assert.deepEqual(await cluster.keys(region), ['a', 'f', 'm', 'z'])
  await cluster.put('b', 'new', region)
  await cluster.put('n', 'new', region)
  assert.equal(await cluster.get('b', region), 'new')
  assert.equal(await cluster.get('n', region), 'new')
}

async function bothServe(cluster: MergeCluster): Promise<void> {
  assert.deepEqual(await cluster.keys(LEFT), ['a', 'f'])
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'z'])
  await cluster.put('b', 'new', LEFT)
  await cluster.put('n', 'new', FIRST)
}

/** All replicas of a region know the same, in memory and on their disks. */
async function alike(cluster: MergeCluster, region = FIRST): Promise<void> {
  // What was written last may not have landed everywhere: nobody waits for it.
  const { from } = cluster.descriptorOf(region, await cluster.serving(region))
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

/** Its target has taken the source in there, too, and nothing is left of that. */
async function back(cluster: MergeCluster, name: NodeName): Promise<void> {
  await cluster.until(
    () => cluster.peer(name)?.state.absorbed !== undefined && cluster.isGone(LEFT),
    `${name} has taken the source in`,
  )
}

test('the target serves what both had, under a version above both; nothing is left of the source', async () => {
  const cluster = await MergeCluster.two()
  await cluster.merge()
  await oneServes(cluster)
  await alike(cluster)
  const { epoch, id } = cluster.descriptorOf(FIRST, await cluster.serving())
  assert.deepEqual({ id, epoch }, { id: FIRST, epoch: { version: 4, confVer: 1 } })
})

test('the right one may be the source as well', async () => {
  const cluster = await MergeCluster.two()
  await cluster.merge(FIRST, LEFT)
  await oneServes(cluster, LEFT)
  await alike(cluster, LEFT)
})

test('a merged region splits again, and its parts merge again', async () => {
  const cluster = await MergeCluster.two()
  await cluster.merge()
  const { peers } = cluster.descriptorOf(FIRST, await cluster.serving())
  const children = [{ region: 3, peers: peers.map(({ peer }) => peer + 30) }]
  const order = { order: 'split', keys: [bytes('f')], children } as never
  assert.equal(await cluster.order(order, FIRST), undefined)
  await cluster.serving(3 as never)
  await cluster.world.advance(500)
  await cluster.merge(3 as never, FIRST)
  await oneServes(cluster)
  await alike(cluster)
})

test('a sealed source takes no read, write or order, and says so as what passes', async () => {
  const cluster = await MergeCluster.two()
  await cluster.seal(LEFT, FIRST)
  const leader = await cluster.leading(LEFT)
  const write = { op: 'write', ops: [put('a', '2')], marks: [] } as const
  assert.equal(refusalOf(await cluster.tryWrite(leader, write, LEFT))?.reason, 'not-ready')
  assert.equal(refusalOf(await cluster.tryRead(leader, scanAll, LEFT))?.reason, 'not-ready')
  const transfer = { order: 'transfer', to: cluster.descriptorOf(LEFT, leader).peers[0]?.peer }
  assert.match(`${await cluster.direct(transfer as never, LEFT)}`, /sealed/)
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'z'], 'the target serves as before')
})

test('a source whose target moved on serves again once it is told', async () => {
  const cluster = await MergeCluster.two()
  await cluster.seal(LEFT, FIRST)
  assert.equal(await cluster.direct({ order: 'refuse-merge' }, FIRST), undefined)
  await cluster.world.advance(200)
  assert.match(`${await cluster.commit(LEFT, FIRST)}`, /epoch is another/)
  assert.equal(await cluster.direct({ order: 'rollback-merge' }, LEFT), undefined)
  await cluster.serving(LEFT)
  await bothServe(cluster)
  await alike(cluster, LEFT)
  await alike(cluster)
})

test('answers to marked writes are known by the region that they merged into', async () => {
  const cluster = await MergeCluster.two()
  const mark = { session: timestamp(1n), sequence: 1, answeredBelow: 1 }
  const write = { op: 'write', ops: [put('b', 'once')], marks: [mark] } as const
  const first = await cluster.write(write, LEFT)
  await cluster.merge()
  await cluster.put('b', 'later')
  assert.deepEqual(await cluster.write(write), first)
  assert.equal(await cluster.get('b'), 'later')
})

test('locks of the source stand in the way of readers of the target', async () => {
  const cluster = await MergeCluster.two()
  const { version } = (await cluster.put('a', '1', LEFT)) as { version: bigint }
  const locked = await cluster.write(
    {
      op: 'prewrite',
      start: timestamp(version),
      primary: bytes('a'),
      primaryNamespace: 1 as never,
      ttlMs: 60_000,
      mutations: [{ key: bytes('a'), action: 'put', value: bytes('2') }],
      onePhase: false,
    },
    LEFT,
  )
  assert.equal(locked.op, 'prewritten')
  await cluster.merge()
  const answer = await cluster.read({ op: 'get', keys: [bytes('a')], at: undefined, passing: [] })
  assert.equal(answer.op, 'locked')
  await alike(cluster)
})

test('a follower that was away since the source was sealed takes part when it comes back', async () => {
  const cluster = await MergeCluster.two()
  const away = await sealWithoutOne(cluster)
  await cluster.commit(LEFT, FIRST)
  await cluster.serving()
  await oneServes(cluster)
  cluster.start(away)
  await back(cluster, away)
  await alike(cluster)
})

test('a follower that missed the merge gets the wider region by a snapshot, in the place of both', async () => {
  const cluster = await MergeCluster.two({ region: { logEntries: 10, keepEntries: 0 } })
  const away = await sealWithoutOne(cluster)
  await cluster.commit(LEFT, FIRST)
  await oneServes(cluster)
  for (let i = 0; i < 30; i++) await cluster.put(i % 2 === 0 ? 'c' : 'o', `${i}`)
  cluster.start(away)
  await back(cluster, away)
  assert.ok((cluster.marks.get('raft.snapshot-installed') ?? 0) > 0)
  await alike(cluster)
})

test('a store that missed a merge, and a split behind it, gets what came of both', async () => {
  const cluster = await MergeCluster.two({ region: { logEntries: 10, keepEntries: 0 } })
  const away = await sealWithoutOne(cluster)
  await cluster.commit(LEFT, FIRST)
  await cluster.serving()
  const child = regionId(3)
  const children = [{ region: child, peers: [peerId(30), peerId(31), peerId(32)] }]
  assert.equal(
    await cluster.direct({ order: 'split', keys: [bytes('m')], children }, FIRST),
    undefined,
  )
  await cluster.serving(child)
  for (let i = 0; i < 30; i++) await cluster.put('o', `${i}`)
  cluster.start(away)
  await back(cluster, away)
  await cluster.until(() => cluster.peer(away, child) !== undefined, 'the child lives there, too')
  await alike(cluster, child)
})

test('a source that was away while its merge was taken back is like the others again', async () => {
  const cluster = await MergeCluster.two({ region: { logEntries: 10, keepEntries: 0 } })
  const away = await sealWithoutOne(cluster)
  await cluster.direct({ order: 'refuse-merge' }, FIRST)
  await cluster.world.advance(200)
  await cluster.direct({ order: 'rollback-merge' }, LEFT)
  await cluster.serving(LEFT)
  for (let i = 0; i < 30; i++) await cluster.put('c', `${i}`, LEFT)
  cluster.start(away)
  await cluster.until(() => cluster.marks.has('raft.snapshot-installed'), 'it gets a snapshot')
  await alike(cluster, LEFT)
})

/** The source is sealed; then a node falls that leads neither region. */
async function sealWithoutOne(cluster: MergeCluster): Promise<NodeName> {
  await cluster.seal(LEFT, FIRST)
  const leaders = [await cluster.leading(LEFT), await cluster.leading(FIRST)]
  const away = cluster.names.find((name) => !leaders.includes(name)) as NodeName
  await cluster.lose(away)
  return away
}

/** The disks take so many more batches, on all nodes together: then all nodes fall. */
function fallAfter(cluster: MergeCluster, batches: number): void {
  let left = batches
  cluster.onCommit = () => {
    if (left-- > 0) return true
    for (const name of cluster.names) cluster.crash(name)
    return false
  }
}

test('all nodes fall at any batch around a merge, and one region serves or two', async () => {
  for (let batches = 0; batches < 24; batches++) {
    const cluster = await MergeCluster.two()
    fallAfter(cluster, batches)
    await cluster.merge().catch(() => {})
    await cluster.world.advance(2000)
    cluster.onCommit = undefined
    for (const name of cluster.names) cluster.crash(name)
    for (const name of cluster.names) cluster.start(name)
    await cluster.serving()
    await cluster.world.advance(3000)
    const { from } = cluster.descriptorOf(FIRST, await cluster.serving())
    if (from.length > 0 && cluster.peer(await cluster.leading(LEFT), LEFT)?.state.sealedFor) {
      await cluster.until(
        () => cluster.names.some((it) => cluster.peer(it, LEFT)?.status.merge.sealedEverywhere),
        'a sealed source gathers its peers again',
      )
      await cluster.commit(LEFT, FIRST)
      await cluster.until(() => cluster.isGone(LEFT), `nothing is left of the source, ${batches}`)
    }
    if (cluster.isGone(LEFT)) await oneServes(cluster)
    else await bothServe(cluster)
    await alike(cluster)
  }
})

test('the driver merges two regions by hand, and moves replicas to where the target lies first', async () => {
  const cluster = await DrivenCluster.two({ nodes: 4 })
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const stores = left.peers.map(({ store }) => store)
  const free = cluster.names.find((name) => !stores.includes(name)) as NodeName
  const from = stores[0] as NodeName
  assert.equal((await cluster.act(left.id, { action: 'move', from, to: free })).kind, 'driver.done')
  await cluster.until(
    () => cluster.peer(free, left.id)?.status.role !== 'learner' && !cluster.peer(from, left.id),
    'the replica is moved',
  )
  await cluster.world.advance(3000)
  assert.equal(
    (await cluster.act(left.id, { action: 'merge', into: right.id })).kind,
    'driver.done',
  )
  const again = await cluster.act(right.id, { action: 'merge', into: left.id })
  assert.equal((again as { reason?: string }).reason, 'busy')
  const told = await cluster.explain(right.id)
  assert.match(told.verdicts.map(({ reason }) => reason).join(), /is merged into region/)
  const [one] = await cluster.regions(1)
  assert.deepEqual(await cluster.keys(one?.descriptor.id), ['a', 'f', 'm', 'z'])
  await cluster.until(
    () => cluster.names.every((name) => cluster.peer(name, left.id) === undefined),
    'nothing is left of the source',
  )
  await cluster.until(() => cluster.marks.has('driver.source-buried'), 'the driver knows')
})

test('small neighbours merge by themselves where the rule is on', async () => {
  const merge = { ...FLARE_OPTIONS.placement.merge, enabled: true, restMs: 3000 }
  const placement = { ...FLARE_OPTIONS.placement, merge }
  const cluster = await DrivenCluster.two({ flare: { ...FLARE_OPTIONS, placement } })
  const [one] = await cluster.regions(1)
  assert.deepEqual(await cluster.keys(one?.descriptor.id), ['a', 'f', 'm', 'z'])
})

test('a merge by hand begins at once, and its steps follow each other', async () => {
  const cluster = await DrivenCluster.two()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  await cluster.world.advance(3050)
  await cluster.act(left.id, { action: 'merge', into: right.id })
  await cluster.until(() => cluster.marks.has('driver.merged'), 'two regions are one', 250)
})

test('a source is taken in soon after the last store has sealed it', async () => {
  const cluster = await DrivenCluster.two()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const statuses = () => cluster.names.map((name) => cluster.peer(name, left.id)?.status)
  const late = cluster.names.find(
    (name) =>
      !cluster.peer(name, left.id)?.status.serving && !cluster.peer(name, right.id)?.status.serving,
  ) as NodeName
  await cluster.act(left.id, { action: 'merge', into: right.id })
  await cluster.until(() => statuses().some((it) => it?.merge.sealedFor !== undefined), 'sealed')
  cluster.crash(late)
  cluster.start(late)
  await cluster.until(() => statuses().some((it) => it?.merge.sealedEverywhere), 'everywhere')
  await cluster.until(() => cluster.marks.has('driver.merged'), 'two regions are one', 100)
})

test('a source that one store keeps from being sealed serves again', async () => {
  const cluster = await DrivenCluster.two()
  const [left, right] = (await cluster.regions(2)).map(({ descriptor }) => descriptor)
  assert.ok(left && right)
  const away = cluster.names.find(
    (name) =>
      !cluster.peer(name, left.id)?.status.serving && !cluster.peer(name, right.id)?.status.serving,
  ) as NodeName
  await cluster.act(left.id, { action: 'merge', into: right.id })
  await cluster.until(
    () => cluster.names.some((name) => cluster.peer(name, left.id)?.state.sealedFor !== undefined),
    'the source is being sealed',
  )
  cluster.crash(away)
  await cluster.until(() => {
    const served = cluster.names.filter((name) => cluster.peer(name, left.id)?.status.serving)
    return served.length > 0 || cluster.marks.has('driver.merged')
  }, 'it serves again, or became part of its target')
  cluster.start(away)
  await cluster.world.advance(20_000)
  const regions = await cluster.regions(cluster.marks.has('driver.merged') ? 1 : 2)
  const keys: string[] = []
  for (const { descriptor } of regions) keys.push(...(await cluster.keys(descriptor.id)))
  assert.deepEqual(keys, ['a', 'f', 'm', 'z'])
})
