/** When a leader holds its lease, and when a follower keeps out of elections. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionActor } from '../../../src/actors/flaredb/region/protocol.ts'
import { LeaderLease, withoutEarlyRound } from '../../../src/actors/raft-peer/leader-lease.ts'
import { ReadIndexQueue } from '../../../src/actors/raft-peer/read-index.ts'
import { peerId } from '../../../src/base/ids.ts'
import { FIRST, RegionCluster, scanAll } from '../../support/region-cluster.ts'

const [self, from] = [peerId(1), peerId(2)]
const common = { from, to: self, term: 2 }
const heartbeat = (round: number) =>
  ({ ...common, kind: 'heartbeat', commit: 0, round, quiesce: false }) as const
const vote = (transfer: boolean) =>
  ({ ...common, kind: 'vote', lastIndex: 0, lastTerm: 0, transfer }) as const

function setUp({ electionTicks = 10, forgottenMs = -Infinity } = {}) {
  const configuration = { voters: [self, from], outgoing: [], learners: [], autoLeave: false }
  const core = {
    self,
    role: 'leader',
    term: 2,
    isVoter: true,
    configuration,
    electionElapsed: 0,
    electionTimeout: electionTicks,
  } as const
  const lease = new LeaderLease(core, forgottenMs)
  lease.onRoundStarted(1, 0)
  assert.ok(!lease.isValid(0))
  lease.onRoundEnded(1, true)
  assert.ok(lease.isValid(0))
  return { core, lease }
}

test('a lease on a slow clock ends before the promise, whatever the election timeouts', () => {
  const leader = setUp({ electionTicks: 1000 }).lease
  const follower = setUp({ electionTicks: 3 }).lease
  follower.admits(heartbeat(1), 0)
  let endMs = 0
  while (follower.hasPromised(endMs)) endMs++
  assert.ok(!leader.isValid(Math.floor(0.8 * (endMs - 1))))
})

test('an election timeout does not end before the promise', () => {
  const { core, lease } = setUp({ forgottenMs: 0 })
  Object.assign(core, { role: 'follower', electionElapsed: 1, electionTimeout: 3 })
  assert.ok(!lease.holdsTick(20))
  Object.assign(core, { electionElapsed: 2 })
  assert.deepEqual([lease.holdsTick(399), lease.holdsTick(400)], [true, false])
})

test('a lease ends with its role, term or configuration', () => {
  const { configuration } = setUp().core
  for (const change of [{ role: 'follower' }, { term: 3 }, { configuration }, { isVoter: false }]) {
    const { core, lease } = setUp()
    Object.assign(core, change)
    assert.ok(!lease.isValid(0))
  }
})

test('no round restores the lease of a term in which a transfer began', () => {
  const { lease } = setUp()
  lease.onSend({ ...common, kind: 'timeout-now' })
  lease.onRoundStarted(2, 5000)
  lease.onRoundEnded(2, true)
  assert.ok(!lease.isValid(5000))
})

test('a new round or a restart, but not a repeated round, holds off votes other than for a transfer', () => {
  const { lease } = setUp({ forgottenMs: 0 })
  assert.ok(!lease.admits(vote(false), 399))
  lease.admits(heartbeat(1), 1000)
  lease.admits(heartbeat(1), 1300)
  assert.ok(!lease.admits(vote(false), 1399))
  assert.ok(lease.admits(vote(true), 1399))
  assert.ok(lease.admits(vote(false), 1400))
})

test("a region's leader serves reads without its followers only while its lease lasts", async () => {
  const cluster = new RegionCluster({ nodes: 3, driver: true })
  await cluster.bootstrapByDriver()
  await cluster.put('k', 'v')
  const leader = await cluster.waitForServing()
  const { id, epoch } = cluster.descriptorOf(FIRST, leader)
  const request = { kind: 'read', epoch, query: scanAll } as const
  const read = async () =>
    (await cluster.ask(leader, regionActor.ref(leader, String(id)), request)).ok
  assert.ok(await read())
  for (const name of cluster.names) if (name !== leader) cluster.crash(name)
  assert.ok(await read())
  await cluster.world.advance(300)
  assert.ok(!(await read()))
})

test('a read round is acknowledged only in a durable term', () => {
  assert.deepEqual(withoutEarlyRound(heartbeat(7), 1), heartbeat(0))
  assert.deepEqual(withoutEarlyRound(heartbeat(7), 2), heartbeat(7))
})

test('a backlog of reads begins in slices, in the order of arrival', () => {
  const reads = new ReadIndexQueue()
  const begun: number[] = []
  for (const [id, index] of [1, 1, 3, 2, 2].entries()) {
    const onReady = () => void begun.push(id)
    reads.addAt(index, { deadlineMs: 0, canRetry: () => false, onReady, onFailure: assert.fail })
  }
  assert.deepEqual([reads.onApplied(2, 3), begun], [true, [0, 1, 3]])
  assert.deepEqual([reads.onApplied(2, 3), begun, reads.size], [false, [0, 1, 3, 4], 1])
})

test('the reads of one turn queue one renewal', () => {
  const reads = new ReadIndexQueue()
  for (let i = 0; i < 3; i++) reads.requestRound()
  assert.deepEqual([reads.size, reads.startBatch()], [1, 1])
})
