/** Leadership transfer (3.10), snapshots (5), ReadIndex (6.4) and quiescence. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { peerId } from '../../../src/base/ids.ts'
import { Network } from './network.ts'

test('leadership moves to the transferee once it is up to date (dissertation 3.10)', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.propose(1, 'a')
  network.peer(1).machine.transfer(peerId(3))
  network.peer(1).turn()
  network.stabilize()
  assert.equal(network.leader?.id, 3)
  assert.ok(network.peer(3).marks.includes('raft.leader-transferred'))
  assert.equal(network.peer(3).state.join(' '), 'noop a noop')
})

test('invalid transfers are rejected with a reason', () => {
  const network = new Network([1, 2], {}, [3])
  const reasonAt = (id: number, to: number) => {
    const outcome = network.peer(id).machine.transfer(peerId(to))
    return outcome.ok ? 'ok' : outcome.reason
  }
  network.elect(1)
  assert.equal(reasonAt(2, 1), 'not-leader')
  assert.equal(reasonAt(1, 1), 'already-leader')
  assert.equal(reasonAt(1, 3), 'not-a-voter')
  assert.equal(reasonAt(1, 9), 'not-a-voter')
  network.peer(1).step({ type: 'peer-down', peer: peerId(2) })
  assert.equal(reasonAt(1, 2), 'unreachable')
})

test('writes are not blocked by a transferee that is far behind or down (dissertation 3.10)', () => {
  const network = new Network([1, 2, 3], { promoteLag: 5 })
  const leader = network.elect(1)
  network.isolate(3)
  for (let i = 0; i < 9; i++) network.propose(1, `w${i}`)
  network.stabilize()
  const outcome = leader.machine.transfer(peerId(3))
  assert.equal(outcome.ok ? '' : outcome.reason, 'behind')
  assert.equal(network.propose(1, 'goes on').ok, true)

  assert.equal(leader.machine.transfer(peerId(2)).ok, true)
  leader.step({ type: 'peer-down', peer: peerId(2) })
  assert.equal(network.propose(1, 'goes on, too').ok, true)
})

test('compaction retains catchUpEntries applied entries (5)', () => {
  const network = new Network([1], { catchUpEntries: 3 })
  const leader = network.elect(1)
  for (let i = 0; i < 9; i++) network.propose(1, `w${i}`)
  network.stabilize()
  leader.step({ type: 'compact', index: 10 })
  assert.equal(leader.status.firstIndex, 8)
  leader.step({ type: 'compact', index: 4 })
  assert.equal(leader.status.firstIndex, 8)
  leader.syncAll()
  leader.crash()
  assert.equal(leader.status.firstIndex, 8)
  assert.equal(leader.status.lastIndex, 10)
})

const MEBIBYTE = 1024 * 1024

/** Isolates peer 3, applies ten entries, and compacts the leader's log. */
function compactWhileIsolated(maxBehindBytes: number, isDown: boolean): Network {
  const network = new Network([1, 2, 3], { catchUpEntries: 0, maxBehindBytes })
  const leader = network.elect(1)
  network.isolate(3)
  for (let i = 0; i < 10; i++) network.propose(1, 'w'.repeat(MEBIBYTE))
  network.stabilize()
  if (isDown) leader.step({ type: 'peer-down', peer: peerId(3) })
  leader.step({ type: 'compact', index: 11 })
  return network
}

test('compaction retains the entries that a live follower lacks', () => {
  const network = compactWhileIsolated(20 * MEBIBYTE, false)
  assert.equal(network.peer(1).status.firstIndex, 2)
  network.heal()
  network.tickAll(2)
  assert.equal(network.peer(3).status.lastIndex, 11)
  assert.ok(!network.hasMark('raft.snapshot-installed'))
})

test('compaction does not wait for a follower that is too far behind or down', () => {
  const { firstIndex } = compactWhileIsolated(4 * MEBIBYTE, false).peer(1).status
  assert.ok(firstIndex >= 7 && firstIndex <= 9, `first index ${firstIndex}`)
  assert.equal(compactWhileIsolated(20 * MEBIBYTE, true).peer(1).status.firstIndex, 12)
})

test('catchUpBytes limits the retained entries', () => {
  const limits = { catchUpEntries: 100, catchUpBytes: 3 * MEBIBYTE }
  const network = new Network([1, 2, 3], limits)
  const leader = network.elect(1)
  for (let i = 0; i < 10; i++) network.propose(1, 'w'.repeat(MEBIBYTE))
  network.stabilize()
  leader.step({ type: 'compact', index: 11 })
  const { firstIndex } = leader.status
  assert.ok(firstIndex >= 8 && firstIndex <= 9, `first index ${firstIndex}`)
})

test('a new member starts from a snapshot, which includes the configuration (5)', () => {
  const network = new Network([1, 2], { catchUpEntries: 0 })
  const leader = network.elect(1)
  for (const text of ['a', 'b', 'c']) network.propose(1, text)
  network.stabilize()
  leader.step({ type: 'compact', index: 4 })
  network.addEmptyPeer(3)
  leader.machine.change({
    type: 'change',
    steps: [{ type: 'add-learner', peer: peerId(3) }],
    explicitLeave: false,
  })
  leader.turn()
  network.stabilize()
  network.tickAll(3)
  assert.ok(network.peer(3).marks.includes('raft.snapshot-installed'))
  assert.equal(network.peer(3).state.join(' '), 'noop a b c config')
  assert.equal(network.peer(3).status.learner, true)
})

test('an obsolete snapshot is discarded and acknowledged', () => {
  const network = new Network([1, 2])
  network.elect(1)
  network.propose(1, 'a')
  network.stabilize()
  const unused: number[] = []
  network.peer(2).onEffect = (effect) => {
    if (effect.type === 'snapshot-unused') unused.push(effect.snapshot.index)
  }
  const snapshot = network.peer(1).machine.snapshotAt(1)
  network.peer(2).step({ type: 'snapshot-received', from: peerId(1), term: 1, snapshot })
  assert.deepEqual(unused, [1])
  assert.equal(network.packets.length, 1)
})

test('a snapshot older than the compacted log is not installed', () => {
  const network = new Network([1, 2], { catchUpEntries: 0 })
  network.elect(1)
  network.propose(1, 'a')
  network.stabilize()
  const snapshot = network.peer(1).machine.snapshotAt(1)
  const follower = network.peer(2)
  follower.step({ type: 'compact', index: 2 })
  follower.step({ type: 'snapshot-received', from: peerId(1), term: 1, snapshot })
  assert.equal(follower.machine.core.installing, undefined)
  assert.equal(follower.state.join(' '), 'noop a')
})

test('a leader whose messages are delayed stays in office, but not for ever', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.blockedLinks.add('1>2').add('1>3')
  const delay = (times: number): void => {
    for (let i = 0; i < times; i++) {
      for (const id of [2, 3]) network.peer(id).step({ type: 'peer-delayed', peer: peerId(1) })
      network.tickAll(3)
    }
  }
  delay(30)
  assert.deepEqual([network.leader?.id, network.peer(2).status.leader], [1, 1])
  network.heal()
  network.tickAll(1)
  network.blockedLinks.add('1>2').add('1>3')
  delay(30)
  assert.equal(network.leader?.id, 1, 'contact renews the allowance')
  delay(40)
  assert.ok(network.leader !== undefined && network.leader.id !== 1)
})

test('a leader counts a follower whose responses are delayed towards its quorum', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  network.isolate(1)
  for (let i = 0; i < 10; i++) {
    leader.step({ type: 'peer-delayed', peer: peerId(2) })
    network.tick(1, 3)
  }
  assert.ok(leader.isLeader)
})

test('a failed snapshot is retried', () => {
  const network = new Network([1, 2, 3], { catchUpEntries: 0 })
  const leader = network.elect(1)
  network.isolate(3)
  for (const text of ['a', 'b']) network.propose(1, text)
  network.stabilize()
  leader.step({ type: 'peer-down', peer: peerId(3) })
  leader.step({ type: 'compact', index: 3 })
  network.heal()
  leader.step({ type: 'peer-up', peer: peerId(3) })
  network.blockedLinks.add('1>3')
  network.tickAll(2)
  leader.step({ type: 'snapshot-failed', to: peerId(3) })
  network.heal()
  network.tickAll(4)
  assert.equal(network.peer(3).state.join(' '), 'noop a b')
  assert.ok(network.hasMark('raft.snapshot-installed'))
})

test('the reads of a turn share one heartbeat round (dissertation 6.4)', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  for (const token of [1, 2, 3]) leader.machine.step({ type: 'read-index', token })
  leader.turn()
  assert.equal(network.packets.length, 2, 'one heartbeat to each follower')
  network.stabilize()
  assert.deepEqual(
    leader.reads.map(({ token, index }) => [token, index]),
    [
      [1, 1],
      [2, 1],
      [3, 1],
    ],
  )
})

test('a single voter serves reads at once, after its first commit', () => {
  const network = new Network([1])
  network.peer(1).step({ type: 'campaign' })
  network.peer(1).sync()
  assert.equal(network.peer(1).isLeader, true)
  network.peer(1).step({ type: 'read-index', token: 1 })
  assert.deepEqual(network.peer(1).reads, [])
  network.peer(1).syncAll()
  assert.deepEqual(network.peer(1).reads, [{ token: 1, index: 1 }])
})

test('responses to an earlier round do not confirm a read', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  leader.step({ type: 'tick' })
  network.isolate(3)
  network.deliver()
  network.deliver()
  leader.step({ type: 'read-index', token: 1 })
  network.deliver()
  assert.deepEqual(leader.reads, [], 'the response belongs to an earlier round')
  network.stabilize()
  assert.equal(leader.reads.length, 1)
})

test('a forwarded read needs a round unless its sender and the leader are a quorum', () => {
  for (const peers of [
    [1, 2, 3],
    [1, 2, 3, 4, 5],
  ]) {
    const network = new Network(peers)
    network.elect(1)
    for (const peer of peers.slice(2)) network.isolate(peer)
    network.peer(2).step({ type: 'read-index', token: 1 })
    network.stabilize()
    assert.equal(network.peer(2).reads.length, peers.length === 3 ? 1 : 0)
  }
})

test('a forwarded read is retried, and rejected after an election timeout', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.peer(2).step({ type: 'read-index', token: 1 })
  network.packets = []
  network.tickAll(5)
  assert.deepEqual(network.peer(2).reads.splice(0), [{ token: 1, index: 1 }])
  network.blockedLinks.add('2>1')
  network.peer(2).step({ type: 'read-index', token: 2 })
  network.tickAll(10)
  assert.deepEqual(network.peer(2).reads, [{ token: 2, index: undefined }])
})

test('an idle group quiesces, and a read wakes it', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.tickAll(25)
  assert.deepEqual(
    network.all.map((peer) => peer.status.quiescent),
    [true, true, true],
  )
  network.tick(1, 50)
  assert.deepEqual(network.packets, [])
  network.peer(3).step({ type: 'read-index', token: 1 })
  network.stabilize()
  assert.equal(network.peer(3).reads.length, 1)
  assert.equal(network.peer(1).status.quiescent, false)
})

test('a group quiesces with a peer down, but not without a quorum', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  network.crash(3)
  network.propose(1, 'a')
  network.stabilize()
  network.tickAll(25)
  assert.equal(leader.status.quiescent, false)
  leader.step({ type: 'peer-down', peer: peerId(3) })
  network.tickAll(25)
  assert.equal(leader.status.quiescent, true)
  leader.step({ type: 'peer-down', peer: peerId(2) })
  leader.step({ type: 'wake' })
  network.tickAll(25)
  assert.equal(leader.status.quiescent, false)
})

test('a quiescent group elects a new leader when the old one is reported down', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.tickAll(25)
  network.crash(1)
  for (const id of [2, 3]) network.peer(id).step({ type: 'peer-down', peer: peerId(1) })
  network.tickAll(60)
  assert.ok(network.leader)
})
