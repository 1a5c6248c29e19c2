/**
 * Checks the invariants of one Raft peer, and Raft's safety properties for a group. The checks are
 * cheap enough to run after every step.
 */

import type { Bytes } from '../../../src/base/bytes.ts'
import type { PeerId } from '../../../src/base/ids.ts'
import type { Leadership, RaftCore } from '../../../src/core/raft/core.ts'
import type { RaftMachine } from '../../../src/core/raft/machine.ts'
import type { Configuration, Entry } from '../../../src/core/raft/types.ts'
import { quorumsIntersect } from './quorums.ts'

/** Returns the violated invariants of one peer. */
export function checkPeerInvariants(machine: RaftMachine): string[] {
  const violations: string[] = []
  const check = (holds: boolean, invariant: string): void => {
    if (!holds) violations.push(`${invariant} (peer ${machine.core.self})`)
  }
  checkIndexes(machine.core, check)
  checkRole(machine.core, check)
  checkConfigurations(machine.core, check)
  if (machine.core.leadership) checkLeader(machine.core, machine.core.leadership, check)
  return violations
}

type Check = (holds: boolean, invariant: string) => void

function checkIndexes(core: RaftCore, check: Check): void {
  const { log, unstable, commit, applied, applying } = core
  check(
    log.baseIndex <= applied && applied <= applying && applying <= commit,
    'base <= applied <= applying <= commit',
  )
  check(commit <= log.lastIndex, 'commit <= last')
  check(
    unstable.persisted <= unstable.submitted && unstable.submitted <= log.lastIndex,
    'persisted <= submitted <= last',
  )
  check(applying <= unstable.persisted, 'only persisted entries are applied')
  check(log.lastTerm <= core.term, 'no entry has a term above the current term')
  check(
    log.tailFirst <= Math.min(applied, unstable.persisted) + 1,
    'unapplied and unstable entries are in memory',
  )
}

function checkRole(core: RaftCore, check: Check): void {
  const isLeader = core.role === 'leader'
  const isCandidate = core.role === 'candidate' || core.role === 'pre-candidate'
  check(isLeader === (core.leadership !== undefined), 'exactly the leader has leader state')
  check(isCandidate === (core.campaign !== undefined), 'exactly the candidates have campaign state')
  check(isLeader === (core.leader === core.self), 'exactly the leader names itself as leader')
  const votedSelf = core.vote === core.self
  check(!isLeader || votedSelf, 'a leader voted for itself in its term')
  check(core.role !== 'candidate' || votedSelf, 'a candidate votes for itself')
  check(!isLeader || core.unstable.term === core.term, 'a leader has its term and vote on disk')
}

function checkConfigurations(core: RaftCore, check: Check): void {
  const history = core.configurations.all
  const pending = history.filter(({ index }) => index > core.commit).length
  check(pending <= 1, 'at most one configuration change is uncommitted')
  for (let i = 1; i < history.length; i++) {
    const before = history[i - 1] as (typeof history)[number]
    const after = history[i] as (typeof history)[number]
    check(before.index < after.index, 'configurations ascend')
    check(
      intersect(before.configuration, after.configuration),
      'the quorums of consecutive configurations intersect',
    )
  }
}

/** The answer takes long to compute, and configurations are immutable. */
const intersections = new WeakMap<Configuration, WeakMap<Configuration, boolean>>()

function intersect(before: Configuration, after: Configuration): boolean {
  const known = intersections.get(before) ?? new WeakMap<Configuration, boolean>()
  if (!known.has(after))
    intersections.set(before, known.set(after, quorumsIntersect(before, after)))
  return known.get(after) === true
}

function checkLeader(core: RaftCore, leadership: Leadership, check: Check): void {
  const { log, configuration, self, config } = core
  const { voters, outgoing, learners } = configuration
  const members = voters.concat(outgoing, learners)
  check(
    !leadership.progress.has(self) &&
      members.every((peer) => peer === self || leadership.progress.has(peer)) &&
      [...leadership.progress.keys()].every((peer) => members.includes(peer)),
    'a leader tracks the progress of exactly the other members',
  )
  for (const progress of leadership.progress.values()) {
    const { match, next, inflight, sentCommit } = progress
    check(match < next && next <= log.lastIndex + 1, 'match < next <= last + 1')
    check(inflight <= config.maxInflight, 'inflight appends are within the limit')
    check(sentCommit <= core.commit, 'the commit index sent is at most the commit index')
  }
  for (const round of leadership.reads.unconfirmed) {
    check(
      round.index >= leadership.noopIndex && round.index <= core.commit,
      'reads wait at an index committed in this term',
    )
  }
  check(
    !core.quiescent || (core.commit === log.lastIndex && leadership.reads.isIdle),
    'a quiescent leader is idle',
  )
  check(
    voters.includes(self) ||
      outgoing.includes(self) ||
      core.configurations.current.index > core.commit,
    'a removed leader steps down once its removal is committed',
  )
  check(
    leadership.transferee === undefined || members.includes(leadership.transferee),
    'the transferee is a member',
  )
}

interface ObservedEntry {
  readonly term: number
  /** The hash of the log up to and including this entry. */
  readonly hash: number
}

/** The last observed state of one peer. It survives restarts. */
interface ObservedPeer {
  /** By index, starting at the peer's log base. */
  log: Map<number, ObservedEntry>
  lastIndex: number
  base: number
  commit: number
  term: number
  vote: PeerId | undefined
  leaderTerm: number
  durableTerm: number
  durableVote: PeerId | undefined
}

/**
 * Checks safety over all peers and the group's entire history. Call `observe` after each step; it
 * examines only new entries. Logs are compared by a running hash per index.
 */
export class RaftSafetyChecker {
  readonly #peers = new Map<PeerId, ObservedPeer>()
  readonly #leaders = new Map<number, PeerId>()
  /** The committed log, on which all peers must agree. */
  readonly #committed = new Map<number, ObservedEntry>()
  /** By term: the highest commit index observed in it. */
  readonly #committedIn = new Map<number, number>()
  /** By term and index: the hash of the log that ends there. */
  readonly #prefixes = new Map<string, number>()
  #violations: string[] = []

  /** `base` is non-zero for a group that was created by a split. */
  constructor(base: { readonly index: number; readonly term: number } = { index: 0, term: 0 }) {
    if (base.index > 0) this.#prefixes.set(`${base.term} ${base.index}`, base.term)
  }

  /** Returns the violations visible at this peer, including those of its own invariants. */
  observe(machine: RaftMachine): readonly string[] {
    this.#violations = checkPeerInvariants(machine)
    const observed = this.#observedPeer(machine)
    this.#checkTerms(machine, observed)
    this.#checkLog(machine, observed)
    this.#checkCommit(machine, observed)
    this.#checkLeadership(machine, observed)
    this.#forgetBelow(observed, machine.core.log.baseIndex)
    return this.#violations
  }

  /** Checks a peer after a restart, in which it may lose only unsynced state. */
  restarted(machine: RaftMachine): readonly string[] {
    this.#violations = []
    const { core } = machine
    const observed = this.#peers.get(core.self)
    if (observed) {
      this.#check(core.term >= observed.durableTerm, `peer ${core.self} forgot its term`)
      // A first vote that was still being written may have reached the disk.
      const hadVoted = core.term === observed.durableTerm && observed.durableVote !== undefined
      this.#check(
        !hadVoted || core.vote === observed.durableVote,
        `peer ${core.self} forgot its vote`,
      )
      observed.term = core.term
      observed.vote = core.vote
      observed.commit = core.log.baseIndex
      observed.leaderTerm = 0
    }
    return this.#violations
  }

  /** Discards a peer that starts again from scratch without ever having sent a message. */
  forget(peer: PeerId): void {
    this.#peers.delete(peer)
  }

  #check(holds: boolean, violation: string): void {
    if (!holds) this.#violations.push(violation)
  }

  #observedPeer(machine: RaftMachine): ObservedPeer {
    const { core } = machine
    const known = this.#peers.get(core.self)
    if (known) return known
    const observed: ObservedPeer = {
      log: new Map(),
      lastIndex: core.log.baseIndex,
      base: core.log.baseIndex,
      commit: core.log.baseIndex,
      term: core.term,
      vote: core.vote,
      leaderTerm: 0,
      durableTerm: core.unstable.term,
      durableVote: core.unstable.vote,
    }
    this.#peers.set(core.self, observed)
    return observed
  }

  #checkTerms({ core }: RaftMachine, observed: ObservedPeer): void {
    if (core.term < observed.term) this.#violations.push(`the term of peer ${core.self} decreased`)
    const hadVoted = core.term === observed.term && observed.vote !== undefined
    if (hadVoted && core.vote !== observed.vote)
      this.#violations.push(`peer ${core.self} changed its vote`)
    observed.term = core.term
    observed.vote = core.vote
    observed.durableTerm = core.unstable.term
    observed.durableVote = core.unstable.vote
  }

  /** Log Matching and Leader Append-Only. */
  #checkLog({ core }: RaftMachine, observed: ObservedPeer): void {
    const { log } = core
    this.#checkBase(core, observed)
    let matchIndex = Math.min(observed.lastIndex, log.lastIndex)
    while (
      matchIndex > log.baseIndex &&
      observed.log.get(matchIndex)?.term !== log.termAt(matchIndex)
    )
      matchIndex--
    if (
      matchIndex < observed.lastIndex &&
      observed.leaderTerm === core.term &&
      core.role === 'leader'
    )
      this.#violations.push(`leader ${core.self} of term ${core.term} changed its own log`)
    let { hash } = observed.log.get(matchIndex) as ObservedEntry
    for (let index = matchIndex + 1; index <= log.lastIndex; index++) {
      const term = log.termAt(index) as number
      const entry = log.get(index)
      hash = entry ? hashEntry(hash, entry) : (this.#prefixes.get(`${term} ${index}`) ?? hash)
      this.#checkPrefix(core.self, index, term, hash)
      observed.log.set(index, { term, hash })
    }
    for (let index = log.lastIndex + 1; index <= observed.lastIndex; index++)
      observed.log.delete(index)
    observed.lastIndex = log.lastIndex
  }

  /**
   * A log base must be an entry that some peer had in its log. Its hash is taken from that
   * peer.
   */
  #checkBase({ self, log }: RaftCore, observed: ObservedPeer): void {
    const { baseIndex: index, baseTerm: term } = log
    observed.lastIndex = Math.max(observed.lastIndex, index)
    if (observed.log.get(index)?.term === term) return
    // A snapshot replaced the earlier entries, which this peer never committed.
    this.#forgetBelow(observed, index)
    const hash = index === 0 ? term : this.#prefixes.get(`${term} ${index}`)
    this.#check(
      hash !== undefined,
      `no log contained the base of peer ${self} at index ${index}, term ${term}`,
    )
    observed.log.set(index, { term, hash: hash ?? term })
  }

  /** Runs last, so that entries committed and compacted in the same step are still checked. */
  #forgetBelow(observed: ObservedPeer, base: number): void {
    for (let index = observed.base; index < base; index++) observed.log.delete(index)
    observed.base = base
  }

  #checkPrefix(self: PeerId, index: number, term: number, hash: number): void {
    const key = `${term} ${index}`
    const known = this.#prefixes.get(key)
    if (known === undefined) this.#prefixes.set(key, hash)
    else {
      this.#check(
        known === hash,
        `peer ${self} has a different log up to index ${index}, term ${term}`,
      )
    }
  }

  /** State Machine Safety. */
  #checkCommit({ core }: RaftMachine, observed: ObservedPeer): void {
    if (core.commit < observed.commit)
      this.#violations.push(`the commit index of peer ${core.self} decreased`)
    for (let index = observed.commit + 1; index <= core.commit; index++) {
      const seen = observed.log.get(index)
      const known = this.#committed.get(index)
      if (!seen) continue
      if (!known) this.#committed.set(index, seen)
      this.#check(
        !known || known.hash === seen.hash,
        `peer ${core.self} committed a different log up to index ${index}`,
      )
    }
    observed.commit = core.commit
    const highest = this.#committedIn.get(core.term) ?? 0
    if (core.commit > highest) this.#committedIn.set(core.term, core.commit)
  }

  /** Election Safety and Leader Completeness. */
  #checkLeadership({ core }: RaftMachine, observed: ObservedPeer): void {
    if (core.role !== 'leader' || observed.leaderTerm === core.term) return
    observed.leaderTerm = core.term
    const other = this.#leaders.get(core.term)
    this.#leaders.set(core.term, core.self)
    this.#check(
      other === undefined || other === core.self,
      `peers ${other} and ${core.self} both led term ${core.term}`,
    )
    let committed = 0
    for (const [term, index] of this.#committedIn) {
      if (term < core.term && index > committed) committed = index
    }
    this.#check(core.log.lastIndex >= committed, this.#missingEntriesMessage(core.self, committed))
    const known = this.#committed.get(committed)
    const own = observed.log.get(committed)
    this.#check(
      !known || !own || known.hash === own.hash,
      this.#missingEntriesMessage(core.self, committed),
    )
  }

  #missingEntriesMessage(self: PeerId, index: number): string {
    return `leader ${self} lacks committed entries up to index ${index}`
  }
}

function hashEntry(before: number, entry: Entry): number {
  let hash = mix(before, entry.term)
  hash = mix(hash, entry.kind.length)
  return hashBytes(hash, entry.data)
}

function hashBytes(before: number, bytes: Bytes): number {
  let hash = before
  for (let i = 0; i < bytes.length; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193)
  return hash
}

const mix = (hash: number, value: number): number =>
  Math.imul(hash ^ value, 0x9e3779b1) ^ (hash >>> 13)
