/**
 * Lease expiry: the time-dependent half of etcd's lessor. The clock tracks deadlines only while it
 * is primary, between `promote` and `demote`. Methods take the current time and return effects for
 * the lease expirer to execute.
 *
 * - LEASE-I4: a revoke is not proposed before the deadline set by the last grant, renewal or
 *   promotion.
 * - LEASE-I5: an expired lease is never renewed. Its keep-alives wait for the revoke.
 * - LEASE-I6: at most 16 revokes are in flight.
 * - LEASE-I7: on a primary, every lease is in the heap at or before its due time.
 */

import { assert } from '../../../base/assert.ts'
import type { LeaseRecord } from '../kv/applied.ts'
import type { LeaseRemaining } from '../kv/types.ts'
import { DueHeap } from './due-heap.ts'
import { spreadDeadlines } from './spread.ts'

export interface LeaseClockOptions {
  /** Added to every deadline on promotion. */
  readonly electionTimeoutMs: number
}

export type LeaseEffect =
  /** Propose a `lease-revoke`. Call `revokeFailed` if it is rejected or its outcome is unknown. */
  | {
      readonly type: 'revoke'
      readonly id: bigint
      readonly term: number
      readonly granted: number
    }
  /** Propose a `lease-checkpoint`. Proposals must enter the log in this order. */
  | {
      readonly type: 'checkpoint'
      readonly term: number
      readonly remaining: readonly LeaseRemaining[]
    }
  /**
   * Reply to a keep-alive. `ttl` is 0 if the lease does not exist, and undefined if the clock is
   * not primary.
   */
  | { readonly type: 'renewed'; readonly ticket: number; readonly ttl: number | undefined }

const REVOKES_PER_TICK = 500
const REVOKES_OUT = 16
const RETRY_MS = 3000
const CHECKPOINT_EVERY_MS = 300_000
const CHECKPOINT_TTL_ABOVE = 300
const CHECKPOINTS_PER_ENTRY = 1000

/** Shared, to avoid two arrays per lease. */
const NOBODY: readonly number[] = []

interface Entry {
  lease: LeaseRecord
  /** When the lease expires. */
  deadline: number
  /** The deadline or, once that has passed, the time of the next revoke attempt. */
  due: number
  /** A revoke is in flight. */
  revoking: boolean
  /** A checkpoint was proposed and has not been cleared since. */
  checkpointing: boolean
  /** Keep-alives that wait for the revoke. */
  waiting: readonly number[]
  /**
   * Keep-alives that wait for the checkpoint to be cleared. Until then, a new leader could expire
   * the lease early.
   */
  clearing: readonly number[]
}

export class LeaseClock {
  readonly #electionTimeoutMs: number
  readonly #entries = new Map<bigint, Entry>()
  readonly #due = new DueHeap<Entry>()
  readonly #checkpoints = new DueHeap<Entry>()
  #term: number | undefined
  #revokesOut = 0
  #revokesLeft = REVOKES_PER_TICK

  constructor(options: LeaseClockOptions) {
    this.#electionTimeoutMs = options.electionTimeoutMs
  }

  /** The term in which the clock is primary, or undefined. */
  get term(): number | undefined {
    return this.#term
  }

  get size(): number {
    return this.#entries.size
  }

  /** Replaces all leases, at startup or after a snapshot is installed. */
  load(leases: Iterable<LeaseRecord>, nowMs: number): readonly LeaseEffect[] {
    const effects = this.#dismissAll()
    this.#entries.clear()
    for (const lease of leases) this.#entries.set(lease.id, newEntry(lease))
    if (this.#term !== undefined) this.#startAll(nowMs)
    return effects
  }

  granted(lease: LeaseRecord, nowMs: number): void {
    const entry = newEntry(lease)
    this.#entries.set(lease.id, entry)
    if (this.#term === undefined) return
    this.#extend(entry, nowMs + lease.ttl * 1000)
    this.#due.push(entry.due, entry)
    this.#scheduleCheckpoint(entry, nowMs)
  }

  revoked(id: bigint, nowMs: number): readonly LeaseEffect[] {
    const entry = this.#entries.get(id)
    if (entry === undefined) return []
    this.#entries.delete(id)
    if (entry.revoking) this.#revokesOut--
    const effects = [...entry.waiting, ...entry.clearing].map(
      (ticket): LeaseEffect => ({ type: 'renewed', ticket, ttl: 0 }),
    )
    this.#revokeDue(nowMs, effects)
    return effects
  }

  checkpointed(id: bigint, remaining: number): readonly LeaseEffect[] {
    const entry = this.#entries.get(id)
    if (entry === undefined) return []
    entry.lease = { ...entry.lease, remaining }
    if (remaining !== 0) return []
    entry.checkpointing = false
    if (entry.due !== entry.deadline) {
      // LEASE-I5: a revoke was proposed in the meantime.
      entry.waiting = [...entry.waiting, ...entry.clearing]
      entry.clearing = NOBODY
      return []
    }
    const { ttl } = entry.lease
    const cleared = entry.clearing
    entry.clearing = NOBODY
    return cleared.map((ticket) => ({ type: 'renewed', ticket, ttl }))
  }

  /**
   * Call when this member leads `term` and has applied all earlier entries. Restarts every lease's
   * TTL.
   */
  promote(term: number, nowMs: number): readonly LeaseEffect[] {
    assert(this.#term === undefined || term > this.#term, 'terms must increase')
    const effects = this.#dismissAll()
    this.#term = term
    this.#startAll(nowMs)
    return effects
  }

  demote(): readonly LeaseEffect[] {
    this.#term = undefined
    this.#due.clear()
    this.#checkpoints.clear()
    return this.#dismissAll()
  }

  /**
   * Extends an unexpired lease, so that it cannot expire while its keep-alive waits for a read
   * index.
   */
  postpone(id: bigint, nowMs: number): void {
    const entry = this.#entries.get(id)
    if (entry === undefined || nowMs >= entry.deadline) return
    const { ttl } = entry.lease
    this.#extend(entry, Math.max(entry.deadline, nowMs + ttl * 1000))
  }

  /** Renews a lease. A read index must have confirmed leadership since the request arrived. */
  keepAlive(id: bigint, ticket: number, nowMs: number): readonly LeaseEffect[] {
    if (this.#term === undefined) return [{ type: 'renewed', ticket, ttl: undefined }]
    const entry = this.#entries.get(id)
    if (entry === undefined) return [{ type: 'renewed', ticket, ttl: 0 }]
    if (nowMs >= entry.deadline) {
      entry.waiting = [...entry.waiting, ticket]
      return []
    }
    const { granted, ttl, remaining } = entry.lease
    this.postpone(id, nowMs)
    if (remaining === 0 && !entry.checkpointing) return [{ type: 'renewed', ticket, ttl }]
    entry.clearing = [...entry.clearing, ticket]
    return [{ type: 'checkpoint', term: this.#term, remaining: [{ id, granted, seconds: 0 }] }]
  }

  /**
   * Returns whole seconds, or undefined if the lease does not exist or the clock is not primary.
   */
  timeToLive(
    id: bigint,
    nowMs: number,
  ): { readonly ttl: number; readonly grantedTtl: number } | undefined {
    const entry = this.#entries.get(id)
    if (entry === undefined || this.#term === undefined) return undefined
    const left = Math.floor((entry.deadline - nowMs) / 1000)
    return { ttl: Math.max(0, left), grantedTtl: entry.lease.ttl }
  }

  ownerOf(id: bigint): string | undefined {
    return this.#entries.get(id)?.lease.owner
  }

  /** Sorted by deadline on a primary, and otherwise by ID. */
  ids(): readonly bigint[] {
    const entries = [...this.#entries.values()]
    entries.sort(this.#term === undefined ? byId : (a, b) => a.deadline - b.deadline || byId(a, b))
    return entries.map((entry) => entry.lease.id)
  }

  /** Whether `tick` may return effects. */
  hasDue(nowMs: number): boolean {
    return this.#due.hasDue(nowMs) || this.#checkpoints.hasDue(nowMs)
  }

  /**
   * Proposes due revokes and checkpoints. Call it at most every 500 ms: the revoke rate limit is
   * per call.
   */
  tick(nowMs: number): readonly LeaseEffect[] {
    const effects: LeaseEffect[] = []
    if (this.#term === undefined) return effects
    this.#revokesLeft = REVOKES_PER_TICK
    this.#revokeDue(nowMs, effects)
    this.#checkpointDue(nowMs, effects)
    return effects
  }

  /** Schedules a retry and frees the in-flight slot for another revoke. */
  revokeFailed(id: bigint, nowMs: number): readonly LeaseEffect[] {
    const effects: LeaseEffect[] = []
    const entry = this.#entries.get(id)
    if (entry?.revoking !== true) return effects
    entry.revoking = false
    entry.due = Math.max(entry.due, nowMs + RETRY_MS)
    this.#revokesOut--
    this.#revokeDue(nowMs, effects)
    return effects
  }

  /** Throws if an invariant is violated. */
  audit(): void {
    this.#due.audit()
    this.#checkpoints.audit()
    assert(this.#revokesOut <= REVOKES_OUT, 'LEASE-I6: too many revokes in flight')
    const heap = this.#due.recorded()
    let out = 0
    for (const entry of this.#entries.values()) {
      if (entry.revoking) out++
      if (this.#term === undefined) continue
      assert(
        (heap.get(entry) ?? Number.POSITIVE_INFINITY) <= entry.due,
        'LEASE-I7: a lease is missing from the heap or scheduled late',
      )
      assert(entry.due >= entry.deadline, 'LEASE-I4: a lease is due before its deadline')
    }
    assert(out === this.#revokesOut, 'LEASE-I6: wrong count of revokes in flight')
  }

  #startAll(nowMs: number): void {
    this.#due.clear()
    this.#checkpoints.clear()
    const entries = [...this.#entries.values()]
    for (const entry of entries) {
      const seconds = entry.lease.remaining === 0 ? entry.lease.ttl : entry.lease.remaining
      this.#extend(entry, nowMs + seconds * 1000 + this.#electionTimeoutMs)
      this.#scheduleCheckpoint(entry, nowMs)
    }
    entries.sort((a, b) => a.deadline - b.deadline || byId(a, b))
    const deadlines = spreadDeadlines(entries.map((entry) => entry.deadline))
    for (const [i, entry] of entries.entries()) {
      this.#extend(entry, deadlines[i] as number)
      this.#due.push(entry.due, entry)
    }
  }

  #revokeDue(nowMs: number, effects: LeaseEffect[]): void {
    const term = this.#term
    if (term === undefined) return
    while (this.#revokesLeft > 0 && this.#revokesOut < REVOKES_OUT) {
      const entry = this.#due.pop(nowMs)
      if (entry === undefined) return
      const { id, granted } = entry.lease
      if (this.#entries.get(id) !== entry) continue
      if (entry.due <= nowMs) {
        if (!entry.revoking) this.#revokesOut++
        this.#revokesLeft--
        entry.revoking = true
        entry.due = nowMs + RETRY_MS
        effects.push({ type: 'revoke', id, term, granted })
      }
      this.#due.push(entry.due, entry)
    }
  }

  #checkpointDue(nowMs: number, effects: LeaseEffect[]): void {
    const term = this.#term as number
    let remaining: LeaseRemaining[] = []
    for (;;) {
      const entry = this.#checkpoints.pop(nowMs)
      if (entry === undefined) break
      const { id, granted } = entry.lease
      if (this.#entries.get(id) !== entry) continue
      this.#scheduleCheckpoint(entry, nowMs)
      const left = Math.ceil((entry.deadline - nowMs) / 1000)
      if (left <= 0 || left >= entry.lease.ttl) continue
      entry.checkpointing = true
      remaining.push({ id, granted, seconds: left })
      if (remaining.length < CHECKPOINTS_PER_ENTRY) continue
      effects.push({ type: 'checkpoint', term, remaining })
      remaining = []
    }
    if (remaining.length > 0) effects.push({ type: 'checkpoint', term, remaining })
  }

  #scheduleCheckpoint(entry: Entry, nowMs: number): void {
    if (entry.lease.ttl <= CHECKPOINT_TTL_ABOVE) return
    this.#checkpoints.push(nowMs + CHECKPOINT_EVERY_MS, entry)
  }

  #extend(entry: Entry, deadline: number): void {
    entry.deadline = deadline
    entry.due = deadline
  }

  /** Fails all waiting keep-alives as not primary, and forgets the proposals in flight. */
  #dismissAll(): LeaseEffect[] {
    const effects: LeaseEffect[] = []
    for (const entry of this.#entries.values()) {
      entry.revoking = false
      entry.checkpointing = false
      for (const ticket of [...entry.waiting, ...entry.clearing]) {
        effects.push({ type: 'renewed', ticket, ttl: undefined })
      }
      entry.waiting = NOBODY
      entry.clearing = NOBODY
    }
    this.#revokesOut = 0
    return effects
  }
}

function newEntry(lease: LeaseRecord): Entry {
  const never = Number.POSITIVE_INFINITY
  return {
    lease,
    deadline: never,
    due: never,
    revoking: false,
    checkpointing: false,
    waiting: NOBODY,
    clearing: NOBODY,
  }
}

function byId(a: Entry, b: Entry): number {
  return a.lease.id < b.lease.id ? -1 : a.lease.id > b.lease.id ? 1 : 0
}
