/**
 * Serves LeaseLeases. The leases are sorted in slices, once for all callers that wait at that time.
 * A result of several pages is kept until its callers have fetched them, or have given up.
 */

import type { LeaseRecord, RevisionHeader } from '../../../core/chainfire/kv/types.ts'
import type { LeaseClock } from '../../../core/chainfire/lease/clock.ts'
import type { Context, SenderOf, Task } from '../../../runtime/index.ts'
import type { GroupLimits } from '../../options.ts'
import type { LeaseExpirerProtocol, ListCursor } from './protocol.ts'

type ListCaller = SenderOf<LeaseExpirerProtocol, 'list'>

interface Waiter {
  readonly caller: ListCaller
  readonly header: RevisionHeader
}

interface Listing {
  readonly header: RevisionHeader
  readonly leases: readonly { readonly lease: LeaseRecord }[]
  /** The callers that have not fetched the last page. */
  readers: number
  usedMs: number
}

/** While this many are being read, new callers wait, and then share the next listing. */
const MAX_LISTINGS = 4

export class Listings {
  readonly #context: Context
  readonly #clock: LeaseClock
  readonly #limits: GroupLimits
  readonly #task: Task
  readonly #listings = new Map<number, Listing>()
  readonly #queued: Waiter[] = []
  #running: Generator<void, void> | undefined
  #paused = true
  #lastId: number

  constructor(context: Context, clock: LeaseClock, limits: GroupLimits) {
    this.#context = context
    this.#clock = clock
    this.#limits = limits
    this.#task = context.createTask('normal', () => this.#step())
    // A cursor of an earlier generation must not match.
    this.#lastId = context.random(2 ** 31)
  }

  /** No listing starts while the clock has only some of the leases. */
  setPaused(paused: boolean): void {
    this.#paused = paused
    if (this.#queued.length > 0) this.#task.schedule()
  }

  /** Replies with the first page. */
  start(caller: ListCaller, header: RevisionHeader): void {
    if (this.#queued.length >= this.#limits.maxWaiting) {
      caller.rejectNow('overloaded')
      return
    }
    this.#queued.push({ caller, header })
    this.#task.schedule()
  }

  sendPage(caller: ListCaller, { listing: id, offset }: ListCursor): void {
    const listing = this.#listings.get(id)
    if (listing === undefined) caller.rejectNow('overloaded')
    else this.#reply(caller, id, listing, offset)
  }

  /** Drops the listings that no caller has read within the request timeout. */
  expire(): void {
    const oldestMs = this.#context.nowMs - this.#limits.requestTimeoutMs
    for (const [id, { usedMs }] of this.#listings) if (usedMs < oldestMs) this.#drop(id)
  }

  #drop(id: number): void {
    this.#listings.delete(id)
    if (this.#queued.length > 0) this.#task.schedule()
  }

  #step(): void {
    if (this.#running === undefined) {
      if (this.#paused || this.#queued.length === 0 || this.#listings.size >= MAX_LISTINGS) return
      this.#running = this.#serve(this.#queued.splice(0))
    }
    if (this.#running.next().done) this.#running = undefined
    this.#task.schedule()
  }

  /** Sorts the leases, then sends the first page to one caller in each step. */
  *#serve(waiters: readonly Waiter[]): Generator<void, void> {
    const leases = yield* this.#clock.list()
    const id = ++this.#lastId
    const { header } = waiters.at(-1) as Waiter
    const listing = { header, leases, readers: waiters.length, usedMs: this.#context.nowMs }
    this.#listings.set(id, listing)
    for (const { caller } of waiters) {
      yield
      this.#reply(caller, id, listing, 0)
    }
  }

  #reply(caller: ListCaller, id: number, listing: Listing, from: number): void {
    const to = from + this.#limits.sliceRecords
    const leases = listing.leases.slice(from, to).map(({ lease: { id, owner } }) => ({ id, owner }))
    const next = to < listing.leases.length ? { listing: id, offset: to } : undefined
    listing.usedMs = this.#context.nowMs
    if (next === undefined && --listing.readers === 0) this.#drop(id)
    caller.reply({ header: listing.header, leases, next })
  }
}
