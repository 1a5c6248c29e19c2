/**
 * Log replication: sections 3.5, 3.6.2 (commitment) and 10.2 (batching, pipelining, parallel disk
 * writes) of the Raft dissertation.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { peerId } from '../../../src/base/ids.ts'
import type { Entry } from '../../../src/core/raft/types.ts'
import { Network, textBytes } from './network.ts'

const appends = (network: Network) =>
  network.packets.flatMap((packet) =>
    packet.type === 'message' && packet.message.kind === 'append' ? [packet.message] : [],
  )

test('the proposals of a turn share one persist and one append for each follower', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  let persists = 0
  leader.onEffect = (effect) => {
    if (effect.type === 'persist') persists++
  }
  for (let i = 0; i < 100; i++) leader.machine.propose(textBytes(`w${i}`))
  leader.turn()
  assert.equal(persists, 1)
  assert.deepEqual(
    appends(network).map((append) => append.entries.length),
    [100, 100],
  )
})

test('a quiet group does not keep the buffers alive in which its entries arrived', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  for (let round = 1; round <= 3; round++) {
    const data = new Uint8Array(65_536).fill(round).subarray(100, 110)
    leader.machine.propose(data)
    leader.turn()
    network.tickAll(4)
    for (const { machine } of network.all) {
      const { log } = machine.core
      const kept = log.get(log.lastIndex)?.data
      assert.deepEqual(kept, data)
      assert.equal(kept.buffer.byteLength, data.length)
    }
  }
})

test('entries are persisted, sent and applied without being copied', () => {
  const network = new Network([1, 2])
  const leader = network.elect(1)
  const data = textBytes('the one')
  const seen: Entry[] = []
  leader.onEffect = (effect) => {
    if (effect.type === 'persist' || effect.type === 'apply') seen.push(...effect.entries)
  }
  leader.machine.propose(data)
  leader.turn()
  network.stabilize()
  assert.equal(seen.length, 2)
  assert.equal(seen[0], seen[1])
  assert.equal(seen[0]?.data, data)
})

test('the leader sends entries before they are durable, but counts itself only afterwards (10.2.1)', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  network.propose(1, 'a')
  assert.equal(appends(network).length, 2)
  network.isolate(3)
  while (network.packets.length > 0) {
    network.deliver()
    network.peer(2).syncAll()
  }
  assert.equal(leader.status.commit, 1, 'one follower and an unsynced leader are no majority')
  leader.syncAll()
  assert.equal(leader.status.commit, 2)
})

test('two followers can commit an entry, but the leader applies it only once it is durable locally', () => {
  const network = new Network([1, 2, 3])
  const leader = network.elect(1)
  network.propose(1, 'a')
  while (network.packets.length > 0) {
    network.deliver()
    network.peer(2).syncAll()
    network.peer(3).syncAll()
  }
  assert.equal(leader.status.commit, 2)
  assert.equal(leader.status.applied, 1)
  leader.syncAll()
  assert.equal(leader.status.applied, 2)
})

test('a follower commits only entries that it knows to match the leader', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.isolate(1)
  for (const text of ['lost', 'also lost']) network.propose(1, text)
  network.stabilize()
  const append = {
    kind: 'append',
    from: peerId(2),
    to: peerId(1),
    term: 2,
    prevIndex: 1,
    prevTerm: 1,
    commit: 3,
    entries: [],
  } as const
  network.peer(1).step({ type: 'message', message: append })
  assert.equal(network.peer(1).status.commit, 1)
})

test('a follower acknowledges only durable entries', () => {
  const network = new Network([1, 2])
  network.elect(1)
  network.propose(1, 'a')
  network.deliver()
  assert.deepEqual(network.packets, [])
  network.peer(2).sync()
  assert.equal(network.packets.length, 1)
})

test('appends of one turn are acknowledged together', () => {
  const network = new Network([1, 2])
  network.elect(1)
  for (const text of ['a', 'b', 'c']) network.propose(1, text)
  const follower = network.peer(2)
  for (const message of appends(network)) follower.machine.step({ type: 'message', message })
  network.packets = []
  follower.turn()
  follower.syncAll()
  assert.equal(network.packets.length, 1)
})

test('maxInflight limits unacknowledged appends, and acknowledgements release the rest', () => {
  const network = new Network([1, 2], { maxInflight: 3 })
  network.elect(1)
  for (let i = 0; i < 10; i++) network.propose(1, `w${i}`)
  assert.equal(appends(network).length, 3)
  network.stabilize()
  assert.equal(network.peer(2).status.lastIndex, 11)
})

test('maxInflightBytes limits unacknowledged bytes, and acknowledgements release the rest', () => {
  const network = new Network([1, 2], { maxInflightBytes: 200 })
  const leader = network.elect(1)
  for (let i = 0; i < 10; i++) {
    leader.machine.propose(new Uint8Array(100))
    leader.turn()
  }
  assert.equal(appends(network).length, 2)
  network.stabilize()
  assert.equal(network.peer(2).status.lastIndex, 11)
})

test('the window doubles while a follower acknowledges twice its size per tick', () => {
  const network = new Network([1, 2], { maxInflightBytes: 2000 })
  const leader = network.elect(1)
  const sentAtOnce = (entries: number): number => {
    for (let i = 0; i < entries; i++) {
      leader.machine.propose(new Uint8Array(1000))
      leader.turn()
    }
    const sent = appends(network).length
    network.stabilize()
    leader.step({ type: 'tick' })
    network.stabilize()
    return sent
  }
  assert.deepEqual([10, 10, 10, 3, 10].map(sentAtOnce), [2, 4, 4, 3, 2])
})

test('an append respects maxAppendBytes, except for a single larger entry', () => {
  const network = new Network([1, 2], { maxAppendBytes: 100 })
  const leader = network.elect(1)
  for (const size of [20, 20, 20, 500, 20]) leader.machine.propose(new Uint8Array(size))
  leader.turn()
  const sizes = appends(network).map((append) => append.entries.map((entry) => entry.data.length))
  assert.deepEqual(sizes, [[20], [20], [20], [500], [20]])
})

test('the next heartbeat detects a lost append, and the entries are sent again', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.propose(1, 'a')
  network.packets = []
  network.propose(1, 'b')
  network.stabilize()
  network.tickAll(2)
  assert.deepEqual(network.states(), Array(3).fill('noop a b'))
})

test('duplicated and reordered messages are harmless', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  for (const text of ['a', 'b', 'c']) network.propose(1, text)
  network.packets = [...network.packets.toReversed(), ...network.packets]
  network.stabilize()
  network.tickAll(3)
  assert.deepEqual(network.states(), Array(3).fill('noop a b c'))
})

/** Restarts peers, which makes them forget their leader. */
function restartAll(network: Network, ...peers: readonly number[]): void {
  for (const id of peers) {
    network.crash(id)
    network.restart(id)
  }
}

test('figure 3.6: a new leader repairs divergent logs', () => {
  const network = new Network([1, 2, 3, 4, 5])
  network.elect(1)
  for (const id of [3, 4, 5]) network.isolate(id)
  for (const text of ['x', 'y', 'z']) network.propose(1, text)
  network.stabilize()

  network.heal()
  for (const id of [1, 2]) network.isolate(id)
  restartAll(network, 3, 4, 5)
  network.elect(5)
  network.isolate(3)
  for (const text of ['u', 'v']) network.propose(5, text)
  network.stabilize()
  const ends = network.all.map(({ status }) => `${status.lastIndex}/${status.lastTerm}`)
  assert.deepEqual(ends, ['4/1', '4/1', '2/2', '4/2', '4/2'])

  network.heal()
  network.isolate(5)
  restartAll(network, 1, 2, 3, 4)
  network.peer(4).step({ type: 'campaign' })
  network.tickAll(60)
  network.heal()
  network.tickAll(5)
  assert.deepEqual(network.states(), Array(5).fill(network.peer(4).state.join(' ')))
  assert.ok(network.states()[0]?.startsWith('noop noop u v noop'))
})

test('proposals are rejected as not-leader, overloaded or transferring', () => {
  const network = new Network([1, 2], { maxUncommittedBytes: 200 })
  assert.deepEqual(network.propose(1, 'a'), { ok: false, reason: 'not-leader', leader: undefined })
  network.elect(1)
  assert.deepEqual(network.propose(2, 'a'), { ok: false, reason: 'not-leader', leader: 1 })
  network.isolate(1)
  const outcomes = Array.from({ length: 9 }, () => network.propose(1, 'twenty bytes of data'))
  assert.equal(outcomes[0]?.ok, true)
  assert.deepEqual(outcomes.at(-1), { ok: false, reason: 'overloaded', leader: 1 })
  network.heal()
  network.tickAll(3)
  assert.equal(network.propose(1, 'accepted').ok, true)
  network.peer(1).machine.transfer(peerId(2))
  const rejected = network.propose(1, 'late')
  assert.equal(rejected.ok ? '' : rejected.reason, 'transferring')
})

test('evicted entries are fetched from disk for a slow follower', () => {
  const network = new Network([1, 2, 3], { tailBytes: 100, maxAppendBytes: 120 })
  const leader = network.elect(1)
  network.isolate(3)
  let fetches = 0
  leader.onEffect = (effect) => {
    if (effect.type === 'fetch-log') fetches++
  }
  for (let i = 0; i < 20; i++) network.propose(1, `entry ${i}`)
  network.stabilize()
  network.heal()
  network.tickAll(3)
  assert.ok(fetches >= 2)
  assert.equal(network.peer(3).status.lastIndex, 21)
  assert.equal(network.peer(3).marks.length, 0, 'without a snapshot')
})

test('entries stay cached while a follower lacks them, and are evicted afterwards', () => {
  const network = new Network([1, 2, 3], { tailBytes: 1600 })
  const { log } = network.elect(1).machine.core
  network.isolate(3)
  for (let i = 0; i < 20; i++) network.propose(1, `entry ${i}`)
  network.stabilize()
  assert.ok(log.get(2) !== undefined)
  network.heal()
  network.tickAll(3)
  network.propose(1, 'one more')
  network.stabilize()
  assert.ok(log.tailBytes <= 100)
})

test('a restart keeps what was synced and loses the rest', () => {
  const network = new Network([1, 2, 3])
  network.elect(1)
  network.propose(1, 'a')
  network.stabilize()
  network.propose(1, 'b')
  network.peer(1).crash()
  assert.equal(network.peer(1).status.lastIndex, 2)
  assert.equal(network.peer(1).status.term, 1)
  network.tickAll(60)
  const states = network.states()
  assert.ok(states[0]?.startsWith('noop a'))
  assert.deepEqual(states, Array(3).fill(states[0]))
})
