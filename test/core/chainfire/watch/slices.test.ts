/** Bounds on the work of one slice and on the bytes of a stream, and revisions that span pages. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WatchLimits } from '../../../../src/core/chainfire/watch/types.ts'
import { formatEvent, startFixture, WatchFixture, watch } from './fixture.ts'

const KEYS = [...'abcdefgh']
const DELETED = KEYS.map((key) => `-${key}@10`)

/** Revisions 2 to 9 put `KEYS`. A page holds two events. */
function startWithKeys(limits: Partial<WatchLimits> = {}, window?: number): WatchFixture {
  const fixture = new WatchFixture({ sliceItems: 2, ...limits })
  for (const key of KEYS) fixture.store.put(key, 'x'.repeat(100))
  fixture.start().open(1, window)
  return fixture
}

/** Deletes all keys in revision 10, whose events the hub does not send. */
function deleteAll(fixture: WatchFixture): void {
  fixture.store.del('a', 'z')
  fixture.handle(fixture.set.onStatus(fixture.status()))
}

/** Returns the number of responses of each slice. */
function runSlices(fixture: WatchFixture): number[] {
  const counts: number[] = []
  while (fixture.hasWork) {
    fixture.work()
    counts.push(fixture.responses().length)
  }
  return counts
}

test('restoring, notifying and closing many watchers takes many slices', () => {
  const fixture = startFixture({ sliceItems: 10 })
  fixture.autoWork = false
  const request = watch('a', '', { progressNotify: true })
  const creates = Array.from({ length: 500 }, () => ({ request, position: undefined }))
  fixture.handle(fixture.set.close(1))
  fixture.received.set(2, fixture.received.get(1) ?? [])
  const inputs = {
    restore: () =>
      fixture.set.open(2, { window: 1 << 20, inFlight: 0, nextWatchId: 0, creates, cancels: [] }),
    tick: () => fixture.set.progressTick(),
    event: () => fixture.set.onRevision(2, 1, fixture.store.put('a').events),
  }
  for (const [name, input] of Object.entries(inputs)) {
    fixture.handle(input())
    const counts = [fixture.responses().length, ...runSlices(fixture)]
    assert.equal(
      counts.reduce((sum, count) => sum + count),
      500,
      name,
    )
    assert(Math.max(...counts) <= 10, name)
  }
  fixture.handle(fixture.set.close(2))
  assert(runSlices(fixture).length >= 49)
  fixture.set.checkInvariants()
})

test('finding the ranges that contain a key takes many slices if there are many', () => {
  const fixture = startFixture({ sliceItems: 10 })
  for (let i = 0; i < 500; i++) fixture.create('a', `z${i}`)
  fixture.responses()
  fixture.autoWork = false
  fixture.put('k')
  const counts = runSlices(fixture)
  // Finding the ranges, collecting their watchers and checking for `prevKv` take 50 slices each.
  assert(counts.findIndex((count) => count > 0) >= 149)
  assert.equal(
    counts.reduce((sum, count) => sum + count),
    500,
  )
})

test('the window counts bytes, and a full stream causes no reads', () => {
  const fixture = new WatchFixture().start()
  fixture.open(1, 2500)
  fixture.create('a', '', { prevKv: true })
  for (let i = 0; i < 3; i++) {
    fixture.put('a', 'x'.repeat(1000))
    fixture.settle()
  }
  fixture.put('a', 'x'.repeat(1000))
  assert.deepEqual(fixture.events(), ['a@2', 'a@3'])
  assert.deepEqual([fixture.history, fixture.previous], [[], []])
  fixture.consume()
  fixture.settle()
  assert.deepEqual(fixture.events(), ['a@4', 'a@5'])
})

test('the synced watchers read a large revision once, however many they are', () => {
  const fixture = startWithKeys()
  for (const key of KEYS) fixture.create(key)
  deleteAll(fixture)
  let reads = 0
  for (; fixture.history.length > 0; reads++) fixture.replyToHistory()
  assert.equal(reads, 4)
  const responses = fixture.responses()
  assert.deepEqual(
    responses.flatMap((r) => r.events.map(formatEvent)),
    DELETED,
  )
  for (const id of KEYS.keys()) {
    assert.equal(responses.findLast((r) => r.watchId === id)?.partial, false)
  }
})

test('previous values that exceed a slice split the page', () => {
  const fixture = startWithKeys({ sliceItems: 100, sliceBytes: 400 })
  fixture.create('a', 'z', { prevKv: true })
  fixture.responses()
  fixture.del('a', 'z')
  fixture.settle()
  const responses = fixture.responses()
  assert.deepEqual(
    responses.map((r) => r.events.length),
    [3, 3, 2],
  )
  assert(responses.every((r) => r.events.every((event) => event.prevKv?.value.length === 100)))
})

test('a watcher that is far behind does not hold back one that is not', () => {
  const fixture = startWithKeys()
  fixture.create('a', 'z', { startRevision: 2 })
  fixture.create('a', 'z', { startRevision: 9 })
  fixture.replyToHistory()
  fixture.replyToHistory()
  fixture.replyToHistory()
  assert(fixture.responses().some((r) => r.watchId === 1 && r.events.length === 1))
  assert.equal(fixture.set.unsyncedCount, 1)
})

test('a revision above the response limit cancels only the watchers without fragments', () => {
  const fixture = startWithKeys({ maxResponseBytes: 200 })
  fixture.open(2)
  fixture.create('a', 'z')
  fixture.handle(fixture.set.create(2, watch('a', 'z', { fragment: true })))
  deleteAll(fixture)
  fixture.settle()
  const last = fixture.responses().at(-1)
  assert.equal(last?.canceled, true)
  assert.match(last.cancelReason, /revision 10 exceed the response limit of 200 bytes/)
  assert.deepEqual(fixture.events(2), DELETED)
})

test('other responses wait for the last fragment, or for the cancellation', () => {
  for (const cancels of [false, true]) {
    const fixture = startWithKeys()
    fixture.create('a', 'z', { fragment: true })
    fixture.create('c')
    fixture.responses()
    deleteAll(fixture)
    fixture.replyToHistory()
    fixture.create('x')
    if (cancels) fixture.handle(fixture.set.cancel(1, 0))
    fixture.settle()
    const ids = fixture.responses().map((r) => r.watchId)
    assert.deepEqual(ids, cancels ? [0, 0, 2, 1, 1] : [0, 0, 0, 0, 2, 1, 1])
  }
})

test('a compaction cancels a watcher inside an earlier revision, but not inside its own', () => {
  for (const revision of [10, 11]) {
    const fixture = startWithKeys()
    fixture.create('a', 'i')
    deleteAll(fixture)
    fixture.replyToHistory()
    fixture.store.put('x')
    fixture.store.compact(revision)
    fixture.store.compactPhysically()
    fixture.settle()
    const responses = fixture.responses()
    const events = responses.flatMap((r) => r.events.map(formatEvent))
    assert.deepEqual(events, revision === 10 ? DELETED : DELETED.slice(0, 2))
    assert.equal(responses.at(-1)?.compactRevision, revision === 10 ? 0 : 11)
  }
})

test('the unfinished revisions of a stream are bounded, however many watchers it has', () => {
  const maxResponseBytes = 600
  const fixture = startWithKeys({ maxResponseBytes })
  const ids = [...Array(20).keys()]
  for (const id of ids) fixture.create('a', `z${id}`)
  deleteAll(fixture)
  fixture.settle()
  const responses = fixture.responses()
  const held = new Map<number, number>()
  for (const { watchId, partial, bytes } of responses) {
    held.set(watchId, partial ? (held.get(watchId) ?? 0) + bytes : 0)
    assert([...held.values()].reduce((sum, each) => sum + each) <= 2 * maxResponseBytes)
  }
  for (const id of ids) {
    const own = responses.filter(({ watchId }) => watchId === id)
    assert.deepEqual(
      own.flatMap((r) => r.events.map(formatEvent)),
      DELETED,
    )
    assert.equal(own.at(-1)?.partial, false)
  }
})

test('watchers that accept fragments share the read of a revision of which each gets little', () => {
  const fixture = startWithKeys({ sliceItems: 4 })
  for (const key of KEYS) fixture.create(key, '', { fragment: true })
  deleteAll(fixture)
  fixture.replyToHistory()
  fixture.replyToHistory()
  assert.equal(fixture.set.unsyncedCount, 0)
  assert.deepEqual(fixture.events().sort(), DELETED)
})

test('the synced watchers wait for only one read of the previous values of an unsynced one', () => {
  const fixture = startWithKeys({ sliceItems: 100 })
  deleteAll(fixture)
  fixture.open(2)
  fixture.handle(fixture.set.create(2, watch('z')))
  fixture.create('a', 'z', { startRevision: 10, prevKv: true })
  fixture.replyToHistory()
  fixture.put('z')
  fixture.replyToPrevious(1)
  assert.deepEqual(fixture.events(2), ['z@11'])
  fixture.settle()
  assert.deepEqual(fixture.events(), DELETED)
})
