/** Which followers a leader may let wait: never one that a quorum or a client needs. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { peerId } from '../../../src/base/ids.ts'
import { CLIENT_ENTRIES } from '../../../src/core/raft/spare.ts'
import { Network, textBytes } from './network.ts'

/** Peer 1 leads. */
function group(peers = [1, 2, 3]) {
  const network = new Network(peers)
  const leader = network.elect(1)
  network.pass()
  const deliverAll = (): void => {
    while (network.parcels.length > 0) network.deliver()
  }
  /** One entry, which these disks take, in this order. */
  const write = (disks: readonly number[], asker?: number): void => {
    leader.machine.propose(textBytes('a'), asker === undefined ? undefined : peerId(asker))
    leader.turn()
    deliverAll()
    for (const disk of disks) {
      network.peer(disk).landAll()
      deliverAll()
    }
  }
  const spare = () => peers.filter((peer) => leader.machine.isSpare(peerId(peer)))
  return { network, leader, write, spare }
}

test('who came too late for the last quorum is spare, until it is faster', () => {
  const { write, spare } = group()
  write([1, 2, 3])
  assert.deepEqual(spare(), [3])
  write([3, 1, 2])
  assert.deepEqual(spare(), [2])
})

test('of five, two are spare', () => {
  const { write, spare } = group([1, 2, 3, 4, 5])
  write([1, 5, 2, 3, 4])
  assert.deepEqual(spare(), [3, 4])
})

test("nobody is spare while the leader's disk is the slowest", () => {
  const { write, spare } = group()
  write([2, 3, 1])
  assert.deepEqual(spare(), [])
  write([2, 3], 2)
  assert.deepEqual(spare(), [])
})

test('a follower whose clients write is never spare, and is counted on while it keeps up', () => {
  const { write, spare } = group()
  write([1, 2, 3], 3)
  assert.deepEqual(spare(), [2])
  write([1, 2])
  assert.deepEqual(spare(), [])
})

test('nor is one whose clients read, until they have long been silent', () => {
  const { network, leader, write, spare } = group()
  write([1, 2, 3])
  network.peer(3).step({ type: 'read-index', token: 7 })
  network.settle()
  assert.deepEqual(spare(), [2])
  for (let i = 0; i < CLIENT_ENTRIES; i++) leader.machine.propose(textBytes('b'))
  write([1, 2, 3])
  assert.deepEqual(spare(), [3])
})

test('nobody is spare while the leader hands over', () => {
  const { leader, write, spare } = group()
  write([1, 2])
  assert.ok(leader.machine.transfer(peerId(3)).ok)
  assert.deepEqual(spare(), [])
})
