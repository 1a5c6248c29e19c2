/** Log compaction must wait for the applied state, because log and data may be in different stores. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Disk } from '../../../src/actors/raft-peer/io.ts'
import { LogStore } from '../../../src/actors/raft-peer/log-store.ts'
import { groupId } from '../../../src/base/ids.ts'
import type { RaftMachine } from '../../../src/core/raft/machine.ts'
import type { SnapshotMeta } from '../../../src/core/raft/types.ts'
import { GroupKeys } from '../../../src/storage/keyspace.ts'
import { baseOp, LogRows } from '../../../src/storage/raft-log.ts'
import type { StoreOp } from '../../../src/storage/store.ts'

const keys = new GroupKeys(groupId('one'))
const base: SnapshotMeta = {
  index: 8,
  term: 1,
  configuration: { voters: [], outgoing: [], learners: [], autoLeave: false },
}

function startCompaction(installing?: SnapshotMeta, sliceRows = 100) {
  const written: StoreOp[] = []
  const callbacks: (() => void)[] = []
  const disk: Partial<Disk> = {
    writeLazily: (ops) => written.push(...ops),
    whenAllDurable: (callback) => callbacks.push(callback),
  }
  const raft = { core: { installing } } as unknown as RaftMachine
  const rows = [1, 5, 9].map((first) => ({ first, bytes: 100 }))
  const log = new LogStore(disk as Disk, raft, keys, new LogRows(keys, rows), sliceRows)
  log.compact({ type: 'compact-log', from: 1, to: 8, base })
  assert.equal(written.length, 0, 'nothing is deleted yet')
  const deleted = () => written.filter(({ type }) => type === 'delete').map(({ key }) => key)
  return { log, written, deleted, sync: () => callbacks.shift()?.() }
}

test('entries are deleted once the applied state is durable', () => {
  const { written, deleted, sync } = startCompaction()
  sync()
  assert.deepEqual(deleted(), [keys.entry(1), keys.entry(5)])
  assert.deepEqual(written.at(-1)?.key, keys.logBase())
})

test('a later compaction waits for its own sync', () => {
  const { log, written, sync } = startCompaction()
  log.compact({ type: 'compact-log', from: 9, to: 12, base: { ...base, index: 12 } })
  sync()
  assert.deepEqual(written.at(-1), baseOp(keys, base))
})

test('a compaction is dropped during and after the installation of a snapshot', () => {
  const during = startCompaction(base)
  during.sync()
  const after = startCompaction()
  after.log.reset()
  after.sync()
  assert.deepEqual([during.written, after.written], [[], []])
})

test('rows are deleted in slices, and an older compaction never lowers the base', () => {
  const { log, written, deleted, sync } = startCompaction(undefined, 1)
  const newer = { ...base, index: 12 }
  log.compact({ type: 'compact-log', from: 9, to: 12, base: newer })
  sync()
  assert.deepEqual(deleted(), [keys.entry(1)])
  for (let i = 0; i < 3; i++) sync()
  assert.deepEqual(deleted(), [keys.entry(1), keys.entry(5)])
  assert.deepEqual(written.at(-1), baseOp(keys, newer))
})
