/** Watch semantics without faults. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text } from '../kv/store.ts'
import { formatEvent, startFixture, WatchFixture, watch } from './fixture.ts'

test('a watch on an empty range is canceled at creation, and an empty key means the lowest key', () => {
  const fixture = startFixture()
  fixture.create('b', 'a')
  const [rejected] = fixture.responses()
  assert.deepEqual(
    [rejected?.created, rejected?.canceled, rejected?.watchId, rejected?.cancelReason],
    [true, true, -1, 'mvcc: watcher range is empty'],
  )
  fixture.create('', '\0')
  fixture.put('a')
  assert.deepEqual(fixture.events(), ['a@2'])
})

test('watchers match single keys, ranges and unbounded ranges, and apply filters', () => {
  const fixture = startFixture()
  fixture.create('a')
  fixture.create('a', 'c', { noPut: true })
  fixture.create('b', '\0', { noDelete: true })
  fixture.responses()
  fixture.put('a')
  fixture.put('b')
  fixture.del('a', 'z')
  const received = fixture.responses().map((r) => [r.watchId, r.events.map(formatEvent).join()])
  assert.deepEqual(received, [
    [0, 'a@2'],
    [2, 'b@3'],
    [0, '-a@4'],
    [1, '-a@4,-b@4'],
  ])
})

test("the created response comes first and has the store's revision", () => {
  const fixture = new WatchFixture()
  fixture.open()
  fixture.store.put('a')
  fixture.create('a', '', { startRevision: 2 })
  assert.deepEqual(fixture.responses(), [])
  fixture.start()
  fixture.settle()
  const [created, events] = fixture.responses()
  assert.deepEqual([created?.created, created?.header.revision], [true, 2])
  assert.deepEqual(events?.events.map(formatEvent), ['a@2'])
})

test('watch IDs count from 0 and skip used ones, explicit IDs are kept, and duplicates are rejected', () => {
  const fixture = startFixture()
  fixture.create('a')
  fixture.create('a', '', { watchId: 1 })
  fixture.create('a')
  fixture.create('a', '', { watchId: 2 })
  const responses = fixture.responses()
  assert.deepEqual(
    responses.map((r) => r.watchId),
    [0, 1, 2, -1],
  )
  assert.equal(responses[3]?.cancelReason, 'mvcc: duplicate watch ID provided on the WatchStream')
  fixture.put('a')
  assert.deepEqual(
    fixture.responses().map((r) => r.watchId),
    [0, 1, 2],
  )
})

test('a watch can start now, in the past or in the future, but not at a negative revision', () => {
  const fixture = new WatchFixture()
  fixture.store.put('a')
  fixture.store.put('a')
  fixture.start()
  fixture.open()
  fixture.create('a', '', { startRevision: 2 })
  fixture.create('a')
  fixture.create('a', '', { startRevision: 5 })
  fixture.create('a', '', { startRevision: -1 })
  fixture.settle()
  fixture.put('a')
  fixture.put('a')
  fixture.put('a')
  const received = (id: number) => all.filter((r) => r.watchId === id)
  const all = fixture.responses()
  assert.deepEqual(
    received(0).flatMap((r) => r.events.map(formatEvent)),
    ['a@2', 'a@3', 'a@4', 'a@5', 'a@6'],
  )
  assert.deepEqual(
    received(1).flatMap((r) => r.events.map(formatEvent)),
    ['a@4', 'a@5', 'a@6'],
  )
  assert.deepEqual(
    received(2).flatMap((r) => r.events.map(formatEvent)),
    ['a@5', 'a@6'],
  )
  assert.equal(received(-1)[0]?.cancelReason, 'mvcc: required revision has been compacted')
})

test('a watch below the compact revision is created and then canceled, and one at it is valid', () => {
  const fixture = new WatchFixture()
  for (let i = 0; i < 5; i++) fixture.store.put('a')
  fixture.store.compact(4)
  fixture.store.compactPhysically()
  fixture.open()
  fixture.start()
  fixture.create('a', '', { startRevision: 3 })
  fixture.create('a', '', { startRevision: 4 })
  fixture.settle()
  const responses = fixture.responses()
  assert.deepEqual(
    responses.map((r) => [r.watchId, r.created, r.canceled, r.compactRevision, r.cancelReason]),
    [
      [0, true, false, 0, ''],
      [0, false, true, 4, ''],
      [1, true, false, 0, ''],
      [1, false, false, 0, ''],
    ],
  )
  assert.equal(responses[1]?.header.revision, 0)
  assert.deepEqual(responses[3]?.events.map(formatEvent), ['a@4', 'a@5', 'a@6'])
  assert.equal(fixture.set.watcherCount, 1)
})

test('a watch from the compact revision receives a deletion at that revision (etcd issue #19179)', () => {
  const fixture = new WatchFixture()
  fixture.store.put('a')
  fixture.store.del('a')
  fixture.store.compact(3)
  fixture.store.compactPhysically()
  fixture.open()
  fixture.start()
  fixture.create('a', '', { startRevision: 3 })
  fixture.settle()
  assert.deepEqual(fixture.events(), ['-a@3'])
})

test('a history read reports a compaction that the hub has not announced yet', () => {
  const fixture = new WatchFixture()
  for (let i = 0; i < 5; i++) fixture.store.put('a')
  fixture.open()
  fixture.start()
  fixture.create('a', '', { startRevision: 2 })
  fixture.store.compact(4)
  fixture.settle()
  const [, canceled] = fixture.responses()
  assert.deepEqual([canceled?.canceled, canceled?.compactRevision], [true, 4])
})

test('a cancel is acknowledged and stops events, and is ignored for an unknown ID', () => {
  const fixture = startFixture()
  fixture.create('a')
  fixture.responses()
  fixture.handle(fixture.set.cancel(1, 0))
  fixture.handle(fixture.set.cancel(1, 0))
  fixture.handle(fixture.set.cancel(1, 9))
  const responses = fixture.responses()
  assert.equal(responses.length, 1)
  assert.deepEqual(
    [responses[0]?.canceled, responses[0]?.watchId, responses[0]?.cancelReason],
    [true, 0, ''],
  )
  fixture.put('a')
  assert.deepEqual(fixture.responses(), [])
})

test('a progress request is ignored unless all watchers are synced', () => {
  const fixture = startFixture()
  fixture.put('a')
  fixture.handle(fixture.set.progress(1))
  assert.deepEqual(fixture.responses(), [])
  fixture.create('a', '', { startRevision: 2 })
  fixture.responses()
  fixture.handle(fixture.set.onStatus({ revision: 50, compactRevision: -1, term: 1 }))
  fixture.handle(fixture.set.progress(1))
  assert.deepEqual(
    fixture.responses().filter((r) => r.watchId === -1),
    [],
  )
})

test('a progress response follows events that wait for their previous values (etcd issue #15220)', () => {
  const fixture = startFixture()
  fixture.create('a', '', { prevKv: true })
  fixture.put('a', '1')
  fixture.put('a', '2')
  fixture.responses()
  fixture.handle(fixture.set.progress(1))
  assert.deepEqual(fixture.responses(), [])
  fixture.settle()
  const [event, progress] = fixture.responses()
  assert.deepEqual([event?.events.map(formatEvent), event?.header.revision], [['a@3'], 3])
  assert.deepEqual([progress?.watchId, progress?.header.revision], [-1, 3])
})

test('a watcher with a future start revision gets no progress notification (etcd issue #20221)', () => {
  const fixture = startFixture()
  fixture.create('a', '', { startRevision: 9, progressNotify: true })
  fixture.responses()
  fixture.handle(fixture.set.progress(1))
  fixture.handle(fixture.set.progressTick())
  fixture.put('a')
  assert.deepEqual(fixture.responses(), [])
})

test("progress_notify uses the watcher's ID and skips intervals with events", () => {
  const fixture = startFixture()
  fixture.create('a', '', { progressNotify: true })
  fixture.create('b')
  fixture.responses()
  fixture.put('a')
  fixture.responses()
  fixture.handle(fixture.set.progressTick())
  assert.deepEqual(fixture.responses(), [])
  fixture.put('b')
  fixture.responses()
  fixture.handle(fixture.set.progressTick())
  const [notice, ...more] = fixture.responses()
  assert.deepEqual([notice?.watchId, notice?.header.revision, more.length], [0, 3, 0])
})

test('prev_kv is the replaced pair, and absent for new keys and compacted pairs', () => {
  const fixture = startFixture()
  fixture.create('a', '\0', { prevKv: true })
  fixture.responses()
  fixture.put('a', '1')
  fixture.put('a', '2')
  fixture.del('a')
  fixture.settle()
  const prev = fixture
    .responses()
    .flatMap((r) => r.events.map((e) => e.prevKv && text(e.prevKv.value)))
  assert.deepEqual(prev, [undefined, '1', '2'])
  fixture.store.compact(4)
  fixture.store.compactPhysically()
  fixture.handle(fixture.set.onStatus(fixture.status()))
  fixture.create('a', '', { prevKv: true, startRevision: 4 })
  fixture.settle()
  const [created, deleted] = fixture.responses()
  assert.equal(created?.created, true)
  assert.deepEqual([deleted?.events[0]?.type, deleted?.events[0]?.prevKv], ['delete', undefined])
})

test('a previous value is fetched once for all watchers', () => {
  const fixture = startFixture()
  for (let i = 0; i < 10; i++) fixture.create('a', '', { prevKv: true })
  fixture.put('a', '1')
  fixture.put('a', '2')
  assert.deepEqual(
    fixture.previous.map((request) => request.pairs.length),
    [1],
  )
  fixture.responses()
  fixture.settle()
  const responses = fixture.responses()
  assert.equal(responses.length, 10)
  assert.equal(responses[0]?.events[0], responses[9]?.events[0])
})

test('a large revision comes in parts, which are fragments only for watchers that enable them', () => {
  const fixture = startFixture({ sliceBytes: 90 })
  fixture.open(2)
  fixture.create('a', '\0')
  fixture.handle(fixture.set.create(2, watch('a', '\0', { fragment: true })))
  for (const key of ['a', 'b', 'c', 'd', 'e']) fixture.store.put(key, 'x'.repeat(30))
  fixture.handle(fixture.set.onStatus(fixture.status()))
  fixture.settle()
  fixture.responses(1)
  fixture.responses(2)
  fixture.del('a', '\0')
  const parts = (stream: number) =>
    fixture.responses(stream).map((r) => [r.events.map(formatEvent).join(), r.partial, r.fragment])
  assert.deepEqual(parts(1), [
    ['-a@7,-b@7', true, false],
    ['-c@7,-d@7', true, false],
    ['-e@7', false, false],
  ])
  assert.deepEqual(parts(2), [
    ['-a@7,-b@7', true, true],
    ['-c@7,-d@7', true, true],
    ['-e@7', false, false],
  ])
})

test("the header has the revision of live events, or the store's revision when catching up", () => {
  const fixture = startFixture()
  fixture.put('a')
  fixture.put('b')
  fixture.create('a', '', { startRevision: 2 })
  fixture.settle()
  fixture.put('a')
  fixture.put('b')
  const responses = fixture.responses()
  assert.deepEqual(
    responses.map((r) => [r.header.revision, r.events.map(formatEvent).join()]),
    [
      [3, ''],
      [3, 'a@2'],
      [4, 'a@4'],
    ],
  )
})

test('filtered events produce no response', () => {
  const fixture = startFixture()
  fixture.create('a', '', { noPut: true })
  fixture.responses()
  fixture.put('a')
  assert.deepEqual(fixture.responses(), [])
})
