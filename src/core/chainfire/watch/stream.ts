/** Watchers, and the stream that orders and flow-controls their responses. */

import { assert } from '../../../base/assert.ts'
import { keyText } from '../../../base/bytes.ts'
import type { Event } from '../kv/types.ts'
import { type KeySpan, spanContains, spanOf } from '../mvcc/keys.ts'
import type { WatchCreate, WatchResponse } from './types.ts'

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
  readonly victims = new Set<Watcher>()
  readonly #window: number
  #outbox: OutboxEntry[] = []
  #inFlight = 0
  #nextId = 0
  closed = false

  constructor(id: number, window: number) {
    assert(window > 0, 'the window must be positive')
    this.id = id
    this.#window = window
  }

  /** Whether another response with events may be queued. */
  get hasCapacity(): boolean {
    return this.#outbox.length + this.#inFlight < this.#window
  }

  /** Returns the next unused watch ID, counting from 0. */
  allocateId(): number {
    while (this.watchers.has(this.#nextId)) this.#nextId++
    return this.#nextId++
  }

  /** Counts a response as in flight if it can bypass the outbox, and returns whether it can. */
  trySendDirectly(): boolean {
    if (this.#outbox.length > 0 || this.#inFlight >= this.#window) return false
    this.#inFlight++
    return true
  }

  enqueue(responses: readonly WatchResponse[] | undefined): OutboxEntry {
    const entry: OutboxEntry = { responses }
    this.#outbox.push(entry)
    return entry
  }

  consumed(responses: number): void {
    assert(responses <= this.#inFlight, 'more responses were consumed than were in flight')
    this.#inFlight -= responses
  }

  /** Delivers queued responses while the window allows. */
  flush(deliver: (response: WatchResponse) => void): void {
    let completed = 0
    while (this.#inFlight < this.#window) {
      const entry = this.#outbox[completed]
      if (entry?.responses === undefined) break
      const [first, ...rest] = entry.responses
      entry.responses = rest
      if (rest.length === 0) completed++
      if (first === undefined) continue
      this.#inFlight++
      deliver(first)
    }
    if (completed > 0) this.#outbox = this.#outbox.slice(completed)
  }

  /** Throws if an invariant is violated. */
  checkInvariants(): void {
    assert(this.#inFlight <= this.#window, 'WATCH-I2: the responses in flight exceed the window')
    const head = this.#outbox[0]
    const stuck = head?.responses !== undefined && this.#inFlight < this.#window
    assert(!stuck, 'WATCH-I3: a deliverable response is still queued')
  }
}

type WatcherState =
  /** All its events up to the set's revision have been queued. */
  | 'synced'
  /** It is behind and waits for a history read. */
  | 'unsynced'
  /** It is behind and its stream is full. */
  | 'victim'
  /** It was canceled, or its stream was closed. */
  | 'removed'

export class Watcher {
  readonly id: number
  readonly stream: WatchStream
  readonly span: KeySpan
  readonly request: WatchCreate
  state: WatcherState = 'removed'
  /** The lowest revision that the watcher may still need, like etcd's `minRev`. */
  nextRevision: number
  /** Whether an event was sent since the last progress tick. */
  active = false

  constructor(id: number, stream: WatchStream, request: WatchCreate, nextRevision: number) {
    this.id = id
    this.stream = stream
    this.request = request
    this.span = spanOf(request.key, request.rangeEnd)
    this.nextRevision = nextRevision
  }

  /** Whether `event` matches and has not been sent yet. */
  needs(event: Event): boolean {
    const { kv, type } = event
    if (kv.modRevision < this.nextRevision || !spanContains(this.span, keyText(kv.key)))
      return false
    return type === 'put' ? !this.request.noPut : !this.request.noDelete
  }
}
