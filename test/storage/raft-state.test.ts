/** The disk format of a Raft group's hard state and log base. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { groupId, peerId } from '../../src/base/ids.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { baseOp, hardStateOp, readBase, readHardState } from '../../src/storage/raft-state.ts'
import type { Store, StoreOp } from '../../src/storage/store.ts'
import { commit } from '../contracts/store.ts'
import { MemoryStore } from '../support/memory-store.ts'

const keys = new GroupKeys(groupId('g1'))

async function storeWith(ops: readonly StoreOp[]): Promise<Store> {
  const store = new MemoryStore()
  await commit(store, ops)
  return store
}

describe("a group's Raft state on disk", () => {
  it('reads back hard state and base', async () => {
    const configuration = { voters: [peerId(1)], outgoing: [], learners: [], autoLeave: false }
    const base = { index: 12, term: 3, configuration }
    const hardState = { term: 7, vote: peerId(3) }
    const store = await storeWith([hardStateOp(keys, hardState), baseOp(keys, base)])
    assert.deepEqual(readHardState(keys, store.get(keys.hardState())!), hardState)
    assert.deepEqual(readBase(keys, store.get(keys.logBase())!), base)
  })

  it('round-trips a hard state without a vote', async () => {
    const store = await storeWith([hardStateOp(keys, { term: 1, vote: undefined })])
    assert.equal(readHardState(keys, store.get(keys.hardState())!).vote, undefined)
  })
})
