/** Splits under crashes: both resulting regions must serve their data on all nodes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionActor } from '../../../../src/actors/flaredb/region/protocol.ts'
import { type NodeName, peerId } from '../../../../src/base/ids.ts'
import { type Log, NOOP_LOG } from '../../../../src/base/ports.ts'
import { regionId } from '../../../../src/core/flaredb/region/types.ts'
import { shardOfKey } from '../../../../src/runtime/index.ts'
import {
  FIRST,
  put,
  RegionCluster,
  type RegionClusterOptions,
  rejectionOf,
  scanAll,
} from '../../../support/region-cluster.ts'
import { bytes, text } from '../../../support/requests.ts'

const CHILD = regionId(2)
const WORKERS = 2
assert.notEqual(shardOfKey('1', WORKERS), shardOfKey('2', WORKERS), 'on different shards')

/** The child gets the keys below `m`. */
const SPLIT = {
  type: 'split',
  keys: [bytes('m')],
  children: [{ region: CHILD, peers: [peerId(20), peerId(21), peerId(22)] }],
} as const

async function populatedCluster(
  overrides: Partial<RegionClusterOptions> = {},
): Promise<RegionCluster> {
  const cluster = new RegionCluster({ nodes: 3, workers: WORKERS, ...overrides })
  await cluster.bootstrap()
  for (const key of ['a', 'f', 'm', 'z']) await cluster.put(key, key)
  return cluster
}

async function assertBothServe(cluster: RegionCluster): Promise<void> {
  assert.deepEqual(await cluster.keys(CHILD), ['a', 'f'])
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'z'])
  await cluster.put('b', 'new', CHILD)
  await cluster.put('n', 'new', FIRST)
  assert.equal(await cluster.get('b', CHILD), 'new')
  assert.equal(await cluster.get('n', FIRST), 'new')
}

async function assertPeersAgree(cluster: RegionCluster): Promise<void> {
  await cluster.world.advance(2000)
  for (const region of [FIRST, CHILD]) {
    const states = cluster.names.map((name) => cluster.peer(name, region)?.state.meta())
    for (const state of states) assert.deepEqual(state, states[0])
  }
}

test('after a split both regions serve their keys, and the right one keeps the id', async () => {
  const cluster = await populatedCluster()
  const leader = await cluster.waitForServing()
  assert.equal(await cluster.sendStep(SPLIT), undefined)
  assert.equal(
    await cluster.waitForServing(CHILD),
    leader,
    'the child is led on the same node as its parent',
  )
  await assertBothServe(cluster)
  await assertPeersAgree(cluster)
  const descriptors = [FIRST, CHILD].map((item) => cluster.peer(leader, item)?.status.descriptor)
  assert.deepEqual(
    descriptors.map((item) => item?.epoch),
    [
      { version: 2, confVer: 1 },
      { version: 2, confVer: 1 },
    ],
  )
})

test('a pass of the garbage collector corrects the estimated size of a child', async () => {
  const cluster = await populatedCluster()
  const whole = cluster.peer(await cluster.waitForServing())?.state.size ?? assert.fail()
  await cluster.sendStep(SPLIT)
  const leader = await cluster.waitForServing(CHILD)
  const size = () => cluster.peer(leader, CHILD)?.state.size
  assert.equal(size()?.rows, whole.rows)
  const safePoint = await cluster.timestamp()
  cluster.send(regionActor.ref(leader, String(CHILD)), { kind: 'safe-point', safePoint })
  await cluster.world.advance(2000)
  assert.deepEqual(size(), { rows: whole.rows / 2, bytes: whole.bytes / 2 })
})

test('a pass of the garbage collector also corrects a size that is too low', async () => {
  const cluster = await populatedCluster()
  const leader = await cluster.waitForServing()
  const size = () => cluster.peer(leader)?.state.size
  const whole = size() ?? assert.fail()
  const [early, excess] = [await cluster.timestamp(), { rows: 1, bytes: 5 }]
  await cluster.write({ op: 'collect', safePoint: early, from: bytes(''), limit: 1, excess })
  assert.equal(size()?.rows, whole.rows - 1)
  const safePoint = await cluster.timestamp()
  cluster.send(regionActor.ref(leader, String(FIRST)), { kind: 'safe-point', safePoint })
  await cluster.world.advance(2000)
  assert.deepEqual(size(), whole)
})

test('a child garbage-collects versions that it inherited', async () => {
  const cluster = await populatedCluster()
  const old = await cluster.put('a', 'old')
  const last = await cluster.put('a', 'new')
  assert.ok(old.op === 'written' && last.op === 'written')
  await cluster.sendStep(SPLIT)
  const leader = await cluster.waitForServing(CHILD)
  const safePoint = last.version
  cluster.send(regionActor.ref(leader, `${CHILD}`), { kind: 'safe-point', safePoint })
  await cluster.until(
    () => cluster.peer(leader, CHILD)?.state.safePoint === safePoint,
    'GC has run',
  )
  const before = { ...scanAll, readTs: old.version }
  assert.deepEqual(await cluster.read(before, CHILD), { op: 'too-old', safePoint })
})

test('a request with the epoch before the split returns both regions', async () => {
  const cluster = await populatedCluster()
  const leader = await cluster.waitForServing()
  await cluster.sendStep(SPLIT)
  await cluster.waitForServing(CHILD)
  const error = rejectionOf(await cluster.tryRead(leader, scanAll, FIRST, 1))
  assert.ok(error?.reason === 'epoch')
  assert.deepEqual(
    error.regions.map(({ descriptor: { id, from, to } }) => [id, text(from), text(to)]),
    [
      [CHILD, '', 'm'],
      [FIRST, 'm', ''],
    ],
  )
  const outOfRange = { op: 'write', ops: [put('a', '2')], idempotencyKeys: [] } as const
  assert.equal(rejectionOf(await cluster.tryWrite(leader, outOfRange))?.reason, 'epoch')
})

test('a follower that was down during the split applies it after its restart', async () => {
  const cluster = await populatedCluster()
  const leader = await cluster.waitForServing()
  const down = cluster.names.find((name) => name !== leader) as NodeName
  cluster.crash(down)
  await cluster.sendStep(SPLIT)
  await assertBothServe(cluster)
  cluster.start(down)
  await cluster.until(() => cluster.peer(down, CHILD) !== undefined, 'the child is running')
  await assertPeersAgree(cluster)
})

/** Crashes all nodes once their disks have together committed this many more batches. */
function crashAllAfter(cluster: RegionCluster, batches: number): void {
  let remaining = batches
  cluster.onCommit = () => {
    if (remaining-- > 0) return true
    for (const name of cluster.names) cluster.crash(name)
    return false
  }
}

test('a split is atomic if all nodes crash at any batch', async () => {
  for (let batches = 0; batches < 12; batches++) {
    const cluster = await populatedCluster()
    await cluster.world.advance(500)
    crashAllAfter(cluster, batches)
    await cluster.sendStep(SPLIT).catch(() => {})
    await cluster.world.advance(3000)
    cluster.onCommit = undefined
    for (const name of cluster.names) cluster.start(name)
    await cluster.waitForServing()
    await cluster.world.advance(3000)
    const { version } = cluster.peer(await cluster.waitForServing())?.status.descriptor.epoch ?? {}
    if (version === 1) assert.deepEqual(await cluster.keys(), ['a', 'f', 'm', 'z'], `${batches}`)
    else await assertBothServe(cluster)
    if (version === 2) await assertPeersAgree(cluster)
  }
})

test('a follower that missed a split gets both regions by snapshot', async () => {
  const region = { logEntries: 10, keepEntries: 0 }
  const cluster = await populatedCluster({ region })
  const leader = await cluster.waitForServing()
  const down = cluster.names.find((name) => name !== leader) as NodeName
  await cluster.crashAndWaitForDetection(down)
  await cluster.sendStep(SPLIT)
  await assertBothServe(cluster)
  for (let i = 0; i < 30; i++) {
    await cluster.put('n', `${i}`, FIRST)
    await cluster.put('b', `${i}`, CHILD)
  }
  cluster.start(down)
  await cluster.until(() => cluster.peer(down, CHILD) !== undefined, 'the child is running')
  await assertPeersAgree(cluster)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), 2)
  for (const region of [FIRST, CHILD]) {
    const self = cluster.peer(down, region)?.status.self
    assert.equal(
      await cluster.sendStep({ type: 'transfer', to: self ?? peerId(0) }, region),
      undefined,
    )
    await cluster.until(() => cluster.peer(down, region)?.status.serving === true, 'it serves')
  }
  assert.deepEqual(await cluster.keys(CHILD), ['a', 'b', 'f'])
  assert.deepEqual(await cluster.keys(FIRST), ['m', 'n', 'z'])
})

test('a growing region splits repeatedly under load', async () => {
  const cluster = new RegionCluster({
    nodes: 3,
    workers: WORKERS,
    driver: true,
    region: { splitBytes: 20_000, maxBytes: 30_000 },
  })
  const first = await cluster.bootstrapByDriver()
  const value = 'v'.repeat(500)
  const written = new Set<string>()
  for (let i = 0; i < 200; i++) {
    const key = `key ${(i * 7919) % 1000}`
    await cluster.putAnywhere(key, value)
    written.add(key)
  }
  await cluster.world.advance(10_000)
  const regions = await cluster.routes(first.namespace)
  assert.ok(regions.length >= 4, `${regions.length} regions`)
  const found: string[] = []
  for (const { descriptor } of regions) found.push(...(await cluster.keys(descriptor.id)))
  assert.deepEqual(found, [...written].sort())
})

test('a region that stays hot splits at the median of its load', async () => {
  const cluster = new RegionCluster({
    nodes: 3,
    driver: true,
    region: { splitOps: 20 },
  })
  const first = await cluster.bootstrapByDriver()
  const key = (i: number): string => `key ${String(i % 20).padStart(2, '0')}`
  for (let i = 0; i < 2000 && (await cluster.routes(first.namespace)).length < 2; i++) {
    await cluster.putAnywhere(key(i), 'v')
    if (i % 10 === 0) await cluster.world.advance(100)
  }
  const regions = await cluster.routes(first.namespace)
  assert.equal(regions.length, 2)
  const splitKey = text(regions[1]?.descriptor.from ?? bytes(''))
  assert.ok(splitKey > key(4) && splitKey < key(15), splitKey)
})

test('an oversized region keeps trying to split although it rejects writes', async () => {
  const logged: string[] = []
  const log: Log = { ...NOOP_LOG, info: (_, message) => logged.push(message) }
  // Without a placement driver, the region gets no ids.
  const cluster = new RegionCluster({ nodes: 3, region: { splitBytes: 4096, maxBytes: 4096 }, log })
  await cluster.bootstrap()
  for (const key of ['a', 'b', 'c']) await cluster.put(key, 'v'.repeat(2000))
  const command = { op: 'write', ops: [put('d', '1')], idempotencyKeys: [] } as const
  const full = await cluster.tryWrite(await cluster.waitForServing(), command)
  assert.equal(rejectionOf(full)?.reason, 'busy')
  await cluster.world.advance(30_000)
  const attempts = logged.filter((message) => message === 'split abandoned')
  assert.ok(attempts.length >= 3, `${attempts.length} attempts`)
})

test('an oversized region with one key accepts writes again soon after its range changes', async () => {
  const cluster = new RegionCluster({ nodes: 3, region: { splitBytes: 4096, maxBytes: 4096 } })
  await cluster.bootstrap()
  await cluster.put('z', 'v'.repeat(4200))
  await cluster.world.advance(3000)
  assert.equal(await cluster.sendStep(SPLIT), undefined)
  await cluster.waitForServing(CHILD)
  await cluster.put('z', 'v'.repeat(4200))
  await cluster.world.advance(3000)
  const command = { op: 'write', ops: [put('z', '1')], idempotencyKeys: [] } as const
  const outcome = await cluster.tryWrite(await cluster.waitForServing(), command, FIRST, 2)
  assert.equal(rejectionOf(outcome), undefined)
})
