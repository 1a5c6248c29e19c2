/** Configuration changes, and when a leader may propose them (chapter 4). */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { quorumsIntersect } from '../../../sim/engine/checkers/quorums.ts'
import { peerId } from '../../../src/base/ids.ts'
import {
  decodeConfiguration,
  encodeConfiguration,
  leaveJoint,
  nextConfiguration,
} from '../../../src/core/raft/configuration.ts'
import type { Configuration, MembershipStep } from '../../../src/core/raft/types.ts'
import { configurationOf, ids, Network } from './network.ts'

const step = (type: MembershipStep['type'], peer: number): MembershipStep => ({
  type,
  peer: peerId(peer),
})
const change = (...steps: MembershipStep[]) =>
  ({ type: 'change', steps, explicitLeave: false }) as const

const applySteps = (current: Configuration, ...steps: MembershipStep[]) => {
  const result = nextConfiguration(current, change(...steps))
  return result.ok ? result.configuration : result.reason
}

test('changing one voter takes one step, and changing several uses a joint configuration', () => {
  const three = configurationOf([1, 2, 3])
  assert.deepEqual(applySteps(three, step('add-voter', 4)), configurationOf([1, 2, 3, 4]))
  assert.deepEqual(applySteps(three, step('remove', 2)), configurationOf([1, 3]))
  assert.deepEqual(applySteps(three, step('add-learner', 4)), configurationOf([1, 2, 3], [4]))
  const joint = { ...configurationOf([1, 3, 4]), outgoing: ids(1, 2, 3), autoLeave: true }
  assert.deepEqual(applySteps(three, step('add-voter', 4), step('remove', 2)), joint)
  assert.deepEqual(leaveJoint(joint), configurationOf([1, 3, 4]))
})

test('a voter demoted in a joint change votes until the joint configuration ends', () => {
  const joint = applySteps(configurationOf([1, 2, 3]), step('add-voter', 4), step('add-learner', 3))
  assert.deepEqual(joint, {
    voters: ids(1, 2, 4),
    outgoing: ids(1, 2, 3),
    learners: ids(3),
    autoLeave: true,
  })
})

test('invalid changes are rejected with a reason', () => {
  const one = configurationOf([1])
  assert.equal(applySteps(one, step('remove', 1)), 'no-voters')
  assert.equal(applySteps(one, step('add-voter', 1)), 'nothing-to-change')
  assert.equal(applySteps(one, step('remove', 9)), 'nothing-to-change')
  assert.equal(applySteps(one, step('add-voter', 2), step('remove', 2)), 'nothing-to-change')
  assert.deepEqual(nextConfiguration(one, { type: 'leave-joint' }), {
    ok: false,
    reason: 'not-joint',
  })
  const joint = { ...one, outgoing: ids(2, 3) }
  assert.equal(applySteps(joint, step('add-voter', 4)), 'already-joint')
})

const steps = fc.array(
  fc.record({
    type: fc.constantFrom('add-voter', 'add-learner', 'remove'),
    peer: fc.integer({ min: 1, max: 6 }).map(peerId),
  }) as fc.Arbitrary<MembershipStep>,
  { minLength: 1, maxLength: 4 },
)

test('the quorums before and after any change intersect', () => {
  const voters = fc.uniqueArray(fc.integer({ min: 1, max: 6 }), { minLength: 1, maxLength: 5 })
  fc.assert(
    fc.property(voters, steps, (before, wanted) => {
      const current = configurationOf(before)
      const result = nextConfiguration(current, change(...wanted))
      if (!result.ok) return
      assert.ok(quorumsIntersect(current, result.configuration))
      assert.ok(quorumsIntersect(result.configuration, leaveJoint(result.configuration)))
      const copy = decodeConfiguration(encodeConfiguration(result.configuration))
      assert.deepEqual(copy, result.configuration)
    }),
  )
})

test('a leader rejects changes until it has committed an entry of its term (dissertation 4.1)', () => {
  const network = new Network([1, 2, 3])
  const leader = network.peer(1)
  leader.step({ type: 'campaign' })
  while (!leader.isLeader) {
    for (const peer of network.all) peer.syncAll()
    network.deliver()
  }
  const early = leader.machine.change(change(step('add-learner', 4)))
  assert.equal(early.ok ? '' : early.reason, 'change-pending')
  network.stabilize()
  assert.ok(leader.machine.change(change(step('add-learner', 4))).ok)
})

test('a leader rejects a change while another is uncommitted (dissertation 4.1)', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  network.isolate(1)
  assert.ok(leader.machine.change(change(step('add-learner', 4))).ok)
  leader.turn()
  const second = leader.machine.change(change(step('add-learner', 5)))
  assert.equal(second.ok ? '' : second.reason, 'change-pending')
})

test('an uncommitted change is reverted when its entry is truncated', () => {
  const network = new Network([1, 2, 3])
  const old = network.elect(1)
  network.isolate(1)
  old.machine.change(change(step('remove', 3)))
  old.turn()
  assert.deepEqual(old.status.configuration, configurationOf([1, 2]))
  network.tickAll(40)
  network.heal()
  network.tickAll(2)
  assert.deepEqual(old.status.configuration, configurationOf([1, 2, 3]))
})

test('a learner that is far behind is not promoted', () => {
  const network = new Network([1], { promoteLag: 2 }, [2])
  network.isolate(2)
  const leader = network.elect(1)
  for (const text of ['a', 'b', 'c', 'd']) network.propose(1, text)
  network.stabilize()
  const rejected = leader.machine.change(change(step('add-voter', 2)))
  assert.equal(rejected.ok ? '' : rejected.reason, 'learner-behind')
  network.heal()
  network.tickAll(3)
  assert.ok(leader.machine.change(change(step('add-voter', 2))).ok)
})

test('a removed leader may still be needed to commit its own removal (dissertation 4.2.2)', () => {
  const network = new Network([1, 2])
  network.elect(1)
  network.isolate(1)
  network.peer(1).machine.change(change(step('remove', 1)))
  network.peer(1).turn()
  network.tickAll(40)
  network.heal()
  network.tickAll(60)
  assert.equal(network.leader?.id, 2)
  assert.deepEqual(network.peer(2).status.configuration, configurationOf([2]))
})
