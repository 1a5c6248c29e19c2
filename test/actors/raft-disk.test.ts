/** When a log is cut: log and data need not lie in one store, so never in the batch that holds what the cut relies on. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { RaftDisk } from '../../src/actors/raft-host/raft-disk.ts'
import { groupId } from '../../src/base/ids.ts'
import type { RaftMachine } from '../../src/core/raft/machine.ts'
import type { SnapshotMeta } from '../../src/core/raft/types.ts'
import type { Context } from '../../src/runtime/actor.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { LogRows } from '../../src/storage/log-rows.ts'
import type { StoreOp } from '../../src/storage/store.ts'

const keys = new GroupKeys(groupId('one'))
const base: SnapshotMeta = {
  index: 8,
  term: 1,
  configuration: { voters: [], outgoing: [], learners: [], autoLeave: false },
}

function cutAt(installing?: SnapshotMeta) {
  const written: StoreOp[] = []
  const tags: string[] = []
  const context = {
    writeLazily: (ops: readonly StoreOp[]) => void written.push(...ops),
    whenAllLanded: (tag: string) => void tags.push(tag),
  } as unknown as Context
  const raft = { core: { installing } } as unknown as RaftMachine
  const disk = new RaftDisk(raft, keys, new LogRows(keys, [1, 5, 9]))
  disk.cut({ type: 'compact-log', from: 1, to: 9, base }, context)
  assert.equal(written.length, 0, 'nothing is cut yet')
  return { disk, written, land: () => tags.forEach((tag) => void disk.landed(tag, context)) }
}

describe('A log is cut', () => {
  it('once all that was applied has landed', () => {
    const { written, land } = cutAt()
    land()
    const gone = written.filter(({ type }) => type === 'delete').map(({ key }) => key)
    assert.deepEqual(gone, [keys.entry(1), keys.entry(5)])
    assert.deepEqual(written.at(-1)?.key, keys.logStart())
  })

  it('not while a snapshot is put in its place, nor after that', () => {
    const during = cutAt(base)
    during.land()
    const after = cutAt()
    after.disk.clear()
    after.land()
    assert.deepEqual([during.written, after.written], [[], []])
  })
})
