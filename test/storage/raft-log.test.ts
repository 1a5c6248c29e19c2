/** Reading a whole log at startup. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { groupId } from '../../src/base/ids.ts'
import { createEntry } from '../../src/core/raft/entry.ts'
import { RaftLogReader } from '../../src/storage/raft-log.ts'
import { MemoryStore } from '../support/memory-store.ts'

function read(indexes: readonly number[], base: number, applied = 0): number[] {
  const group = groupId('g')
  const store = new MemoryStore()
  const entries = indexes.map((index) => createEntry(1, index, 'data', Uint8Array.of(index)))
  store.logs.set(group, { entries, commit: 0 })
  const reader = new RaftLogReader(store, group, base)
  while (reader.readPage(40));
  return reader.finish(applied).map(({ index }) => index)
}

it('skips entries up to the base, even across a gap', () => {
  assert.deepEqual(read([1, 4, 5, 6, 7, 8], 4), [5, 6, 7, 8])
  assert.deepEqual(read([1, 2], 100, 100), [])
})

it('reports missing entries', () => {
  assert.throws(() => read([1, 4], 0), /log entries 2 to 3 are missing/)
})

it('reports a log that ends before the applied index', () => {
  assert.throws(() => read([1], 0, 2), /ends at 1, but 2 was already applied/)
})
