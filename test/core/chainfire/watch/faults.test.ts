/** Watch streams with slow consumers, lost replies, snapshots and group restarts. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { opDelete, opPut, txn } from '../kv/store.ts'
import { formatEvent, startFixture, WatchFixture, watch } from './fixture.ts'

test('a slow stream stays within its window, loses no event and does not delay other streams', () => {
  const fixture = new WatchFixture().start()
  fixture.open(1, 250)
  fixture.open(2)
  fixture.create('a')
  fixture.handle(fixture.set.create(2, watch('a')))
  for (let i = 0; i < 600; i++) fixture.put('a', `${i}`)
  assert.equal(fixture.responses(2).length, 601)
  const slow = fixture.responses(1)
  assert.equal(slow.length, 3)
  let events = slow.flatMap((r) => r.events.map(formatEvent))
  for (let i = 0; i < 400 && events.length < 600; i++) {
    fixture.consume()
    fixture.settle()
    const responses = fixture.responses(1)
    assert(responses.length <= 3)
    events = [...events, ...responses.flatMap((r) => r.events.map(formatEvent))]
  }
  assert.deepEqual(
    events,
    Array.from({ length: 600 }, (_, i) => `a@${i + 2}`),
  )
})

test('after a snapshot, watchers read the missed events once and in order (etcd issue #15271)', () => {
  const fixture = startFixture()
  fixture.create('a', '\0')
  fixture.put('a')
  for (const key of ['a', 'b', 'c']) fixture.store.put(key)
  fixture.handle(fixture.set.onStatus(fixture.status()))
  fixture.put('d')
  fixture.settle()
  fixture.put('e')
  assert.deepEqual(fixture.events(), ['a@2', 'a@3', 'b@4', 'c@5', 'd@6', 'e@7'])
})

test('revisions that a restarted group repeats are ignored', () => {
  const fixture = startFixture()
  fixture.create('a')
  fixture.put('a')
  const repeated = fixture.store.put('a')
  fixture.publish(repeated)
  fixture.handle(fixture.set.onStatus({ revision: 1, compactRevision: -1, term: 2 }))
  fixture.publish(repeated)
  fixture.put('a')
  assert.deepEqual(fixture.events(), ['a@2', 'a@3', 'a@4'])
  assert.equal(fixture.set.revision, 4)
})

test('a history read ahead of the group is not retried in a loop', () => {
  const fixture = startFixture()
  fixture.create('a')
  fixture.handle(fixture.set.onStatus({ revision: 5, compactRevision: -1, term: 1 }))
  assert.equal(fixture.history.length, 1)
  fixture.replyToHistory()
  fixture.handle(fixture.set.work())
  assert.deepEqual(fixture.history, [])
  for (let i = 0; i < 5; i++) fixture.store.put('a')
  fixture.handle(fixture.set.retry())
  fixture.settle()
  assert.deepEqual(fixture.events(), ['a@2', 'a@3', 'a@4', 'a@5'])
})

test('retry repeats unanswered requests, and duplicate replies are ignored', () => {
  const fixture = new WatchFixture()
  fixture.store.put('a', '1')
  fixture.store.put('a', '2')
  fixture.start()
  fixture.open()
  fixture.create('a', '', { startRevision: 2, prevKv: true })
  const [lost] = fixture.history.splice(0)
  fixture.handle(fixture.set.retry())
  assert.deepEqual(fixture.history, [lost])
  fixture.replyToHistory()
  fixture.handle(
    fixture.set.onReply(lost?.requestId ?? 0, {
      type: 'events',
      next: { main: 4, sub: 0 },
      events: [],
    }),
  )
  const [lostPrevious] = fixture.previous.splice(0)
  fixture.handle(fixture.set.retry())
  assert.deepEqual(fixture.previous, [lostPrevious])
  fixture.settle()
  fixture.handle(fixture.set.onReply(lostPrevious?.requestId ?? 0, [undefined]))
  assert.deepEqual(fixture.events(), ['a@2', 'a@3'])
})

test('a closed stream receives no response from requests in flight', () => {
  const fixture = new WatchFixture()
  fixture.store.put('a', '1')
  fixture.start()
  fixture.open()
  fixture.create('a', '', { prevKv: true, startRevision: 2 })
  fixture.create('a', '', { prevKv: true })
  fixture.put('a', '2')
  assert.deepEqual([fixture.history.length, fixture.previous.length], [1, 1])
  fixture.handle(fixture.set.close(1))
  fixture.settle()
  fixture.put('a')
  assert.deepEqual(
    fixture.responses().map((r) => r.created),
    [true, true],
  )
  assert.equal(fixture.set.watcherCount, 0)
})

test('a victim watcher receives a deletion at the compact revision', () => {
  const fixture = new WatchFixture()
  fixture.store.put('b')
  fixture.start()
  fixture.open(1, 1)
  fixture.create('a', '\0', { startRevision: 3 })
  const request = txn([], [opDelete('b', 'd'), opPut('a')])
  fixture.publish(fixture.store.apply({ op: 'txn', request }))
  fixture.store.put('a')
  fixture.store.compact(3)
  fixture.store.compactPhysically()
  fixture.handle(fixture.set.onStatus(fixture.status()))
  fixture.consume()
  fixture.settle()
  fixture.consume()
  fixture.settle()
  assert.deepEqual(fixture.events(), ['-b@3', 'a@3', 'a@4'])
})
