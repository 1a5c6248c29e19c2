/** Log compaction must wait for the applied state, because log and data may be in different stores. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogStore } from '../../../src/actors/raft-peer/log-store.ts'
import { groupId } from '../../../src/base/ids.ts'
import type { RaftMachine } from '../../../src/core/raft/machine.ts'
import type { SnapshotMeta } from '../../../src/core/raft/types.ts'
import type { Context } from '../../../src/runtime/index.ts'
import { GroupKeys } from '../../../src/storage/keyspace.ts'
import type { LogOp } from '../../../src/storage/raft-log.ts'
import { baseOp } from '../../../src/storage/raft-state.ts'
import type { StoreOp } from '../../../src/storage/store.ts'

const group = groupId('one')
const keys = new GroupKeys(group)
const base: SnapshotMeta = {
  index: 8,
  term: 1,
  configuration: { voters: [], outgoing: [], learners: [], autoLeave: false },
}

function startCompaction(installing?: SnapshotMeta) {
  const written: (StoreOp | LogOp)[] = []
  const callbacks: (() => void)[] = []
  const context: Partial<Context> = {
    writeLazily: (ops) => written.push(...ops),
    writeLog: (ops) => written.push(...ops),
    whenAllDurable: (callback) => callbacks.push(callback),
  }
  const raft = { core: { installing } } as unknown as RaftMachine
  const log = new LogStore(context as Context, raft, group, { term: 1, vote: undefined, commit: 8 })
  log.compact({ type: 'compact-log', base })
  assert.equal(written.length, 0, 'nothing is written yet')
  return { log, written, sync: () => callbacks.shift()?.() }
}

test('entries are freed once the applied state is durable, and then the base', () => {
  const { written, sync } = startCompaction()
  sync()
  assert.deepEqual(written, [baseOp(keys, base)])
  sync()
  assert.deepEqual(written.slice(1), [{ type: 'compact', group, index: 8 }])
})

test('a later compaction waits for its own sync', () => {
  const { log, written, sync } = startCompaction()
  log.compact({ type: 'compact-log', base: { ...base, index: 12 } })
  sync()
  assert.deepEqual(written.at(-1), baseOp(keys, base))
})

test('a compaction is dropped during and after the installation of a snapshot', () => {
  const during = startCompaction(base)
  during.sync()
  const after = startCompaction()
  after.log.snapshotIndex = 20
  after.sync()
  assert.deepEqual([during.written, after.written], [[], []])
})
