import { assert } from '../../../base/assert.ts'
import type { WatchResponse } from './types.ts'
import type { Watcher } from './watcher.ts'

/** `responses` is undefined while the entry waits for previous values. */
export interface OutboxEntry {
  responses: readonly WatchResponse[] | undefined
}

/**
 * The watchers of one stream and its FIFO outbox. An entry that waits for previous values blocks
 * those behind it.
 *
 * - WATCH-I2: the responses in flight never exceed the window.
 * - WATCH-I3: responses are delivered in the order in which they were queued.
 */
export class WatchStream {
  readonly id: number
  readonly watchers = new Map<number, Watcher>()
  /** Watchers that have fallen behind and wait for capacity on this stream. */
  readonly blocked = new Set<Watcher>()
  readonly #window: number
  #outbox: OutboxEntry[] = []
  #underWay = 0
  #nextId = 0
  closed = false

  constructor(id: number, window: number) {
    assert(window > 0, 'the window must be positive')
    this.id = id
    this.#window = window
  }

  /** Whether another response with events may be queued. */
  get room(): boolean {
    return this.#outbox.length + this.#underWay < this.#window
  }

  /** Returns the next unused watch ID, counting from 0. */
  pickId(): number {
    while (this.watchers.has(this.#nextId)) this.#nextId++
    return this.#nextId++
  }

  /** Counts a response as in flight if it can bypass the outbox, and returns whether it can. */
  pass(): boolean {
    if (this.#outbox.length > 0 || this.#underWay >= this.#window) return false
    this.#underWay++
    return true
  }

  enter(responses: readonly WatchResponse[] | undefined): OutboxEntry {
    const entry: OutboxEntry = { responses }
    this.#outbox.push(entry)
    return entry
  }

  consumed(responses: number): void {
    assert(responses <= this.#underWay, 'more responses were consumed than were in flight')
    this.#underWay -= responses
  }

  /** Delivers queued responses while the window allows. */
  flush(deliver: (response: WatchResponse) => void): void {
    let taken = 0
    while (this.#underWay < this.#window) {
      const entry = this.#outbox[taken]
      if (entry?.responses === undefined) break
      const [first, ...rest] = entry.responses
      entry.responses = rest
      if (rest.length === 0) taken++
      if (first === undefined) continue
      this.#underWay++
      deliver(first)
    }
    if (taken > 0) this.#outbox = this.#outbox.slice(taken)
  }

  /** Throws if an invariant is violated. */
  audit(): void {
    assert(this.#underWay <= this.#window, 'WATCH-I2: the responses in flight exceed the window')
    const head = this.#outbox[0]
    const stuck = head?.responses !== undefined && this.#underWay < this.#window
    assert(!stuck, 'WATCH-I3: a deliverable response is still queued')
  }
}
