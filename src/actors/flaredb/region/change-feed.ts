/**
 * Long polls of a region's change feed, on the leader.
 *
 * A poll waits here until there is a change to report or its time is up. It then becomes an ordinary
 * read, which provides all guarantees. While there are subscribers, a ring keeps recent changes in
 * memory.
 */

import type { Evaluator } from '../../../core/flaredb/region/evaluator.ts'
import { intersect } from '../../../core/flaredb/region/descriptor.ts'
import { computeResolvedTs } from '../../../core/flaredb/region/feed/reach.ts'
import { ChangeBuffer } from '../../../core/flaredb/region/feed/ring.ts'
import type { ChangesRequest } from '../../../core/flaredb/region/feed/types.ts'
import { MAX_FEED_POLLS } from '../../../core/flaredb/region/limits.ts'
import { laterTs, NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { RegionEpoch } from '../../../core/flaredb/region/types.ts'
import type { Timer } from '../../../runtime/index.ts'
import type { Leadership } from './leadership.ts'
import type { RegionMessage } from './protocol.ts'
import type { ReadCaller, Reads } from './reads.ts'
import type { Replica } from './replica.ts'

interface Poll {
  readonly wish: ChangesRequest
  readonly epoch: RegionEpoch
  readonly caller: ReadCaller
  readonly deadlineMs: number
}

const MAX_WAIT_MS = 10_000
/** The ring is dropped this long after the last poll. */
const RING_IDLE_MS = 5000
const BUSY_RETRY_MS = 200

export class ChangeFeed {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #reads: Reads
  readonly #timer: Timer
  #timerDueMs = 0
  #polls: Poll[] = []
  #lastPollMs = 0

  constructor(replica: Replica, leadership: Leadership, reads: Reads) {
    this.#replica = replica
    this.#leadership = leadership
    this.#reads = reads
    this.#timer = replica.context.createTimer(() => this.#onTimer())
  }

  onPoll({ epoch, wish, waitMs }: RegionMessage<'changes'>, caller: ReadCaller): void {
    const { evaluator } = this.#leadership
    const error = this.#reads.check(epoch)
    if (error !== undefined || evaluator === undefined) {
      caller.rejectNow(error ?? { reason: 'not-ready' })
      return
    }
    if (this.#polls.length >= MAX_FEED_POLLS) {
      caller.rejectNow({ reason: 'busy', retryMs: BUSY_RETRY_MS })
      return
    }
    const { nowMs } = this.#replica.context
    this.#lastPollMs = nowMs
    const ring = this.#ensureRing()
    const poll = { wish, epoch, caller, deadlineMs: nowMs + Math.min(waitMs, MAX_WAIT_MS) }
    if (waitMs === 0 || wish.cursor !== undefined || this.#hasChanges(wish, ring, evaluator)) {
      this.#read(poll)
    } else this.#polls.push(poll)
    this.#wakeBy(this.#polls.length > 0 ? poll.deadlineMs : nowMs + RING_IDLE_MS)
  }

  onApplied(): void {
    const { ring } = this.#replica
    const { evaluator } = this.#leadership
    if (this.#polls.length === 0 || ring === undefined || evaluator === undefined) return
    this.#release(({ wish }) => this.#hasChanges(wish, ring, evaluator))
  }

  /** The ring stays valid after a split, but subscribers must poll again with the new epoch. */
  onSplit(): void {
    const { ring, descriptor } = this.#replica
    if (ring !== undefined) ring.version = descriptor.epoch.version
    this.#release(() => true)
  }

  stop(): void {
    this.#replica.ring = undefined
    this.#release(() => true)
    this.#timer.cancel()
  }

  #onTimer(): void {
    const { nowMs } = this.#replica.context
    this.#release(({ deadlineMs }) => deadlineMs <= nowMs)
    const idleAtMs = this.#lastPollMs + RING_IDLE_MS
    if (this.#polls.length > 0) {
      this.#wakeBy(Math.min(...this.#polls.map(({ deadlineMs }) => deadlineMs)))
    } else if (idleAtMs > nowMs) this.#wakeBy(idleAtMs)
    else this.#replica.ring = undefined
  }

  #ensureRing(): ChangeBuffer {
    const { state, descriptor, ring } = this.#replica
    const { version } = descriptor.epoch
    if (ring?.version === version) return ring
    this.#replica.ring = new ChangeBuffer(state.maxCommitTs, version)
    return this.#replica.ring
  }

  /**
   * Whether a read would make progress. A subscriber behind the ring costs a disk scan, so it waits
   * until one read can advance it into the ring.
   */
  #hasChanges(wish: ChangesRequest, ring: ChangeBuffer, { maxIssuedCommitTs }: Evaluator): boolean {
    const { state, descriptor } = this.#replica
    const range = intersect(wish, descriptor)
    if (range === undefined) return true
    const lowest = wish.since < ring.floor ? ring.floor : ring.lowest(range, wish.since)
    if (lowest === undefined) return false
    const limit = laterTs(wish.at ?? NO_TS, maxIssuedCommitTs)
    return lowest <= limit && lowest <= computeResolvedTs(state.locks, range, limit, wish.bypassTxns).resolved
  }

  #release(isDue: (poll: Poll) => boolean): void {
    const due = this.#polls.filter(isDue)
    if (due.length === 0) return
    this.#polls = this.#polls.filter((poll) => !due.includes(poll))
    for (const poll of due) this.#read(poll)
  }

  #read({ wish, epoch, caller }: Poll): void {
    this.#reads.onRead({ kind: 'read', epoch, query: { op: 'changes', ...wish } }, caller)
  }

  #wakeBy(dueMs: number): void {
    if (this.#timer.pending && this.#timerDueMs <= dueMs) return
    this.#timerDueMs = dueMs
    this.#timer.start(Math.max(1, dueMs - this.#replica.context.nowMs))
  }
}
