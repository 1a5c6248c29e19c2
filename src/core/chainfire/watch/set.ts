/**
 * The watchers of all streams on one shard, like etcd's `watchableStore`. The watch server passes
 * in client requests and the hub's messages, and executes the returned effects.
 *
 * - WATCH-I4: a watcher is in exactly one of the synced group, the unsynced set and its stream's
 *   victims.
 * - WATCH-I5: an unsynced or victim watcher still needs a revision at or below the set's, and a
 *   synced one does not. Each watcher therefore receives every event once and in order, unless it
 *   is compacted.
 */

import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { Event, KeyValue } from '../kv/types.ts'
import { spanIsEmpty, spanOf } from '../mvcc/key-span.ts'
import { Delivery } from './delivery.ts'
import { concernedBy, type HistoryRead, owedBy, readFor } from './history-read.ts'
import {
  DUPLICATE_ID,
  EMPTY_RANGE,
  type Header,
  NO_WATCHER,
  response,
  START_COMPACTED,
} from './responses.ts'
import { WatchStream } from './stream.ts'
import { Tail } from './tail.ts'
import type { HistoryAnswer, WatchCreate, WatchEffect, WatchEvent, WatchStatus } from './types.ts'
import { Watcher } from './watcher.ts'
import { WatcherIndex } from './watcher-index.ts'

export interface WatchSetOptions {
  /** Approximate fragment size, for watchers that enable fragmentation. */
  readonly maxResponseBytes: number
}

const FIRST_KEY: Bytes = new Uint8Array([0])

export class WatchSet {
  readonly #delivery: Delivery
  readonly #streams = new Map<number, WatchStream>()
  readonly #index = new WatcherIndex()
  readonly #ready = new Set<Watcher>()
  readonly #tail = new Tail()
  /** Client requests that arrived before the hub's first status. */
  #early: (() => void)[] = []
  #status: WatchStatus | undefined
  #read: HistoryRead | undefined
  #lastTicket = 0
  #lastHeader: Header = { revision: 0, term: 0 }

  constructor(options: WatchSetOptions) {
    this.#delivery = new Delivery(options.maxResponseBytes)
  }

  /** 0 until the hub's first status. */
  get revision(): number {
    return this.#status?.revision ?? 0
  }

  get watcherCount(): number {
    let count = 0
    for (const stream of this.#streams.values()) count += stream.watchers.size
    return count
  }

  /** The number of unsynced and victim watchers. */
  get unsyncedCount(): number {
    return this.watcherCount - this.#index.size
  }

  /**
   * `window` bounds the responses in flight until `consumed` is called. Stream IDs must not be
   * reused.
   */
  open(stream: number, window: number): void {
    assert(!this.#streams.has(stream), 'the stream is already open')
    this.#streams.set(stream, new WatchStream(stream, window))
  }

  close(stream: number): void {
    const known = this.#streams.get(stream)
    if (known === undefined) return
    this.#streams.delete(stream)
    known.closed = true
    for (const watcher of known.watchers.values()) this.#remove(watcher)
  }

  create(stream: number, request: WatchCreate): readonly WatchEffect[] {
    return this.#serving(stream, (known) => this.#create(known, request))
  }

  cancel(stream: number, watchId: number): readonly WatchEffect[] {
    return this.#serving(stream, (known) => {
      const watcher = known.watchers.get(watchId)
      if (watcher === undefined) return
      this.#remove(watcher)
      this.#delivery.control(known, response(this.#header(), watchId, { canceled: true }))
    })
  }

  /**
   * Handles a progress request. As in etcd, it is ignored unless all watchers of the stream are
   * synced.
   */
  progress(stream: number): readonly WatchEffect[] {
    return this.#serving(stream, (known) => {
      const watchers = [...known.watchers.values()]
      const settled = watchers.every((watcher) => this.#settled(watcher))
      if (watchers.length === 0 || !settled || !known.room) return
      this.#delivery.control(known, response(this.#header(), NO_WATCHER))
    })
  }

  consumed(stream: number, responses: number): readonly WatchEffect[] {
    const known = this.#streams.get(stream)
    if (known === undefined) return []
    known.consumed(responses)
    this.#delivery.flush(known)
    for (const watcher of known.blocked) {
      if (!known.room) break
      this.#place(watcher)
    }
    return this.#finish()
  }

  /**
   * Call once per progress interval. Notifies the `progressNotify` watchers that had no event in
   * it.
   */
  progressTick(): readonly WatchEffect[] {
    for (const stream of this.#streams.values()) {
      for (const watcher of stream.watchers.values()) {
        const due = watcher.request.progressNotify && !watcher.active && this.#settled(watcher)
        watcher.active = false
        if (due && stream.room) {
          this.#delivery.control(stream, response(this.#header(), watcher.id))
        }
      }
    }
    return this.#finish()
  }

  /** Handles a status from the hub. */
  status(status: WatchStatus): readonly WatchEffect[] {
    const before = this.#status
    if (before === undefined) {
      this.#status = status
      for (const input of this.#early.splice(0)) input()
      return this.#finish()
    }
    const ahead = status.revision > before.revision
    const compactRevision = Math.max(status.compactRevision, before.compactRevision)
    // A hub that is behind has restarted from disk. The revisions that it repeats are ignored.
    const revision = Math.max(status.revision, before.revision)
    const owed = ahead ? this.#synced() : []
    if (ahead) this.#tail.clear()
    this.#status = { revision, compactRevision, term: status.term }
    this.#fallBehind(owed, before.revision + 1)
    if (compactRevision > before.compactRevision) this.#cancelCompacted()
    return this.#finish()
  }

  /** Handles the events of one revision from the hub. Duplicates are ignored. */
  revisionApplied(
    revision: number,
    term: number,
    events: readonly Event[],
  ): readonly WatchEffect[] {
    const before = this.#status
    if (before === undefined || revision <= before.revision) return []
    const shared = events.map((event): WatchEvent => ({ ...event, prevKv: undefined }))
    const missed = revision !== before.revision + 1
    const owed = missed ? this.#synced() : []
    if (missed) this.#tail.clear()
    this.#status = { ...before, revision, term }
    this.#tail.push(revision, shared)
    if (missed) this.#fallBehind(owed, before.revision + 1)
    else this.#deliverLive(revision, shared)
    return this.#finish()
  }

  /** Handles the result of a history read. A stale result is ignored. */
  history(ticket: number, answer: HistoryAnswer): readonly WatchEffect[] {
    const read = this.#read
    if (read === undefined || read.request.ticket !== ticket) return []
    this.#read = undefined
    if (answer.type === 'compacted') {
      this.#learnCompaction(answer.compactRevision)
      return this.#finish()
    }
    this.#catchUp(read, answer.through, answer.events)
    // The group is still behind this set, so an immediate retry would spin.
    return answer.through < read.request.from ? this.#delivery.take() : this.#finish()
  }

  /** `values[i]` is the value of `pairs[i]`, or undefined if it did not exist or is compacted. */
  previous(ticket: number, values: readonly (KeyValue | undefined)[]): readonly WatchEffect[] {
    this.#delivery.previous(ticket, values)
    return this.#finish()
  }

  /** Repeats all unanswered requests, after the group restarted or a request failed. */
  retry(): readonly WatchEffect[] {
    this.#delivery.retry()
    if (this.#read !== undefined) {
      this.#delivery.ask({ type: 'history', request: this.#read.request })
    }
    return this.#finish()
  }

  /** Throws if an invariant is violated. Visits every watcher, so it is meant for tests. */
  audit(): void {
    this.#index.audit()
    let synced = 0
    for (const stream of this.#streams.values()) {
      stream.audit()
      for (const watcher of stream.watchers.values()) {
        const { state } = watcher
        if (state === 'synced') synced++
        assert(this.#ready.has(watcher) === (state === 'unsynced'), 'WATCH-I4: unsynced')
        assert(stream.blocked.has(watcher) === (state === 'victim'), 'WATCH-I4: victim')
        assert(state === 'synced' || watcher.next <= this.revision, 'WATCH-I5: a watcher that has caught up must be synced')
      }
    }
    assert(synced === this.#index.size, 'WATCH-I4: synced')
  }

  #serving(stream: number, input: (known: WatchStream) => void): readonly WatchEffect[] {
    const known = this.#streams.get(stream)
    if (known === undefined) return []
    if (this.#status === undefined) {
      this.#early.push(() => known.closed || input(known))
      return []
    }
    input(known)
    return this.#finish()
  }

  #create(stream: WatchStream, request: WatchCreate): void {
    const key = request.key.length === 0 ? FIRST_KEY : request.key
    const cancelReason = this.#refuse(stream, key, request)
    if (cancelReason !== undefined) {
      const fields = { created: true, canceled: true, cancelReason }
      this.#delivery.control(stream, response(this.#header(), NO_WATCHER, fields))
      return
    }
    const id = request.watchId === 0 ? stream.pickId() : request.watchId
    const next = request.startRevision === 0 ? this.revision + 1 : request.startRevision
    const watcher = new Watcher(id, stream, { ...request, key }, next)
    stream.watchers.set(id, watcher)
    this.#delivery.control(stream, response(this.#header(), id, { created: true }))
    this.#place(watcher)
  }

  #refuse(stream: WatchStream, key: Bytes, request: WatchCreate): string | undefined {
    if (spanIsEmpty(spanOf(key, request.rangeEnd))) return EMPTY_RANGE
    if (request.startRevision < 0) return START_COMPACTED
    return stream.watchers.has(request.watchId) && request.watchId !== 0 ? DUPLICATE_ID : undefined
  }

  #deliverLive(revision: number, events: readonly WatchEvent[]): void {
    if (this.#index.size === 0) return
    const deliver = (owed: readonly WatchEvent[], watcher: Watcher): void => {
      if (watcher.stream.room) {
        this.#deliver(watcher, owed, revision + 1)
      } else {
        watcher.next = revision
        this.#place(watcher)
      }
    }
    const [only] = events
    if (only !== undefined && events.length === 1) {
      for (const watcher of concernedBy(this.#index, only)) deliver(events, watcher)
    } else owedBy(this.#index, events).forEach(deliver)
  }

  #catchUp(read: HistoryRead, through: number, events: readonly Event[]): void {
    const waiting = read.watchers.filter((watcher) => watcher.state === 'unsynced')
    const index = new WatcherIndex()
    for (const watcher of waiting) index.add(watcher)
    const shared = events.map((event): WatchEvent => ({ ...event, prevKv: undefined }))
    const owed = owedBy(index, shared)
    for (const watcher of waiting) {
      if (through >= watcher.next && watcher.stream.room) {
        this.#deliver(watcher, owed.get(watcher) ?? [], through + 1)
      }
      this.#place(watcher)
    }
  }

  #deliver(watcher: Watcher, events: readonly WatchEvent[], next: number): void {
    watcher.next = next
    if (events.length === 0) return
    this.#delivery.events(watcher, this.#header(), events, this.#status?.compactRevision ?? 0)
  }

  /**
   * Catches a watcher up from the recent revisions if possible, then files it as synced, unsynced
   * or victim.
   */
  #place(watcher: Watcher): void {
    this.#withdraw(watcher)
    const { stream } = watcher
    if (watcher.next <= this.revision && watcher.next < (this.#status?.compactRevision ?? 0)) {
      this.#loseToCompaction(watcher)
      return
    }
    const first = this.#tail.first
    const atHand = first !== undefined && watcher.next >= first
    if (watcher.next <= this.revision && atHand && stream.room) {
      const owed: WatchEvent[] = []
      for (const event of this.#tail.since(watcher.next)) if (watcher.owes(event)) owed.push(event)
      this.#deliver(watcher, owed, this.revision + 1)
    }
    if (watcher.next > this.revision) {
      watcher.state = 'synced'
      this.#index.add(watcher)
    } else if (stream.room) {
      watcher.state = 'unsynced'
      this.#ready.add(watcher)
    } else {
      watcher.state = 'victim'
      stream.blocked.add(watcher)
    }
  }

  #synced(): readonly Watcher[] {
    const synced: Watcher[] = []
    for (const { watchers } of this.#streams.values()) {
      for (const watcher of watchers.values()) if (watcher.state === 'synced') synced.push(watcher)
    }
    return synced
  }

  #fallBehind(watchers: readonly Watcher[], next: number): void {
    for (const watcher of watchers) {
      watcher.next = Math.max(watcher.next, next)
      this.#place(watcher)
    }
  }

  #learnCompaction(compactRevision: number): void {
    const status = this.#status as WatchStatus
    if (compactRevision <= status.compactRevision) return
    this.#status = { ...status, compactRevision }
    this.#cancelCompacted()
  }

  #cancelCompacted(): void {
    for (const { watchers } of this.#streams.values()) {
      for (const watcher of watchers.values()) {
        if (watcher.state !== 'synced') this.#place(watcher)
      }
    }
  }

  #loseToCompaction(watcher: Watcher): void {
    this.#remove(watcher)
    const compactRevision = this.#status?.compactRevision ?? 0
    const fields = { canceled: true, compactRevision }
    // etcd sends revision 0 in this header.
    const header = { ...this.#header(), revision: 0 }
    this.#delivery.control(watcher.stream, response(header, watcher.id, fields))
  }

  #remove(watcher: Watcher): void {
    this.#withdraw(watcher)
    watcher.state = 'removed'
    watcher.stream.watchers.delete(watcher.id)
  }

  #withdraw(watcher: Watcher): void {
    if (watcher.state === 'synced') this.#index.delete(watcher)
    else if (watcher.state === 'unsynced') this.#ready.delete(watcher)
    else watcher.stream.blocked.delete(watcher)
  }

  #settled(watcher: Watcher): boolean {
    return watcher.state === 'synced' && watcher.request.startRevision <= this.revision
  }

  /** Returns one shared object per revision and term, so that equal responses are encoded once. */
  #header(): Header {
    const { revision } = this
    const term = this.#status?.term ?? 0
    const known = this.#lastHeader
    if (known.revision === revision && known.term === term) return known
    this.#lastHeader = { revision, term }
    return this.#lastHeader
  }

  /**
   * Starts a history read if one is needed and none is in flight, and returns the collected
   * effects.
   */
  #finish(): readonly WatchEffect[] {
    if (this.#read === undefined && this.#ready.size > 0) {
      const read = readFor(this.#ready, ++this.#lastTicket, this.revision)
      this.#read = read
      this.#delivery.ask({ type: 'history', request: read.request })
    }
    return this.#delivery.take()
  }
}
