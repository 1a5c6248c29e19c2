/** The simulator's record of what each disk has of a Raft log. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogObserver } from '../../sim/engine/checkers/log-observer.ts'
import { groupId } from '../../src/base/ids.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { baseOp } from '../../src/storage/raft-state.ts'

test('a destroyed peer keeps its last index until another peer uses its disk', () => {
  const keys = new GroupKeys(groupId('region-1'))
  const observer = new LogObserver(keys, [])
  const configuration = { voters: [], outgoing: [], learners: [], autoLeave: false }
  observer.onDurable('n1', baseOp(keys, { index: 35, term: 8, configuration }), 0)
  observer.onDurable('n1', { type: 'delete', key: keys.hardState() }, 1)
  assert.equal(observer.lastEntryOn('n1'), 35)
  observer.onDurable('n1', baseOp(keys, { index: 0, term: 0, configuration }), 2)
  assert.equal(observer.lastEntryOn('n1'), 0)
})
