/**
 * Membership changes, and the fencing of members that lost their disk.
 *
 * A joining node gets a peer id and becomes a learner. Each of its requests advances the join by one
 * step, so the leader keeps no state between them. An initial member that rejoins is promoted once it has
 * caught up; other nodes stay learners until an operator promotes them.
 *
 * A peer's incarnation is pinned on disk before Raft sees its first message, and messages of other
 * incarnations are rejected. So a node that lost its disk cannot vote or acknowledge a second time.
 */

import type { NodeName, PeerId } from '../../../base/ids.ts'
import { isMember } from '../../../core/raft/configuration.ts'
import type { MembershipStep, RaftMessage } from '../../../core/raft/types.ts'
import { announcementData, type MemberAnnouncement } from '../command.ts'
import { stopAfterDiskLoss } from './bootstrap.ts'
import { UNKNOWN_INCARNATION } from './directory.ts'
import { type GroupChangeStep, type GroupHandlers, groupActor } from './protocol.ts'
import type { Replica } from './replica.ts'

const STEP_TYPES = { promote: 'add-voter', demote: 'add-learner', remove: 'remove' } as const
const MAX_BUFFERED_MESSAGES = 64
const REJECTION_INTERVAL_MS = 1000

export class Membership {
  readonly #replica: Replica
  /** The messages of peers whose pin is not durable yet. */
  readonly #buffered = new Map<PeerId, RaftMessage[]>()
  #rejectedMs = Number.NEGATIVE_INFINITY

  constructor(replica: Replica) {
    this.#replica = replica
  }

  readonly handlers: GroupHandlers<
    | 'raft'
    | 'incarnation-rejected'
    | 'knows-peer'
    | 'join'
    | 'forward-join'
    | 'change-members'
    | 'transfer-leader'
  > = {
    raft: ({ message, incarnation }, from) => this.#onRaftMessage(message, from.node, incarnation),
    'incarnation-rejected': ({ peer, incarnation }, from) => {
      const { context, self, options } = this.#replica
      if (peer === self && incarnation === options.incarnation) {
        stopAfterDiskLoss(context, from.node)
      }
    },
    'knows-peer': ({ peer }, caller) =>
      caller.replyNow(this.#replica.directory.pinOf(peer) !== undefined),
    join: ({ node, incarnation }, caller) => {
      const member = this.#replica.directory.newestOn(node)
      if (member?.incarnation === incarnation && this.#isMember(member.peer)) {
        caller.reply(member.peer)
        return
      }
      caller.rejectNow('no-leader')
      const leader = this.#replica.remoteLeader()
      if (leader === undefined) this.#advanceJoin(node, incarnation)
      else this.#replica.context.send(leader, { kind: 'forward-join', node, incarnation })
    },
    'forward-join': ({ node, incarnation }) => this.#advanceJoin(node, incarnation),
    'change-members': ({ steps }, caller) => caller.reply({ rejection: this.#changeNodes(steps) }),
    'transfer-leader': ({ node }, caller) => caller.reply({ rejection: this.#transfer(node) }),
  }

  /** Records a member that a committed entry or a snapshot announces. */
  onAnnounced(member: MemberAnnouncement): void {
    const { context, directory } = this.#replica
    if (directory.add(member)) context.write([directory.saveOp()])
  }

  promoteRejoinedMembers(): void {
    const { host, directory, options } = this.#replica
    if (!host.isLeader) return
    const { configuration, followers } = host.raft.status()
    for (const { peer, node, incarnation } of directory.members()) {
      const rejoined = incarnation !== UNKNOWN_INCARNATION && options.initialMembers.includes(node)
      const progress = followers.find((follower) => follower.peer === peer)
      if (rejoined && configuration.learners.includes(peer) && progress?.state === 'replicate') {
        this.#change([{ type: 'add-voter', peer }])
      }
    }
  }

  #isMember(peer: PeerId): boolean {
    return isMember(this.#replica.host.raft.core.configuration, peer)
  }

  /** First announces a peer id. Then one change adds it and removes the node's earlier ids. */
  #advanceJoin(node: NodeName, incarnation: string): void {
    const { host, directory } = this.#replica
    if (!host.isLeader) return
    const newest = directory.newestOn(node)
    if (newest?.incarnation !== incarnation) {
      host.raft.propose(announcementData({ peer: directory.nextPeer(), node, incarnation }))
      host.scheduleFlush()
    } else if (!this.#isMember(newest.peer)) {
      const removals = directory
        .members()
        .filter((member) => member.node === node && this.#isMember(member.peer))
        .map(({ peer }): MembershipStep => ({ type: 'remove', peer }))
      this.#change([{ type: 'add-learner', peer: newest.peer }, ...removals])
    }
  }

  /** Like `#change` and `#transfer`, returns the reason if it is refused. */
  #changeNodes(nodeSteps: readonly GroupChangeStep[]): string | undefined {
    const steps: MembershipStep[] = []
    for (const { step, node } of nodeSteps) {
      const member = this.#replica.directory.newestOn(node)
      if (member === undefined) return 'unknown node'
      steps.push({ type: STEP_TYPES[step], peer: member.peer })
    }
    return this.#change(steps)
  }

  #change(steps: readonly MembershipStep[]): string | undefined {
    const { host } = this.#replica
    const outcome = host.raft.change({ type: 'change', steps, explicitLeave: false })
    host.scheduleFlush()
    return outcome.ok ? undefined : outcome.reason
  }

  #transfer(node: NodeName | undefined): string | undefined {
    const { host, directory } = this.#replica
    const peer = node === undefined ? this.#bestSuccessor() : directory.newestOn(node)?.peer
    if (peer === undefined) return 'no other voter'
    const outcome = host.raft.transfer(peer)
    host.scheduleFlush()
    return outcome.ok ? undefined : outcome.reason
  }

  /** The most up-to-date voter that is reachable and replicating, as a leader transfer requires. */
  #bestSuccessor(): PeerId | undefined {
    const { followers, configuration } = this.#replica.host.raft.status()
    return followers
      .filter(({ active, down, state }) => active && !down && state === 'replicate')
      .filter(({ peer }) => configuration.voters.includes(peer))
      .toSorted((a, b) => b.match - a.match)
      .at(0)?.peer
  }

  // Fencing

  #onRaftMessage(message: RaftMessage, node: NodeName, incarnation: string): void {
    const { directory, self, host } = this.#replica
    const peer = message.from
    if (message.to !== self || !directory.admits(peer, node)) return
    const pinned = directory.pinOf(peer)
    const lostDisk = pinned !== undefined && pinned !== incarnation
    if (lostDisk || this.#wasReplaced(peer, node)) {
      this.#reject(peer, node, incarnation)
      return
    }
    if (pinned === undefined) this.#pin(peer, incarnation)
    const buffered = this.#buffered.get(peer)
    if (buffered === undefined) {
      host.raft.step({ type: 'message', message })
      host.scheduleProcess()
    } else if (buffered.length < MAX_BUFFERED_MESSAGES) buffered.push(message)
  }

  #pin(peer: PeerId, incarnation: string): void {
    const { context, directory, host } = this.#replica
    const buffered: RaftMessage[] = []
    this.#buffered.set(peer, buffered)
    directory.pin(peer, incarnation)
    context.write([directory.saveOp()])
    context.whenDurable(() => {
      this.#buffered.delete(peer)
      for (const message of buffered) host.raft.step({ type: 'message', message })
      host.process()
    })
  }

  /** The node has rejoined from another data directory, and the removal of `peer` is committed. */
  #wasReplaced(peer: PeerId, node: NodeName): boolean {
    const { directory, host } = this.#replica
    const { configurations, commit } = host.raft.core
    if (this.#isMember(peer) || configurations.current.index > commit) return false
    const newest = directory.newestOn(node)?.peer
    return newest !== undefined && newest > peer && this.#isMember(newest)
  }

  #reject(peer: PeerId, node: NodeName, incarnation: string): void {
    const { context, group } = this.#replica
    context.mark('group.incarnation-rejected')
    if (context.nowMs - this.#rejectedMs < REJECTION_INTERVAL_MS) return
    this.#rejectedMs = context.nowMs
    context.send(groupActor.ref(node, group), { kind: 'incarnation-rejected', peer, incarnation })
  }
}
