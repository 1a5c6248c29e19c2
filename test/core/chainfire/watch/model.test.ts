/**
 * Checks etcd's nine watch guarantees against a list of all events, under random writes, gaps,
 * restarts, compactions, slow consumers and late replies.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { keyText } from '../../../../src/base/bytes.ts'
import type { Event } from '../../../../src/core/chainfire/kv/types.ts'
import { checkTxn } from '../../../../src/core/chainfire/kv/validate.ts'
import { spanContains, spanOf } from '../../../../src/core/chainfire/mvcc/keys.ts'
import { PAIR_OVERHEAD_BYTES } from '../../../../src/core/chainfire/watch/page.ts'
import type { WatchCreate, WatchResponse } from '../../../../src/core/chainfire/watch/types.ts'
import { opDelete, opPut, text, txn } from '../kv/store.ts'
import { formatEvent, WatchFixture, watch } from './fixture.ts'

const key = fc.constantFrom('a', 'b', 'c', 'd')
const end = fc.constantFrom('', '', 'c', '\0')
const stream = fc.constantFrom(1, 2, 3)
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ do: fc.constant('put' as const), key }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('delete' as const), key, end }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('txn' as const), key }) },
  // Applied but not published, so the set sees a gap in the revisions.
  { weight: 1, arbitrary: fc.record({ do: fc.constant('missed' as const), key }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('snapshot' as const), key }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('repeat' as const) }) },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constant('compact' as const), revisionsBack: fc.nat(6) }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('retry' as const) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('create' as const),
      stream,
      key,
      end,
      revisionsBack: fc.integer({ min: -3, max: 12 }),
      noPut: fc.boolean(),
      prevKv: fc.boolean(),
      fragment: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constant('cancel' as const), stream, id: fc.nat(3) }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('progress' as const), stream }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('tick' as const) }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('consume' as const), stream }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('history' as const), rows: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('previous' as const), rows: fc.nat(3) }) },
  { weight: 12, arbitrary: fc.record({ do: fc.constant('work' as const), slices: fc.nat(12) }) },
)
/** In bytes, by stream. */
const WINDOWS: Readonly<Record<number, number>> = { 1: 1, 2: 400, 3: 1 << 20 }
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

test('watches are ordered, unique, reliable, atomic, resumable and bookmarkable, with correct prev_kv, creations and filters', () => {
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 160, size: 'max' }),
      fc.constantFrom(1, 2, 5, 1000),
      (steps, sliceItems) => {
        const model = new Model(sliceItems)
        for (const each of steps) model.do(each)
        model.settle()
      },
    ),
    { numRuns: 500 },
  )
})

/** A watcher's request and the responses that it has received. */
interface WatcherModel {
  readonly request: WatchCreate
  readonly from: number
  readonly events: string[]
  /** The revision of the last progress notification. Later events must be above it. */
  bookmark: number
  last: number
  /** Whether the last response was partial. */
  partial: boolean
  partialBytes?: number
  canceled: boolean
}

class Model {
  readonly fixture: WatchFixture
  readonly all: Event[] = []
  readonly watchers = new Map<string, WatcherModel>()
  readonly inFlight = new Map<number, number>()
  /** Create requests without a response, in order. */
  readonly pendingCreates = new Map<number, WatchCreate[]>()
  readonly minFragmentBytes: number
  /** The watch ID of each stream's last response, if that was a fragment. */
  readonly fragmenting = new Map<number, number | undefined>()
  #responses = 0
  #lastPublished: { revision: number; events: readonly Event[] } | undefined

  constructor(sliceItems: number) {
    this.fixture = new WatchFixture({ sliceItems })
    this.minFragmentBytes = sliceItems * PAIR_OVERHEAD_BYTES
    this.fixture.store.put('a')
    this.all.push(...this.fixture.store.machine.eventsOf(this.fixture.store.history(2, 2)))
    this.fixture.start()
    this.fixture.autoWork = false
    for (const id of [1, 2, 3]) {
      this.fixture.open(id, WINDOWS[id])
      this.inFlight.set(id, 0)
      this.pendingCreates.set(id, [])
    }
  }

  do(each: Step): void {
    const { fixture } = this
    const { set, store } = fixture
    if (each.do === 'put') this.#write([opPut(each.key, 'v')])
    else if (each.do === 'delete') this.#write([opDelete(each.key, each.end)])
    else if (each.do === 'txn') this.#write([opDelete('b', 'd'), opPut(`a${each.key}`), opPut('a')])
    else if (each.do === 'missed') this.#write([opPut(each.key)], false)
    else if (each.do === 'snapshot') {
      this.#write([opPut(each.key)], false)
      fixture.handle(set.onStatus(fixture.status()))
    } else if (each.do === 'repeat' && this.#lastPublished !== undefined) {
      fixture.handle(set.onRevision(this.#lastPublished.revision, 1, this.#lastPublished.events))
      fixture.handle(set.onStatus({ ...fixture.status(), revision: 1 }))
    } else if (each.do === 'compact') {
      if (store.compact(store.machine.revision - each.revisionsBack) === undefined)
        store.compactPhysically()
      fixture.handle(set.onStatus({ ...fixture.status(), revision: 0 }))
    } else if (each.do === 'retry') {
      fixture.history = []
      fixture.previous = []
      fixture.handle(set.retry())
    } else if (each.do === 'create') this.#create(each)
    else if (each.do === 'cancel') fixture.handle(set.cancel(each.stream, each.id))
    else if (each.do === 'progress') fixture.handle(set.progress(each.stream))
    else if (each.do === 'tick') fixture.handle(set.progressTick())
    else if (each.do === 'consume') this.#consume(each.stream)
    else if (each.do === 'history') fixture.replyToHistory(each.rows + 1)
    else if (each.do === 'previous') fixture.replyToPrevious(each.rows + 1)
    else if (each.do === 'work') for (let i = 0; i <= each.slices; i++) fixture.work()
    this.#receive()
  }

  /** Completes all requests, consumes all responses, and checks that no watcher missed an event. */
  settle(): void {
    const { fixture } = this
    fixture.autoWork = true
    fixture.handle(fixture.set.onStatus(fixture.status()))
    fixture.handle(fixture.set.retry())
    for (let idleRounds = 0; idleRounds < 3; idleRounds++) {
      const before = this.#responses
      fixture.settle()
      this.#receive()
      for (const id of [1, 2, 3]) this.#consume(id)
      if (this.#responses > before) idleRounds = 0
    }
    for (const watcher of this.watchers.values()) {
      const expected = this.all.filter((event) => matches(watcher, event)).map(formatEvent)
      if (watcher.canceled)
        assert.deepEqual(watcher.events, expected.slice(0, watcher.events.length))
      else assert.deepEqual(watcher.events, expected, 'reliable: an event is missing')
      assert(!watcher.partial, 'atomic: a revision was not finished')
    }
    assert.equal(fixture.set.unsyncedCount, 0)
  }

  #write(ops: Parameters<typeof txn>[1], publish = true): void {
    const request = txn([], ops)
    assert.equal(checkTxn(request, 128), undefined, 'the transaction must be valid')
    const applied = this.fixture.store.apply({ op: 'txn', request })
    this.all.push(...applied.events)
    if (!publish || applied.events.length === 0) return
    this.#lastPublished = { revision: applied.revision, events: applied.events }
    this.fixture.publish(applied)
  }

  #create(each: Step & { do: 'create' }): void {
    const { noPut, prevKv, fragment, revisionsBack } = each
    const startRevision =
      revisionsBack === 12 ? 0 : Math.max(1, this.fixture.store.machine.revision - revisionsBack)
    const request = watch(each.key, each.end, { noPut, prevKv, fragment, startRevision })
    this.pendingCreates.get(each.stream)?.push({ ...request, progressNotify: true })
    this.fixture.handle(this.fixture.set.create(each.stream, { ...request, progressNotify: true }))
  }

  #consume(id: number): void {
    const count = this.inFlight.get(id) ?? 0
    this.inFlight.set(id, 0)
    this.fixture.handle(this.fixture.set.consumed(id, count))
    this.#receive()
  }

  #receive(): void {
    for (const id of [1, 2, 3]) {
      for (const response of this.fixture.responses(id)) {
        this.#responses++
        const inFlight = this.inFlight.get(id) ?? 0
        const isAllowed = inFlight < (WINDOWS[id] ?? 0) || response.created || response.canceled
        assert(isAllowed, 'the window was exceeded')
        this.inFlight.set(id, inFlight + response.bytes)
        const { watchId, fragment } = response
        assert.equal(
          this.fragmenting.get(id) ?? watchId,
          watchId,
          'a response came between the fragments of another',
        )
        this.fragmenting.set(id, fragment ? watchId : undefined)
        this.#onResponse(id, response)
      }
    }
  }

  #onResponse(id: number, response: WatchResponse): void {
    if (response.created) this.#created(id, response)
    else if (response.watchId === -1) this.#progress(id, response)
    else this.#onWatcherResponse(id, response)
  }

  #progress(id: number, response: WatchResponse): void {
    for (const [name, watcher] of this.watchers) {
      if (!name.startsWith(`${id}/`) || watcher.canceled) continue
      assert(!watcher.partial, 'bookmarkable: progress inside a revision')
      bookmark(watcher, response)
    }
  }

  #onWatcherResponse(id: number, response: WatchResponse): void {
    const watcher = this.watchers.get(`${id}/${response.watchId}`)
    assert(watcher !== undefined, 'a response preceded the created response')
    assert(!watcher.canceled, 'a response followed the cancellation')
    if (response.canceled) watcher.canceled = true
    else if (response.events.length === 0) bookmark(watcher, response)
    for (const [i, event] of response.events.entries()) this.#event(watcher, event, response, i)
    watcher.partial = response.partial
    watcher.partialBytes = response.partial ? (watcher.partialBytes ?? 0) + response.bytes : 0
    const isLarge = watcher.partialBytes >= this.minFragmentBytes
    assert.equal(response.fragment, isLarge && watcher.request.fragment)
  }

  #created(id: number, response: WatchResponse): void {
    const request = this.pendingCreates.get(id)?.shift()
    assert(request !== undefined)
    if (response.canceled) return
    const from = request.startRevision === 0 ? response.header.revision + 1 : request.startRevision
    this.watchers.set(`${id}/${response.watchId}`, {
      request,
      from,
      events: [],
      bookmark: 0,
      last: 0,
      partial: false,
      canceled: false,
    })
  }

  #event(
    watcher: WatcherModel,
    event: WatchResponse['events'][number],
    response: WatchResponse,
    i: number,
  ): void {
    const { modRevision, createRevision } = event.kv
    assert(!watcher.events.includes(formatEvent(event)), 'unique')
    assert(matches(watcher, event), 'filter: the event does not match the watcher')
    assert(modRevision >= watcher.last, 'ordered')
    assert(modRevision > watcher.bookmark, 'bookmarkable')
    if (i === 0 && !watcher.partial)
      assert(modRevision > watcher.last, 'atomic: a revision was split across responses')
    const original = this.all.find((each) => formatEvent(each) === formatEvent(event))
    assert(original !== undefined, 'the event never happened')
    const created = event.type === 'put' && createRevision === modRevision
    assert.equal(created, original.type === 'put' && original.kv.version === 1, 'creations')
    const { prevKv } = event
    if (!watcher.request.prevKv) assert.equal(prevKv, undefined)
    if (prevKv !== undefined) {
      assert.equal(prevKv.modRevision, original.previousRevision, 'prev_kv')
      assert.equal(text(prevKv.key), text(event.kv.key))
    } else if (watcher.request.prevKv && original.previousRevision > 0) {
      assert(this.fixture.store.machine.compactRevision >= modRevision, 'prev_kv missing')
    }
    watcher.last = modRevision
    assert(response.header.revision >= modRevision)
    watcher.events.push(formatEvent(event))
  }
}

function bookmark(watcher: WatcherModel, response: WatchResponse): void {
  assert(response.header.revision >= watcher.bookmark, 'bookmarkable: progress moved backwards')
  assert(
    response.header.revision >= watcher.last,
    'bookmarkable: progress is behind a delivered event',
  )
  watcher.bookmark = response.header.revision
}

function matches({ request, from }: WatcherModel, event: Event): boolean {
  const span = spanOf(request.key, request.rangeEnd)
  if (event.kv.modRevision < from || !spanContains(span, keyText(event.kv.key))) return false
  return event.type === 'put' ? !request.noPut : !request.noDelete
}
