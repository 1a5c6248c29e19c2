/** The invariant checkers detect each kind of violation. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  checkPeerInvariants,
  RaftSafetyChecker,
} from '../../../sim/engine/checkers/raft-invariants.ts'
import { peerId } from '../../../src/base/ids.ts'
import type { RaftCore } from '../../../src/core/raft/core.ts'
import { createEntry } from '../../../src/core/raft/entry.ts'
import { configurationOf, Network, textBytes } from './network.ts'

function healthyGroup(): Network {
  const network = new Network([1, 2, 3])
  network.elect(1)
  for (const text of ['a', 'b', 'c']) network.propose(1, text)
  network.stabilize()
  return network
}

const CORRUPTIONS: Record<string, (core: RaftCore) => void> = {
  'base <= applied <= applying <= commit': (core) => {
    core.applied = core.commit + 1
  },
  'persisted <= submitted <= last': (core) => {
    core.unstable.persisted = core.log.lastIndex + 1
  },
  'only persisted entries are applied': (core) => {
    core.unstable.persisted = 1
  },
  'no entry has a term above the current term': (core) => {
    core.term = 0
  },
  'unapplied and unstable entries are in memory': (core) => {
    core.applied = 0
    core.log.evict(4, 0)
  },
  'exactly the leader has leader state': (core) => {
    core.role = 'follower'
  },
  'a leader voted for itself in its term': (core) => {
    core.vote = peerId(2)
  },
  'the quorums of consecutive configurations intersect': (core) => {
    core.configurations.append(3, configurationOf([7, 8, 9]))
  },
  'a leader tracks the progress of exactly the other members': (core) => {
    core.leadership?.progress.delete(peerId(2))
  },
  'match < next <= last + 1': (core) => {
    const progress = core.leadership?.progress.get(peerId(2))
    if (progress) progress.match = 99
  },
  'reads wait at an index committed in this term': (core) => {
    core.leadership?.reads.begin(core.commit + 5)
  },
  'a quiescent leader is idle': (core) => {
    core.quiescent = true
    core.leadership?.reads.wait({ origin: 'local', token: 1 })
  },
}

for (const [invariant, corrupt] of Object.entries(CORRUPTIONS)) {
  test(`a violation of "${invariant}" is detected`, () => {
    const { machine } = healthyGroup().peer(1)
    assert.deepEqual(checkPeerInvariants(machine), [])
    corrupt(machine.core)
    const violations = checkPeerInvariants(machine)
    assert.ok(
      violations.some((line) => line.startsWith(invariant)),
      violations.join('\n'),
    )
  })
}

/** Observes a healthy group, corrupts one peer, and returns the reported violations. */
function violationsAfter(corrupt: (network: Network) => number): string {
  const network = healthyGroup()
  const checker = new RaftSafetyChecker()
  for (const peer of network.all) assert.deepEqual(checker.observe(peer.machine), [])
  const id = corrupt(network)
  return checker.observe(network.peer(id).machine).join('\n')
}

test('detects two leaders in one term', () => {
  const violations = violationsAfter((network) => {
    const { core } = network.peer(2).machine
    core.role = 'leader'
    return 2
  })
  assert.match(violations, /peers 1 and 2 both led term 1/)
})

test('detects a leader that overwrites its own log', () => {
  const violations = violationsAfter((network) => {
    const { log } = network.peer(1).machine.core
    log.truncateFrom(log.lastIndex)
    return 1
  })
  assert.match(violations, /leader 1/)
})

const entry = (index: number, term: number, text: string) =>
  createEntry(term, index, 'data', textBytes(text))

/** Returns the violations of a newly observed peer whose log differs at index 2. */
function divergentPeer(): string {
  const network = healthyGroup()
  const checker = new RaftSafetyChecker()
  checker.observe(network.peer(1).machine)
  const { core } = network.peer(2).machine
  core.log.truncateFrom(2)
  core.log.append(entry(2, 1, 'other'))
  for (const index of [3, 4]) core.log.append(entry(index, 1, index === 3 ? 'b' : 'c'))
  return checker.observe(network.peer(2).machine).join('\n')
}

test('detects logs that match at an entry but differ before it', () => {
  assert.match(divergentPeer(), /peer 2 has a different log up to index 4, term 1/)
})

test('accepts entries that were committed and compacted between two observations', () => {
  const network = new Network([1, 2, 3], { catchUpEntries: 0 })
  const leader = network.elect(1)
  const checker = new RaftSafetyChecker()
  network.propose(1, 'a')
  assert.deepEqual(checker.observe(leader.machine), [])
  network.stabilize()
  leader.step({ type: 'compact', index: 2 })
  network.propose(1, 'b')
  network.stabilize()
  for (const peer of network.all) assert.deepEqual(checker.observe(peer.machine), [])
})

test('detects a log base that no log contained', () => {
  const violations = violationsAfter((network) => {
    network.peer(2).machine.core.log.reset(9, 1)
    return 2
  })
  assert.match(violations, /no log contained the base of peer 2 at index 9, term 1/)
})

test('detects peers that commit different entries', () => {
  assert.match(divergentPeer(), /peer 2 committed a different log up to index 2/)
})

test('detects a leader that lacks committed entries', () => {
  const violations = violationsAfter((network) => {
    const { core } = network.peer(2).machine
    core.log.truncateFrom(3)
    core.term = 2
    core.role = 'leader'
    return 2
  })
  assert.match(violations, /leader 2 lacks/)
})

test('detects a decreased commit index and a changed vote', () => {
  const regressed = violationsAfter((network) => {
    network.peer(2).machine.core.commit = 1
    return 2
  })
  assert.match(regressed, /the commit index of peer 2 decreased/)
  const revoted = violationsAfter((network) => {
    network.peer(2).machine.core.vote = peerId(3)
    return 2
  })
  assert.match(revoted, /peer 2 changed its vote/)
})
