/**
 * A leader's word of what is committed, when there is nothing to append. It waits a moment, because the
 * next append carries it for nothing: at one client it nearly always comes first, and a third of all
 * messages never leave. Where somebody reads at the follower it leaves at once; who writes there hears of it sooner, as
 * `near-commit`.
 */

import type { PeerId } from '../../base/ids.ts'
import type { Commit, RaftMessage } from '../../core/raft/messages.ts'
import type { Context } from '../../runtime/actor.ts'
import type { Address } from '../../runtime/address.ts'
import type { Message } from '../../runtime/message.ts'

/** Short beside any round trip that a client would notice. */
const WAIT_MS = 1
/** Where one append has followed the other as soon as this, the next is worth waiting for: long enough for a client's puts. */
const PACE_MS = 4
/** Where clients hear from the leader alone. */
export const UNHURRIED_MS = 50
const TIMER = 'commit-word'

/** Knows where peers live, and how a word of Raft goes to them. */
export interface Carrier {
  actorOf(peer: PeerId): Address | undefined
  carry(message: RaftMessage): Message
}
export type Leaving = Pick<Context, 'sendNow' | 'setTimer' | 'nowMs'>

export class CommitWord {
  readonly #carrier: Carrier
  readonly #waitMs: number
  readonly #waiting = new Map<PeerId, Commit>()
  /** Up to which index somebody who reads at a peer waits for word. */
  readonly #awaited = new Map<PeerId, number>()
  #appendedMs = Number.NEGATIVE_INFINITY
  /** Between the last two turns with appends. */
  #paceMs = Number.POSITIVE_INFINITY

  constructor(carrier: Carrier, waitMs = WAIT_MS) {
    this.#carrier = carrier
    this.#waitMs = waitMs
  }

  ownsTimer(name: string): boolean {
    return name === TIMER
  }

  /** Looks at what is about to leave; true if it is to stay for now. */
  holds(message: RaftMessage, context: Leaving): boolean {
    switch (message.kind) {
      case 'commit':
        return this.#hold(message, context)
      case 'append':
      case 'heartbeat':
        if (message.kind === 'append') this.#appended(context.nowMs)
        this.#waiting.delete(message.to)
        this.#told(message.to, message.commit)
        return false
      case 'read-index-answer':
        this.#awaited.set(message.to, Math.max(message.index, this.#awaited.get(message.to) ?? 0))
        this.#release(message.to, context)
        return false
      default:
        return false
    }
  }

  /** Another leader or term: what this one wanted to say is of no use. */
  forget(): void {
    this.#waiting.clear()
    this.#awaited.clear()
  }

  /** The moment is over. */
  release(context: Leaving): void {
    for (const peer of this.#waiting.keys()) this.#release(peer, context)
  }

  #hold(message: Commit, context: Leaving): boolean {
    if (this.#awaited.has(message.to)) {
      this.#told(message.to, message.commit)
      return false
    }
    const waitMs = this.#paceMs > PACE_MS ? this.#waitMs : Math.max(PACE_MS, this.#waitMs)
    if (this.#waiting.size === 0) context.setTimer(TIMER, waitMs)
    this.#waiting.set(message.to, message)
    return true
  }

  #appended(nowMs: number): void {
    if (nowMs === this.#appendedMs) return
    this.#paceMs = nowMs - this.#appendedMs
    this.#appendedMs = nowMs
  }

  #release(peer: PeerId, context: Leaving): void {
    const message = this.#waiting.get(peer)
    if (message === undefined) return
    this.#waiting.delete(peer)
    this.#told(peer, message.commit)
    const to = this.#carrier.actorOf(peer)
    if (to !== undefined) context.sendNow(to, this.#carrier.carry(message))
  }

  #told(peer: PeerId, commit: number): void {
    if ((this.#awaited.get(peer) ?? 0) <= commit) this.#awaited.delete(peer)
  }
}
