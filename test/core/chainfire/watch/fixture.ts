/** A `WatchSet` backed by a test store. The test decides when its requests get replies. */

import assert from 'node:assert/strict'
import { keyText } from '../../../../src/base/bytes.ts'
import type { Event } from '../../../../src/core/chainfire/kv/types.ts'
import { compareRevisions } from '../../../../src/core/chainfire/mvcc/key-index.ts'
import { spanContains, spanOf } from '../../../../src/core/chainfire/mvcc/keys.ts'
import {
  endSlice,
  pairBytes,
  positionOf,
  startOf,
  watchEventOf,
} from '../../../../src/core/chainfire/watch/page.ts'
import { WatchSet } from '../../../../src/core/chainfire/watch/set.ts'
import type {
  HistoryRequest,
  HistoryResult,
  PreviousValuesRequest,
  WatchCreate,
  WatchEffect,
  WatchLimits,
  WatchResponse,
} from '../../../../src/core/chainfire/watch/types.ts'
import { type ApplyResult, bytes, TestStore, text } from '../kv/store.ts'

export function watch(key: string, end = '', overrides: Partial<WatchCreate> = {}): WatchCreate {
  return {
    key: bytes(key),
    rangeEnd: bytes(end),
    startRevision: 0,
    progressNotify: false,
    noPut: false,
    noDelete: false,
    prevKv: false,
    watchId: 0,
    fragment: false,
    ...overrides,
  }
}

export class WatchFixture {
  readonly store = new TestStore()
  readonly set: WatchSet
  readonly received = new Map<number, WatchResponse[]>()
  history: HistoryRequest[] = []
  previous: PreviousValuesRequest[] = []

  /** While false, the test calls `work` for each slice. */
  autoWork = true
  hasWork = false
  readonly #limits: WatchLimits
  readonly #inFlight = new Map<number, number>()

  constructor(limits: Partial<WatchLimits> = {}) {
    this.#limits = { sliceItems: 1000, sliceBytes: 1 << 20, maxResponseBytes: 1 << 20, ...limits }
    this.set = new WatchSet(this.#limits)
  }

  /** Sends the hub's first status. */
  start(): this {
    this.handle(this.set.onStatus(this.status()))
    return this
  }

  status() {
    const { revision, compactRevision } = this.store.machine
    return { revision, compactRevision, term: 1 }
  }

  open(stream = 1, window = 1 << 20): void {
    this.received.set(stream, [])
    this.handle(
      this.set.open(stream, { window, inFlight: 0, nextWatchId: 0, creates: [], cancels: [] }),
    )
  }

  /** Consumes everything that was sent on a stream. */
  consume(stream = 1): void {
    const inFlight = this.#inFlight.get(stream) ?? 0
    this.#inFlight.delete(stream)
    this.handle(this.set.consumed(stream, inFlight))
  }

  create(...args: Parameters<typeof watch>): void {
    this.handle(this.set.create(1, watch(...args)))
  }

  /** Passes a command's events to the set, as the hub does. */
  publish(applied: ApplyResult): void {
    if (applied.events.length === 0) return
    this.handle(this.set.onRevision(applied.revision, 1, applied.events))
  }

  put(...args: Parameters<TestStore['put']>): void {
    this.publish(this.store.put(...args))
  }

  del(...args: Parameters<TestStore['del']>): void {
    this.publish(this.store.del(...args))
  }

  handle(effects: readonly WatchEffect[]): void {
    this.#collect(effects)
    while (this.autoWork && this.hasWork) this.work()
    this.set.checkInvariants()
  }

  /** Does one slice of work. */
  work(): void {
    this.hasWork = false
    this.#collect(this.set.work())
  }

  #collect(effects: readonly WatchEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'deliver') {
        const { stream, response } = effect
        this.received.get(stream)?.push(response)
        this.#inFlight.set(stream, (this.#inFlight.get(stream) ?? 0) + response.bytes)
      } else if (effect.type === 'history') this.history.push(effect.request)
      else if (effect.type === 'previous') this.previous.push(effect.request)
      else if (effect.type === 'work') this.hasWork = true
    }
  }

  /** Replies to requests until there are none left. */
  settle(): void {
    for (let i = 0; this.history.length + this.previous.length > 0; i++) {
      assert(i < 1000, 'the set keeps sending requests')
      this.replyToHistory()
      this.replyToPrevious()
    }
  }

  /** Like the group, it rejects a request that is ahead of the store. */
  replyToHistory(maxVersions = this.#limits.sliceItems): void {
    const request = this.history.shift()
    if (request === undefined || request.from.main > this.store.machine.revision) return
    this.handle(this.set.onReply(request.requestId, this.read(request, maxVersions)))
  }

  replyToPrevious(maxValues = this.#limits.sliceItems): void {
    const request = this.previous.shift()
    if (request === undefined) return
    let bytesLeft = this.#limits.sliceBytes
    const values = request.pairs.slice(0, maxValues).flatMap(({ key, revision }) => {
      if (bytesLeft <= 0) return []
      const at = this.store.machine.locate(key, revision)
      const value = at && this.store.value(at)
      bytesLeft -= pairBytes(value)
      return [value]
    })
    this.handle(this.set.onReply(request.requestId, values))
  }

  read({ from, to, ranges }: HistoryRequest, maxVersions: number): HistoryResult {
    const { machine } = this.store
    if (from.main < machine.compactRevision) {
      return { type: 'compacted', compactRevision: machine.compactRevision }
    }
    const through = Math.min(to, machine.revision)
    const spans = ranges.map(({ key, rangeEnd }) => spanOf(key, rangeEnd))
    const versions = this.store.history(from.main, through)
    const all = machine
      .eventsOf(versions)
      .map((event, i) => watchEventOf(event, versions[i]?.revisionId.sub ?? 0))
      .filter((event) => compareRevisions(positionOf(event), from) >= 0)
    const omitted = all[maxVersions]
    const events = all.filter(({ kv }) => spans.some((span) => spanContains(span, keyText(kv.key))))
    const next = omitted === undefined ? startOf(through + 1) : positionOf(omitted)
    return { type: 'events', ...endSlice(from, events, next) }
  }

  /** Returns the responses that a stream received since the last call. */
  responses(stream = 1): WatchResponse[] {
    return this.received.get(stream)?.splice(0) ?? []
  }

  /** Returns the formatted events that a stream received since the last call. */
  events(stream = 1): string[] {
    return this.responses(stream).flatMap((r) => r.events.map(formatEvent))
  }
}

/** Creates a started fixture with stream 1 open. */
export function startFixture(limits: Partial<WatchLimits> = {}): WatchFixture {
  const fixture = new WatchFixture(limits).start()
  fixture.open()
  return fixture
}

export function formatEvent(event: Event): string {
  const sign = event.type === 'put' ? '' : '-'
  return `${sign}${text(event.kv.key)}@${event.kv.modRevision}`
}
