/**
 * Checks running Raft groups after each turn: Raft's safety invariants across all peers, durability
 * of acknowledged entries, and identical state at identical applied indexes.
 */

import type { Bytes } from '../../../src/base/bytes.ts'
import type { GroupId, PeerId } from '../../../src/base/ids.ts'
import type { RaftMachine } from '../../../src/core/raft/machine.ts'
import type { Configuration } from '../../../src/core/raft/types.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import type { Violation } from '../report.ts'
import { identityKey, readIdentity } from '../world/decoders.ts'
import { ChangeDetector, type Member, memberOn } from '../world/inspection.ts'
import { sameBytes } from './keys.ts'
import { isQuorum } from './quorums.ts'
import { RaftSafetyChecker } from './raft-invariants.ts'
import { type OnMark, RaftSituations } from './raft-situations.ts'

interface ObservedNode {
  readonly name: string
  readonly up: boolean
  /** Number of times the node's disk was wiped. */
  readonly wipes: number
}

export class RaftChecker {
  readonly violations: Violation[] = []
  readonly #changes = new ChangeDetector('group')
  readonly #situations: RaftSituations
  readonly #safetyCheckers = new Map<string, RaftSafetyChecker>()
  /** Peers whose disk was wiped, with their last term and log index. */
  readonly #wipedPeers = new Map<string, { readonly term: number; readonly entry: number }>()
  /** The node that hosts each peer. */
  readonly #nodeOfPeer = new Map<string, string>()
  readonly #lastDurableIndex: (node: string, group: string) => number
  /** The leader's last observed commit index, by group and term. */
  readonly #committed = new Map<string, number>()
  /** The leader's last observed configuration, by group and term. */
  readonly #configurations = new Map<string, Configuration>()
  /** All configurations that leaders have had, by group. */
  readonly #leaderConfigurations = new Map<string, Set<Configuration>>()
  /** The wipe count of each peer's node when the peer was first seen. */
  readonly #initialWipes = new Map<string, number>()
  /** The last observed machine of each peer, used to detect restarts. */
  readonly #machines = new Map<string, RaftMachine>()
  /** By group and applied index. */
  readonly #states = new Map<string, { readonly hash: number; readonly node: string }[]>()

  /** @param lastDurableIndex Returns the index of a group's last durable entry on a node. */
  constructor(lastDurableIndex: (node: string, group: string) => number, onMark: OnMark) {
    this.#situations = new RaftSituations(onMark)
    this.#lastDurableIndex = lastDurableIndex
  }

  check(node: ObservedNode, shard: Shard, groups: readonly string[], nowUs: number): void {
    for (const group of groups) {
      if (!this.#changes.hasChanged(shard, group)) continue
      const member = memberOn(shard, group)
      if (member) this.observe(node, group, member, nowUs)
    }
  }

  observe(node: ObservedNode, group: string, member: Member, nowUs: number): void {
    const name = `${group} ${member.raft.core.self}`
    if (this.#runsOnWipedDisk(node, name)) return
    this.#checkSubscriber(node.name, group, name, member, nowUs)
    this.#situations.observe(node, group, member.raft.core)
  }

  /**
   * Records that a node's disk was wiped. Its peers' earlier messages stay valid, but later ones
   * must be ignored. A peer that no other node has pinned never took part and may start over.
   */
  onWipe(node: string, isPinned: (group: string, peer: PeerId) => boolean): void {
    for (const [name, owner] of this.#nodeOfPeer) {
      const machine = this.#machines.get(name)
      if (owner !== node || machine === undefined || this.#wipedPeers.has(name)) continue
      if (!isPinned(groupOf(name), machine.core.self)) {
        this.#forget(name, machine.core.self)
        continue
      }
      this.#wipedPeers.set(name, {
        term: machine.core.term,
        entry: this.#lastDurableIndex(node, groupOf(name)),
      })
    }
  }

  /** Whether a leader has had the node's peer in this role, or as a voter. */
  hadRole(node: string, group: string, role: 'voter' | 'learner'): boolean {
    return [...(this.#leaderConfigurations.get(group) ?? [])].some(({ voters, learners }) =>
      [...voters, ...(role === 'learner' ? learners : [])].some(
        (peer) => this.#nodeOfPeer.get(`${group} ${peer}`) === node,
      ),
    )
  }

  #forget(name: string, peer: PeerId): void {
    this.#initialWipes.delete(name)
    this.#machines.delete(name)
    this.#safetyCheckers.get(groupOf(name))?.forget(peer)
  }

  /**
   * Whether the member runs under its old id on a wiped disk. Its state is irrelevant, because the
   * others must ignore it.
   */
  #runsOnWipedDisk({ wipes }: ObservedNode, name: string): boolean {
    const first = this.#initialWipes.get(name)
    if (first === undefined) this.#initialWipes.set(name, wipes)
    return (first ?? wipes) !== wipes
  }

  #checkSubscriber(
    node: string,
    group: string,
    name: string,
    { raft, kv }: Member,
    nowUs: number,
  ): void {
    const { baseIndex, baseTerm } = raft.core.log
    const checker =
      this.#safetyCheckers.get(group) ?? new RaftSafetyChecker({ index: baseIndex, term: baseTerm })
    if (this.#machines.get(name) !== raft) {
      this.#safetyCheckers.set(group, checker)
      this.#nodeOfPeer.set(name, node)
      this.#report(node, checker.restarted(raft), nowUs)
      this.#report(node, this.#checkAcknowledged(group, raft), nowUs)
      this.#machines.set(name, raft)
    }
    this.#report(node, checker.observe(raft), nowUs)
    this.#report(node, this.#checkCommit(group, raft), nowUs)
    this.#report(node, this.#checkWipedPeers(group, raft), nowUs)
    const { persisted } = raft.core.unstable
    const durableIndex = this.#lastDurableIndex(node, group)
    if (persisted > durableIndex) {
      const message = `considers entry ${persisted} durable, but its disk ends at ${durableIndex}`
      this.#report(node, [message], nowUs)
    }
    const states = this.#states.get(group) ?? []
    if (states.length === 0) this.#states.set(group, states)
    const seen = states[kv.appliedIndex]
    const hash = kv.stateHash()
    if (seen === undefined) states[kv.appliedIndex] = { hash, node }
    else if (seen.hash !== hash) {
      const message = `${node} and ${seen.node} have different states of ${group} at index ${kv.appliedIndex}`
      this.#report(node, [message], nowUs)
    }
  }

  /**
   * Raft dissertation 3.6.2: a leader commits by counting replicas only for entries of its own
   * term. A committed entry is durable on a quorum.
   */
  #checkCommit(group: string, { core }: RaftMachine): string[] {
    if (core.leadership === undefined) return []
    const { noopIndex } = core.leadership
    const name = `${group} ${core.term}`
    const before = this.#committed.get(name)
    const previousConfiguration = this.#configurations.get(name) ?? core.configuration
    this.#committed.set(name, core.commit)
    if (this.#configurations.get(name) !== core.configuration) {
      this.#configurations.set(name, core.configuration)
      const all = this.#leaderConfigurations.get(group) ?? new Set()
      this.#leaderConfigurations.set(group, all.add(core.configuration))
    }
    // Entries committed before this term were counted by another leader, possibly in another
    // configuration.
    if (before === undefined || core.commit === before) return []
    if (core.commit < noopIndex) {
      return [
        `3.6.2: leader ${core.self} committed entry ${core.commit} by counting, but its term starts at ${noopIndex}`,
      ]
    }
    const isDurable = (peer: PeerId): boolean => {
      const node = this.#nodeOfPeer.get(`${group} ${peer}`)
      return node !== undefined && this.#lastDurableIndex(node, group) >= core.commit
    }
    // The leader may have committed and then changed its configuration in the same turn.
    if (isQuorum(core.configuration, isDurable) || isQuorum(previousConfiguration, isDurable))
      return []
    return [`leader ${core.self} committed entry ${core.commit}, which is not durable on a quorum`]
  }

  /** A peer must not vote or acknowledge entries after its disk was wiped. */
  #checkWipedPeers(group: string, { core }: RaftMachine): string[] {
    const messages: string[] = []
    const { campaign, leadership, term } = core
    for (const [name, beforeWipe] of this.#wipedPeers) {
      if (!name.startsWith(`${group} `)) continue
      const peer = Number(name.slice(group.length + 1)) as PeerId
      const voted = core.role === 'candidate' && campaign?.votes.get(peer) === true
      if (voted && term > beforeWipe.term)
        messages.push(`counted a vote from peer ${peer}, whose disk was wiped`)
      const match = leadership?.progress.get(peer)?.match ?? 0
      if (match > beforeWipe.entry)
        messages.push(`peer ${peer} acknowledged entry ${match} after its disk was wiped`)
    }
    return messages
  }

  /** Entries that a peer acknowledged must survive its crash. */
  #checkAcknowledged(group: string, { core }: RaftMachine): string[] {
    const messages: string[] = []
    for (const [name, { core: leader }] of this.#machines) {
      if (!name.startsWith(`${group} `) || leader.term < core.term) continue
      const match = leader.leadership?.progress.get(core.self)?.match ?? 0
      if (match <= core.log.lastIndex) continue
      messages.push(
        `peer ${core.self} acknowledged entry ${match} but restarted with last index ${core.log.lastIndex}`,
      )
    }
    return messages
  }

  #report(node: string, messages: readonly string[], atUs: number): void {
    for (const message of messages) {
      this.violations.push({ invariant: 'raft', message: `${node}: ${message}`, atUs })
    }
  }
}

/** Extracts the group from a key of the form `<group> <peer>`. */
const groupOf = (name: string): string => name.slice(0, name.lastIndexOf(' '))

/**
 * Tracks which members' incarnations each disk has pinned. A member's messages count only once it
 * is pinned.
 */
export class PinObserver {
  readonly #group: GroupId
  readonly #key: Bytes
  readonly #pinsByDisk = new Map<string, ReadonlySet<PeerId>>()

  constructor(group: GroupId) {
    this.#group = group
    this.#key = identityKey(group)
  }

  onDurable(disk: string, ops: readonly StoreOp[]): void {
    for (const op of ops) {
      if (op.type !== 'put' || !sameBytes(op.key, this.#key)) continue
      const { pins } = readIdentity(this.#group, op.value)
      this.#pinsByDisk.set(disk, new Set(pins.map(([peer]) => peer)))
    }
  }

  /** Whether any node other than `node` has pinned `peer`. */
  isPinnedElsewhere(node: string, peer: PeerId): boolean {
    return [...this.#pinsByDisk].some(([disk, peers]) => disk !== node && peers.has(peer))
  }
}
