/** Membership changes: peers are added, catch up, replace voters and are permanently destroyed. */

// @covers raft src/actors/flaredb/{region,store}/*.ts

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionGroup } from '../../../../src/actors/flaredb/peer-bootstrap.ts'
import { regionActor } from '../../../../src/actors/flaredb/region/protocol.ts'
import { storeActor } from '../../../../src/actors/flaredb/store/protocol.ts'
import { stagingRange } from '../../../../src/actors/raft-peer/snapshot-install.ts'
import { type NodeName, nodeName, peerId } from '../../../../src/base/ids.ts'
import { regionId } from '../../../../src/core/flaredb/region/types.ts'
import { FIRST, RegionCluster, rejectionOf, rowsOf } from '../../../support/region-cluster.ts'
import { bytes } from '../../../support/requests.ts'

const [n3, n4] = [nodeName('n3'), nodeName('n4')]
const NEW_PEER = peerId(13)
const add = { type: 'add-learner', peer: NEW_PEER, store: n4, incarnation: 'n4-first' } as const

async function regionOnThreeNodes(limits = {}): Promise<RegionCluster> {
  const cluster = new RegionCluster({ nodes: 4, workers: 2, limits })
  await cluster.bootstrap(cluster.names.slice(0, 3))
  for (let i = 0; i < 30; i++) await cluster.put(`k${i}`, `value ${i}`)
  return cluster
}

/** Adds a learner on n4 and waits until it has caught up. */
async function addLearner(cluster: RegionCluster): Promise<void> {
  assert.equal(await cluster.sendStep(add), undefined)
  const caughtUp = () =>
    cluster.peer(n4)?.state.appliedIndex ===
    cluster.peer(cluster.names[0] as NodeName)?.state.appliedIndex
  await cluster.until(caughtUp, 'the learner has caught up')
}

/** Swaps the roles of this node's voter and the new learner, then removes the former voter. */
async function replaceVoter(cluster: RegionCluster, name: NodeName): Promise<void> {
  const oldPeer = cluster.peer(name)?.status.self
  assert.ok(oldPeer !== undefined)
  const isLeader = (await cluster.waitForServing()) === name
  if (isLeader) await cluster.sendStep({ type: 'transfer', to: peerId(10) })
  await cluster.until(
    () => cluster.peer(name)?.status.role !== 'leader',
    'the leader has stepped down',
  )
  assert.equal(
    await cluster.sendStep({ type: 'switch', promote: [NEW_PEER], demote: [oldPeer] }),
    undefined,
  )
  const hasLeftJoint = () => {
    const { descriptor, joint } = cluster.peer(n4)?.status ?? {}
    return (
      joint === false && descriptor?.peers.find(({ peer }) => peer === oldPeer)?.role === 'learner'
    )
  }
  await cluster.until(hasLeftJoint, 'the joint configuration is left')
  assert.equal(await cluster.sendStep({ type: 'remove', peer: oldPeer }), undefined)
}

const rowsOn = async (cluster: RegionCluster, name: NodeName): Promise<number> =>
  (await rowsOf(cluster, name)).length

test('a new learner is created on its store and initialized by a snapshot', async () => {
  const cluster = await regionOnThreeNodes()
  await addLearner(cluster)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), 1)
  await cluster.put('later', 'too')
  await cluster.world.advance(500)
  const [first, second] = [cluster.names[0] as NodeName, n4].map((name) =>
    cluster.peer(name)?.state.meta(),
  )
  assert.deepEqual(first, second)
  assert.equal(await rowsOn(cluster, n4), await rowsOn(cluster, cluster.names[0] as NodeName))
})

test('a new peer takes no snapshot from before the split after which it was created', async () => {
  const cluster = await regionOnThreeNodes()
  const whole = cluster.descriptorOf(FIRST, await cluster.waitForServing())
  const { peer, store, incarnation } = add
  // As from a leader that had applied the split, and whose successor has not.
  const descriptor = {
    ...whole,
    from: bytes('k5'),
    epoch: { version: whole.epoch.version + 1, confVer: whole.epoch.confVer + 1 },
    peers: [...whole.peers, { peer, store, incarnation, role: 'learner' } as const],
  }
  await cluster.ask(n4, storeActor.ref(n4, n4), { kind: 'create-peer', descriptor, peer })
  assert.equal(await cluster.sendStep(add), undefined)
  await cluster.world.advance(5000)
  assert.equal(await rowsOn(cluster, n4), 0)

  const children = [{ region: regionId(2), peers: [20, 21, 22, 23].map(peerId) }]
  assert.equal(await cluster.sendStep({ type: 'split', keys: [bytes('k5')], children }), undefined)
  await cluster.until(() => cluster.marks.get('raft.snapshot-installed') === 2, 'both are there')
})

test('a voter is replaced by joint consensus, and its tombstone prevents its recreation', async () => {
  const cluster = await regionOnThreeNodes()
  await addLearner(cluster)
  await replaceVoter(cluster, n3)
  await cluster.until(() => cluster.peer(n3) === undefined, 'the removed peer is gone')
  assert.equal(await rowsOn(cluster, n3), 0)
  cluster.crash(n3)
  cluster.start(n3)
  await cluster.world.advance(1000)
  assert.equal(cluster.peer(n3), undefined)
  const descriptor = cluster.descriptorOf(FIRST, n4)
  const create = { kind: 'create-peer', descriptor, peer: peerId(12) } as const
  const error = rejectionOf(await cluster.ask(n3, storeActor.ref(n3, n3), create))
  assert.match(error ?? '', /peer 12 has a tombstone/)
  for (let i = 0; i < 30; i++) assert.equal(await cluster.get(`k${i}`), `value ${i}`)
})

test('a store can host the region again under a higher peer id', async () => {
  const cluster = await regionOnThreeNodes()
  await addLearner(cluster)
  await replaceVoter(cluster, n3)
  await cluster.until(() => cluster.peer(n3) === undefined, 'the removed peer is gone')
  const addAgain = { ...add, peer: peerId(14), store: n3, incarnation: 'n3-first' } as const
  assert.equal(await cluster.sendStep(addAgain), undefined)
  await cluster.until(
    () => (cluster.peer(n3)?.state.appliedIndex ?? 0) > 5,
    'the new peer has caught up',
  )
  assert.equal(await rowsOn(cluster, n3), 30)
})

test('a store that was down while its peer was removed and re-added creates the new peer', async () => {
  const cluster = await regionOnThreeNodes()
  await addLearner(cluster)
  if ((await cluster.waitForServing()) === n3)
    await cluster.sendStep({ type: 'transfer', to: peerId(10) })
  await cluster.until(
    () => cluster.peer(n3)?.status.role !== 'leader',
    'the leader has stepped down',
  )
  cluster.crash(n3)
  await cluster.sendStep({ type: 'switch', promote: [NEW_PEER], demote: [peerId(12)] })
  await cluster.world.advance(1000)
  await cluster.sendStep({ type: 'remove', peer: peerId(12) })
  await cluster.world.advance(1000)
  const addAgain = { ...add, peer: peerId(14), store: n3, incarnation: 'n3-first' } as const
  assert.equal(await cluster.sendStep(addAgain), undefined)
  cluster.start(n3)
  await cluster.until(() => cluster.peer(n3)?.status.self === peerId(14), 'the new peer runs')
  await cluster.world.advance(1000)
  assert.equal(await rowsOn(cluster, n3), 30)
})

test('a peer that was removed while down is destroyed after its restart', async () => {
  const cluster = await regionOnThreeNodes()
  await addLearner(cluster)
  const third = cluster.peer(n3)?.status.self
  if ((await cluster.waitForServing()) === n3) {
    await cluster.sendStep({ type: 'transfer', to: peerId(10) })
    await cluster.world.advance(1000)
  }
  cluster.crash(n3)
  await cluster.sendStep({
    type: 'switch',
    promote: [NEW_PEER],
    demote: [third as typeof NEW_PEER],
  })
  await cluster.world.advance(1000)
  assert.equal(
    await cluster.sendStep({ type: 'remove', peer: third as typeof NEW_PEER }),
    undefined,
  )
  await cluster.world.advance(1000)
  cluster.start(n3)
  await cluster.until(() => cluster.marks.has('region.peer-removed'), 'the peer is destroyed')
  assert.equal(await rowsOn(cluster, n3), 0)
})

test('a voter is not demoted while the majority would need a peer that its store lacks', async () => {
  const cluster = new RegionCluster({ nodes: 4, workers: 2 })
  await cluster.bootstrap(cluster.names.slice(0, 2))
  await cluster.put('key', 'value')
  cluster.crash(n4)
  await cluster.sendStep(add)
  await cluster.world.advance(1000)
  const leader = cluster.peer(await cluster.waitForServing())?.status.self
  const demote = [peerId(10), peerId(11)].filter((peer) => peer !== leader)
  const refusal = await cluster.sendStep({ type: 'switch', promote: [NEW_PEER], demote })
  assert.match(String(refusal), /too few of the new voters/)
  await cluster.put('key', 'still served')
})

test('no peer is created for an addition that is lost with its leader', async () => {
  const cluster = await regionOnThreeNodes()
  const leader = await cluster.waitForServing()
  const others = cluster.names.filter((name) => name !== leader && name !== n4)
  cluster.onCommit = (name) => {
    const learners = cluster.peer(leader)?.raft.core.configuration.learners
    if (!others.includes(name) || !learners?.includes(NEW_PEER)) return true
    cluster.crash(name)
    return false
  }
  await cluster.sendStep(add)
  await cluster.until(
    () => others.every((name) => cluster.node(name).ended),
    'only the leader has the entry',
  )
  await cluster.world.advance(700)
  cluster.crash(leader)
  cluster.onCommit = undefined
  for (const name of others) cluster.start(name)
  const newLeader = await cluster.waitForServing()
  cluster.start(leader)
  await cluster.world.advance(2000)
  assert.equal(cluster.peer(newLeader)?.status.descriptor.peers.length, 3)
  assert.equal(cluster.peer(n4), undefined)
})

test('a leader sends no snapshot to a learner before it has applied its addition', async () => {
  const cluster = await regionOnThreeNodes()
  const leader = await cluster.waitForServing()
  const others = cluster.names.filter((name) => name !== leader && name !== n4)
  const hasApplied = (name: NodeName) => cluster.peer(name)?.status.descriptor.peers.length === 4
  cluster.onCommit = (name) => {
    if (name === n4) cluster.world.partition(leader, n4)
    if (name === leader && hasApplied(leader)) for (const other of others) cluster.crash(other)
    return true
  }
  await cluster.sendStep(add)
  await cluster.until(() => cluster.peer(n4) !== undefined, 'the learner is created')
  cluster.crash(leader)
  const isLeader = (name: NodeName) => cluster.peer(name)?.status.role === 'leader'
  cluster.onCommit = (name) => {
    if (!others.includes(name) || isLeader(name) || !others.some(isLeader)) return true
    cluster.crash(name)
    return false
  }
  for (const name of others) cluster.start(name)
  await cluster.until(
    () => others.some((name) => cluster.node(name).ended),
    'the new leader has no quorum',
  )
  await cluster.world.advance(500)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), undefined)
  cluster.onCommit = undefined
  for (const name of cluster.names) if (cluster.node(name).ended) cluster.start(name)
  cluster.world.partition(leader, n4, false)
  await addLearner(cluster)
})

test('operators from a deposed placement driver are rejected', async () => {
  const cluster = await regionOnThreeNodes()
  const to = cluster.names.findIndex(
    (name) => name !== n4 && cluster.peer(name)?.status.role !== 'leader',
  )
  const transfer = { type: 'transfer', to: peerId(10 + to) } as const
  assert.equal(await cluster.sendStep(transfer, FIRST, 7), undefined)
  await cluster.world.advance(1000)
  assert.match((await cluster.sendStep(add, FIRST, 6)) ?? '', /superseded by term 7/)
  for (const name of cluster.names.slice(0, 3)) {
    assert.equal(cluster.peer(name)?.state.driverEpoch, 7)
  }
})

test('a snapshot is installed completely after a crash at any batch', async () => {
  let resumed = 0
  for (let batches = 0; batches < 40; batches++) {
    const cluster = await regionOnThreeNodes()
    let remaining = batches
    cluster.onCommit = (name) => {
      if (name !== n4 || remaining-- > 0) return true
      cluster.crash(n4)
      return false
    }
    await cluster.sendStep(add)
    await cluster.world.advance(1500)
    cluster.onCommit = undefined
    if (cluster.node(n4).ended) cluster.start(n4)
    await addLearner(cluster)
    assert.equal(await rowsOn(cluster, n4), 30, `crashed after ${batches} batches`)
    resumed += cluster.marks.get('region.install-resumed') ?? 0
  }
  assert.ok(resumed > 0, `some crash interrupted the installation`)
})

test('an interrupted snapshot transfer resumes where it stopped', async () => {
  const cluster = await regionOnThreeNodes({ snapshotChunkBytes: 200 })
  const leader = await cluster.waitForServing()
  // If only the leader lost its link, another voter would take over, and begin the snapshot again.
  const cutOff = (isCut: boolean): void => {
    for (const other of cluster.names) if (other !== n4) cluster.world.partition(other, n4, isCut)
  }
  let batches = 0
  cluster.onCommit = (name) => {
    if (name === n4 && ++batches === 8) cutOff(true)
    return true
  }
  await cluster.sendStep(add)
  await cluster.until(() => batches >= 8, 'half of the snapshot is staged')
  await cluster.world.advance(60_000)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), undefined)
  await cluster.put('meanwhile', 'written')
  cutOff(false)
  await addLearner(cluster)
  assert.equal(cluster.marks.get('region.snapshot-resumed'), 1)
  assert.equal(cluster.marks.get('raft.snapshot-installed'), 1)
  // Applied rows reach the disk with the next batch.
  await cluster.put('next', 'batch')
  await cluster.world.advance(500)
  assert.deepEqual([await rowsOn(cluster, leader), await rowsOn(cluster, n4)], [31, 31])
})

test('a new peer writes each version of its first snapshot once', async () => {
  const cluster = await regionOnThreeNodes()
  let writes = 0
  cluster.onCommit = (name, ops) => {
    if (name === n4) writes += ops.filter(({ key }) => Buffer.from(key).includes('k17')).length
    return true
  }
  await addLearner(cluster)
  assert.equal(writes, 1)
})

test('a new peer that restarts deletes the part of a snapshot that it has received', async () => {
  const cluster = await regionOnThreeNodes({ snapshotChunkBytes: 200 })
  let batches = 0
  cluster.onCommit = (name) => {
    if (name === n4 && ++batches === 8)
      for (const other of cluster.names.slice(0, 3)) cluster.world.partition(other, n4)
    return true
  }
  await cluster.sendStep(add)
  await cluster.until(() => batches >= 8, 'half of the snapshot is staged')
  assert.ok((await rowsOn(cluster, n4)) > 0)
  cluster.crash(n4)
  cluster.start(n4)
  await cluster.world.advance(1000)
  assert.equal(await rowsOn(cluster, n4), 0)
})

test('a peer that is destroyed during a snapshot transfer deletes the staged rows', async () => {
  const cluster = await regionOnThreeNodes({ snapshotChunkBytes: 200 })
  const leader = await cluster.waitForServing()
  const staged = async () => [
    ...(await rowsOf(cluster, n4, stagingRange(regionGroup(FIRST)))),
    ...(await rowsOf(cluster, n4)),
  ]
  let batches = 0
  cluster.onCommit = (name) => {
    if (name === n4 && ++batches === 8) cluster.world.partition(leader, n4)
    return true
  }
  await cluster.sendStep(add)
  await cluster.until(() => batches >= 8, 'half of the snapshot is staged')
  assert.notDeepEqual(await staged(), [])
  assert.equal(await cluster.sendStep({ type: 'remove', peer: NEW_PEER }), undefined)
  const descriptor = cluster.descriptorOf(FIRST, leader)
  cluster.send(regionActor.ref(n4, String(FIRST)), { kind: 'removed', descriptor })
  await cluster.until(() => cluster.peer(n4) === undefined, 'the removed peer is gone')
  assert.deepEqual(await staged(), [])
})
