/** When a long poll of the change feed is released, and what deciding that costs. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { ChangeBuffer } from '../../../../src/core/flaredb/region/change-buffer.ts'
import { FeedWait } from '../../../../src/core/flaredb/region/feed-wait.ts'
import { LockTable } from '../../../../src/core/flaredb/region/lock-table.ts'
import { newVersion } from '../../../../src/core/flaredb/region/rows.ts'
import { namespaceId, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf } from './region-fixture.ts'

const ts = (value: number) => timestamp(BigInt(value))

/** A poll of the keys from `m` on, by a subscriber that has all changes up to 10. */
function startPoll(floor = 10, bypassTxns = [ts(1)]) {
  const range = { from: bytesOf('m'), to: EMPTY }
  const buffer = new ChangeBuffer(ts(floor), 1)
  const locks = new LockTable()
  const flags = { keysOnly: false, previous: false, readTs: undefined, cursor: undefined }
  const wait = new FeedWait({ ...range, ...flags, since: ts(10), bypassTxns }, range, buffer)
  return {
    buffer,
    locks,
    isReady: (issued = 100) => wait.isReady(locks, ts(issued)),
    commit(key: string, commitTs: number) {
      const version = newVersion({ key: bytesOf(key), commitTs: ts(commitTs), kind: 'put' })
      wait.onChanges(buffer.add([{ row: 'version', version }]))
    },
    lock(name: string, startTs: number, minCommitTs: number) {
      const key = bytesOf(name)
      const txn = { primary: key, primaryNamespace: namespaceId(1), startTs: ts(startTs), ttlMs: 0 }
      locks.put({ ...txn, key, minCommitTs: ts(minCommitTs), action: 'lock', value: EMPTY })
    },
  }
}

test('a poll waits for a new change in its range, without searching the buffer again', (t) => {
  const poll = startPoll()
  const searches = t.mock.method(poll.buffer, 'lowest')
  poll.commit('a', 20)
  poll.commit('n', 10)
  assert.equal(poll.isReady(), false)
  poll.commit('n', 30)
  assert.deepEqual([poll.isReady(29), poll.isReady(30)], [false, true])
  assert.equal(searches.mock.callCount(), 0)
})

test('a poll waits for locks that can commit below its change, and finds each once', (t) => {
  const poll = startPoll()
  const walks = t.mock.method(poll.locks, 'walk')
  poll.lock('a', 2, 15)
  poll.lock('o', 1, 15)
  poll.lock('p', 3, 25)
  poll.commit('n', 30)
  assert.deepEqual([poll.isReady(), poll.isReady(), walks.mock.callCount()], [false, false, 1])
  poll.commit('q', 24)
  assert.equal(poll.isReady(), true, 'a late commit is below the lock')
})

test('a poll behind the buffer waits until a read can reach the buffer', () => {
  const poll = startPoll(20)
  poll.lock('p', 3, 20)
  assert.equal(poll.isReady(), false)
  poll.locks.remove(bytesOf('p'))
  assert.equal(poll.isReady(), true)
})
