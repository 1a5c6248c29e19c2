/**
 * Sends a member's applied changes and leadership to actors on its shard: the lease expirer, the
 * watch hub and other subscribers. They restart with the group, so nothing waits for the disk.
 */

import type { LeaseEvent, LeaseRecord } from '../../../core/chainfire/kv/types.ts'
import type { AppliedRevision } from '../../../core/chainfire/watch/types.ts'
import { type ActorRef, formatAddress } from '../../../runtime/index.ts'
import { type LeaseExpirerProtocol, leaseExpirerActor } from '../lease-expirer/protocol.ts'
import { type WatchHubProtocol, watchHubActor } from '../watch-hub/protocol.ts'
import type { GroupHandlers, Leadership, LeadershipProtocol } from './protocol.ts'
import type { Replica } from './replica.ts'

/** Keyed by the subscriber's formatted address. */
export type Subscribers = Map<string, ActorRef<LeadershipProtocol>>

export class Notifier {
  readonly #replica: Replica
  readonly #expirer: ActorRef<LeaseExpirerProtocol>
  readonly #hub: ActorRef<WatchHubProtocol>
  readonly #subscribers: Subscribers
  /** The term in which this member was announced as leader to the subscribers, or 0. */
  #announcedTerm = 0
  /** The leases that the expirer still has to load. The iterator sees later changes. */
  #unsent: { readonly leases: Iterator<LeaseRecord>; page: number } | undefined

  constructor(replica: Replica, subscribers: Subscribers) {
    const { options, group } = replica
    this.#replica = replica
    this.#expirer = leaseExpirerActor.ref(options.node, group)
    this.#hub = watchHubActor.ref(options.node, group)
    this.#subscribers = subscribers.set(formatAddress(this.#expirer), this.#expirer)
  }

  readonly handlers: GroupHandlers<
    'subscribe-leadership' | 'sync-leases' | 'next-leases' | 'sync-watch'
  > = {
    'subscribe-leadership': ({ subscriber }) => {
      this.#subscribers.set(formatAddress(subscriber), subscriber)
      this.#replica.context.sendNow(subscriber, this.#leadership())
    },
    'sync-leases': () => {
      this.#sendLeases()
      this.#replica.context.sendNow(this.#expirer, this.#leadership())
    },
    'next-leases': () => this.#sendLeasePage(),
    'sync-watch': () => this.#sendRevisions([], true),
  }

  /** Call it after the store has been loaded from disk. */
  sendState(): void {
    this.#sendLeases()
    this.#sendRevisions([], true)
    this.#sendLeadership()
  }

  sendChanges(
    revisions: readonly AppliedRevision[],
    events: readonly LeaseEvent[],
    compacted: boolean,
  ): void {
    if (revisions.length > 0 || compacted) this.#sendRevisions(revisions, compacted)
    if (events.length > 0) this.#replica.context.sendNow(this.#expirer, { kind: 'applied', events })
  }

  onLeaderChange(): void {
    this.#sendLeadership()
    this.#sendRevisions([], true)
  }

  onApplied(): void {
    if (this.#isReadyLeader() && this.#announcedTerm !== this.#replica.raftPeer.term)
      this.#sendLeadership()
  }

  /** A leader has applied all entries of earlier terms once it has applied one of its own. */
  #isReadyLeader(): boolean {
    const { raftPeer, kv } = this.#replica
    return raftPeer.isLeader && kv.appliedTerm === raftPeer.term
  }

  #leadership(): Leadership {
    const { raftPeer, directory } = this.#replica
    const leader = raftPeer.leader === undefined ? undefined : directory.nodeOf(raftPeer.leader)
    return { kind: 'leadership', term: raftPeer.term, isReadyLeader: this.#isReadyLeader(), leader }
  }

  #sendLeadership(): void {
    const leadership = this.#leadership()
    this.#announcedTerm = leadership.isReadyLeader ? leadership.term : 0
    for (const subscriber of this.#subscribers.values()) {
      this.#replica.context.sendNow(subscriber, leadership)
    }
  }

  #sendLeases(): void {
    this.#unsent = { leases: this.#replica.kv.leases()[Symbol.iterator](), page: 0 }
    this.#sendLeasePage()
  }

  #sendLeasePage(): void {
    const { context, kv, options } = this.#replica
    const unsent = this.#unsent
    if (unsent === undefined) return
    const leases: LeaseRecord[] = []
    while (this.#unsent !== undefined && leases.length < options.limits.sliceRecords) {
      const { done, value } = unsent.leases.next()
      if (done) this.#unsent = undefined
      else leases.push(value)
    }
    const last = this.#unsent === undefined
    const { isImporting } = kv
    context.sendNow(this.#expirer, { kind: 'load', page: unsent.page++, leases, last, isImporting })
  }

  #sendRevisions(revisions: readonly AppliedRevision[], compacted: boolean): void {
    const { context, kv, raftPeer } = this.#replica
    const status = {
      revision: kv.revision,
      compactRevision: kv.compactRevision,
      term: raftPeer.term,
    }
    context.sendNow(this.#hub, { kind: 'applied', revisions, status, compacted })
  }
}
