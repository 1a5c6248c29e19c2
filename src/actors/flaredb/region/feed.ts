/**
 * Listeners of this region's changes, on the leader. A question is held until there is something to tell, or its time
 * is over, and then becomes a read (`reads.ts`), which alone promises anything. While anybody listens, the latest
 * changes are kept in memory; some time after the last one they go, and so does the timer.
 */

import { intersect } from '../../../core/region/descriptor.ts'
import type { CommandEvaluator } from '../../../core/region/evaluation.ts'
import { reachOf } from '../../../core/region/feed/reach.ts'
import { FeedRing } from '../../../core/region/feed/ring.ts'
import type { ChangesWish } from '../../../core/region/feed/types.ts'
import { FEED_HELD_MAX } from '../../../core/region/limits.ts'
import { later, NEVER } from '../../../core/region/timestamps.ts'
import type { RegionEpoch } from '../../../core/region/types.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import type { RegionChanges } from '../../../wire/messages/region.ts'
import type { Leadership } from './leadership.ts'
import { refusedByMode } from './mode.ts'
import type { Reads } from './reads.ts'
import { epochRefusal, refuse } from './refuse.ts'
import type { Replica } from './replica.ts'

interface Held {
  readonly wish: ChangesWish
  readonly epoch: RegionEpoch
  readonly question: Question
  readonly untilMs: number
}

const TIMER = 'feed'
const HELD_MS_MAX = 10_000
/** So long the ring outlives the last who listened. */
const RING_MS = 5000
const BUSY_MS = 200

export class Feed {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #reads: Reads
  #held: Held[] = []
  #dueMs: number | undefined
  #heardMs = 0

  constructor(replica: Replica, leadership: Leadership, reads: Reads) {
    this.#replica = replica
    this.#leadership = leadership
    this.#reads = reads
  }

  take({ epoch, wish, waitMs }: RegionChanges, question: Question, context: Context): void {
    const { evaluator } = this.#leadership
    const refusal =
      refusedByMode(this.#replica.state.mode, 'strong', 'read') ??
      this.#leadership.refusal() ??
      epochRefusal(this.#replica, epoch, 'data')
    if (refusal !== undefined || evaluator === undefined) {
      refuse(question, refusal ?? { reason: 'not-ready' }, context)
      return
    }
    if (this.#held.length >= FEED_HELD_MAX) {
      refuse(question, { reason: 'busy', retryMs: BUSY_MS }, context)
      return
    }
    this.#heardMs = context.nowMs
    const ring = this.#ring()
    const untilMs = context.nowMs + Math.min(waitMs, HELD_MS_MAX)
    const held = { wish, epoch, question, untilMs }
    if (waitMs === 0 || wish.rest !== undefined || this.#isDue(wish, ring, evaluator)) {
      this.#read(held, context)
    } else this.#held.push(held)
    this.#wakeAt(this.#held.length > 0 ? untilMs : context.nowMs + RING_MS, context)
  }

  /** More is applied: whoever waited for it is told. */
  applied(context: Context): void {
    const { ring } = this.#replica
    const { evaluator } = this.#leadership
    if (this.#held.length === 0 || ring === undefined || evaluator === undefined) return
    this.#release(({ wish }) => this.#isDue(wish, ring, evaluator), context)
  }

  /** A split narrowed the region: what is in the ring stays, who listens asks anew. */
  cut(context: Context): void {
    const { ring, descriptor } = this.#replica
    if (ring !== undefined) ring.version = descriptor.epoch.version
    this.#release(() => true, context)
  }

  /** Nobody listens here any more: another peer leads, or another region holds the keys. */
  end(context: Context): void {
    this.#replica.ring = undefined
    this.#release(() => true, context)
    this.#dueMs = undefined
    context.cancelTimer(TIMER)
  }

  ownsTimer(name: string): boolean {
    return name === TIMER
  }

  expire(context: Context): void {
    this.#dueMs = undefined
    this.#release(({ untilMs }) => untilMs <= context.nowMs, context)
    const quietMs = this.#heardMs + RING_MS
    if (this.#held.length > 0) {
      this.#wakeAt(Math.min(...this.#held.map(({ untilMs }) => untilMs)), context)
    } else if (quietMs > context.nowMs) this.#wakeAt(quietMs, context)
    else this.#replica.ring = undefined
  }

  #ring(): FeedRing {
    const { state, descriptor, ring } = this.#replica
    const { version } = descriptor.epoch
    if (ring?.version === version) return ring
    const made = new FeedRing(state.highestCommit, version)
    this.#replica.ring = made
    return made
  }

  /**
   * Whether a read would tell it a change. Behind the ring it costs a look at the disk, and has to bring the listener
   * into the ring at once.
   */
  #isDue(wish: ChangesWish, ring: FeedRing, { tellable }: CommandEvaluator): boolean {
    const { state, descriptor } = this.#replica
    const range = intersect(wish, descriptor)
    if (range === undefined) return true
    const lowest = wish.since < ring.floor ? ring.floor : ring.lowest(range, wish.since)
    if (lowest === undefined) return false
    const limit = later(wish.at ?? NEVER, tellable)
    return lowest <= limit && lowest <= reachOf(state.locks, range, limit, wish.passing).resolved
  }

  #release(which: (held: Held) => boolean, context: Context): void {
    const due = this.#held.filter(which)
    if (due.length === 0) return
    this.#held = this.#held.filter((held) => !due.includes(held))
    for (const held of due) this.#read(held, context)
  }

  #read({ wish, epoch, question }: Held, context: Context): void {
    const query = { op: 'changes', ...wish } as const
    this.#reads.take({ kind: 'region.read', epoch, query }, question, context)
  }

  #wakeAt(atMs: number, context: Context): void {
    if (this.#dueMs !== undefined && this.#dueMs <= atMs) return
    this.#dueMs = atMs
    context.setTimer(TIMER, Math.max(1, atMs - context.nowMs))
  }
}
