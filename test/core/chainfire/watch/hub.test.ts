/** Fan-out of revisions to shards. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WatchHub } from '../../../../src/core/chainfire/watch/hub.ts'
import { TestStore } from '../kv/store.ts'

const status = (revision: number) => ({ revision, compactRevision: -1, term: 1 })

test('a shard receives the status first, then each revision once', () => {
  const store = new TestStore()
  const hub = new WatchHub(status(1))
  const { events } = store.put('a')
  assert.deepEqual(hub.onApplied(2, 1, events), [])
  assert.deepEqual(hub.subscribe(3), [{ type: 'status', shard: 3, status: status(2) }])
  hub.subscribe(4)
  hub.subscribe(4)
  const effects = hub.onApplied(3, 2, events)
  assert.deepEqual(
    effects.map((effect) => [effect.type, effect.shard]),
    [
      ['revision', 3],
      ['revision', 4],
    ],
  )
  assert.throws(() => hub.onApplied(3, 2, events))
  hub.unsubscribe(3)
  assert.deepEqual(hub.broadcastStatus(status(9)), [
    { type: 'status', shard: 4, status: status(9) },
  ])
})
