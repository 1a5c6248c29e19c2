/** Tracking of durable entries when the log changes while batches are in flight. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../src/base/bytes.ts'
import { createEntry } from '../../../src/core/raft/entry.ts'
import { RaftLog } from '../../../src/core/raft/log.ts'
import { Unstable } from '../../../src/core/raft/unstable.ts'

const state = (term: number, commit = 0) => ({ term, vote: undefined, commit })

function withEntries(count: number, term: number) {
  const log = new RaftLog(0, 0)
  const unstable = new Unstable(0, state(0))
  const append = (ofTerm: number) =>
    log.append(createEntry(ofTerm, log.lastIndex + 1, 'data', EMPTY))
  for (let i = 0; i < count; i++) append(term)
  return { log, unstable, append }
}

test('a batch in flight does not mark replacement entries as persisted', () => {
  const { log, unstable, append } = withEntries(3, 1)
  const first = unstable.nextPersist(log, state(1))
  log.truncateFrom(2)
  unstable.truncatedFrom(2)
  append(2)
  append(2)
  const second = unstable.nextPersist(log, state(2))
  assert.equal(second?.truncate, 2)
  assert.deepEqual(
    second?.entries.map((entry) => entry.index),
    [2, 3],
  )
  unstable.onPersisted(first?.batch as number)
  assert.equal(unstable.persisted, 1)
  unstable.onPersisted(second?.batch as number)
  assert.equal(unstable.persisted, 3)
})

test('entries truncated before they were submitted are not deleted from disk', () => {
  const { log, unstable, append } = withEntries(2, 1)
  log.truncateFrom(2)
  unstable.truncatedFrom(2)
  append(2)
  assert.equal(unstable.nextPersist(log, state(2))?.truncate, undefined)
})

test('a new commit index causes no write, but is included in the next one', () => {
  const { log, unstable, append } = withEntries(1, 1)
  unstable.nextPersist(log, state(1))
  assert.equal(unstable.nextPersist(log, state(1, 1)), undefined)
  append(1)
  assert.deepEqual(unstable.nextPersist(log, state(1, 1))?.hardState, state(1, 1))
})
