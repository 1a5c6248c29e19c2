/** Key histories, key encoding and key spans. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyBytes, keyText } from '../../../../src/base/bytes.ts'
import { KeyHistory } from '../../../../src/core/chainfire/mvcc/key-index.ts'
import { spanContains, spanIsEmpty, spanOf } from '../../../../src/core/chainfire/mvcc/keys.ts'

function sampleHistory(): KeyHistory {
  const history = new KeyHistory()
  history.push(2, 0, 2, 1)
  history.push(5, 1, 2, 2)
  history.push(7, 0, 0, 0)
  history.push(9, 3, 9, 1)
  return history
}

test('a read sees the newest version at or below its revision', () => {
  const history = sampleHistory()
  const seen = [1, 2, 4, 5, 7, 8, 9, 99].map((r) => {
    const slot = history.slotAt(r)
    return slot < 0 ? 0 : history.mainAt(slot)
  })
  assert.deepEqual(seen, [0, 2, 2, 5, 7, 7, 9, 9])
})

test('a version replaces the previous one of the same generation', () => {
  const history = sampleHistory()
  const replaced = [
    [2, 0],
    [5, 1],
    [7, 0],
    [9, 3],
  ].map(([main, sub]) => history.previousRevisionOf({ main: main as number, sub: sub as number }))
  assert.deepEqual(replaced, [0, 2, 5, 0])
  history.removeOldest(1)
  assert.equal(history.previousRevisionOf({ main: 5, sub: 1 }), 0)
})

test('compaction removes superseded versions, and tombstones below the compact revision', () => {
  const history = sampleHistory()
  assert.deepEqual(
    [1, 2, 4, 5, 7, 8, 9, 12].map((floor) => history.countCompactable(floor)),
    [0, 0, 0, 1, 2, 3, 3, 3],
  )
  history.removeOldest(3)
  assert.deepEqual([history.slots, history.main, history.version], [1, 9, 1])
  assert.throws(() => history.removeOldest(1))
})

test('the revisions of a key must increase', () => {
  const history = sampleHistory()
  assert.throws(() => history.push(9, 3, 9, 2))
  assert.throws(() => history.push(8, 0, 9, 2))
})

test('KeyText preserves bytes and their order, even for very long keys', () => {
  const all = Uint8Array.from({ length: 10_000 }, (_, i) => i & 0xff)
  assert.deepEqual(keyBytes(keyText(all)), all)
  assert(keyText(Uint8Array.of(0x7f)) < keyText(Uint8Array.of(0x80)))
  assert(keyText(Uint8Array.of(1)) < keyText(Uint8Array.of(1, 0)))
})

test("spans follow etcd's key and range_end rules", () => {
  const span = (key: string, end: string) => {
    const bytes = (s: string) => Uint8Array.from(s, (c) => c.charCodeAt(0))
    return spanOf(bytes(key), bytes(end))
  }
  assert.equal(spanContains(span('a', ''), 'a'), true)
  assert.equal(spanContains(span('a', ''), 'a\0'), false)
  assert.equal(spanContains(span('a', '\0'), '\xff\xff'), true)
  assert.equal(spanContains(span('a', 'c'), 'c'), false)
  assert.equal(spanIsEmpty(span('a', 'a')), true)
  assert.equal(spanIsEmpty(span('a', '\0')), false)
  assert.equal(spanIsEmpty(span('a', '')), false)
})

test('compaction keeps a put at the compact revision for watchers, although its transaction has deleted the key', () => {
  const history = sampleHistory()
  history.push(12, 0, 9, 2)
  history.push(12, 1, 0, 0)
  assert.deepEqual([history.countDeletable(12), history.countDeletable(13)], [4, 6])
})
