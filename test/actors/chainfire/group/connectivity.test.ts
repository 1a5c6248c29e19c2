/** Selection of the reason that is reported for a timed-out request. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Connectivity } from '../../../../src/actors/chainfire/group/replica.ts'
import { peerId } from '../../../../src/base/ids.ts'

const [one, two, three] = [peerId(1), peerId(2), peerId(3)]
const followerView = { self: one, leader: two, voters: [one, two, three], electionMs: 1000 }
const leaderView = { ...followerView, leader: one }

test('a timeout shortly before an election is attributed to the failed leader', () => {
  const connectivity = new Connectivity()
  assert.equal(connectivity.timeoutReason(0, followerView), 'timeout')
  connectivity.onElected(10_000)
  assert.equal(connectivity.timeoutReason(7_999, followerView), 'timeout')
  assert.equal(connectivity.timeoutReason(8_001, followerView), 'timeout-leader-failed')
  assert.equal(connectivity.timeoutReason(10_001, followerView), 'timeout')
})

test('a follower reports a lost connection if its leader was silent during the request', () => {
  const connectivity = new Connectivity()
  connectivity.onSilent(three)
  assert.equal(connectivity.timeoutReason(5000, followerView), 'timeout')
  connectivity.onSilent(two)
  assert.equal(connectivity.timeoutReason(5000, followerView), 'timeout-disconnected')
  connectivity.onConnected(two, 6000)
  assert.equal(connectivity.timeoutReason(5000, followerView), 'timeout-disconnected')
  assert.equal(connectivity.timeoutReason(6500, followerView), 'timeout')
})

test('a leader reports a lost connection if it could not reach a majority', () => {
  const connectivity = new Connectivity()
  connectivity.onSilent(two)
  assert.equal(connectivity.timeoutReason(5000, leaderView), 'timeout')
  connectivity.onSilent(three)
  assert.equal(connectivity.timeoutReason(5000, leaderView), 'timeout-disconnected')
  assert.equal(connectivity.timeoutReason(5000, { ...leaderView, leader: undefined }), 'timeout')
})
