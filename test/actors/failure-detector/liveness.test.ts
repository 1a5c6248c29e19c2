/** Detection of silent, resumed and restarted shards from their heartbeats. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LivenessTracker } from '../../../src/actors/failure-detector/liveness.ts'

test('a monitored shard without heartbeats is reported silent once, after the timeout', () => {
  const tracker = new LivenessTracker(1000)
  tracker.monitor('n2', 1, 500)
  assert.deepEqual(tracker.detectSilence(1500), [])
  assert.deepEqual(tracker.detectSilence(1501), [{ node: 'n2', shard: 1, state: 'silent' }])
  assert.deepEqual(tracker.detectSilence(3000), [])
  assert.ok(tracker.isSilent('n2', 1))
})

test('a silent shard that sends a heartbeat is reported as resumed', () => {
  const tracker = new LivenessTracker(1000)
  tracker.recordHeartbeat('n2', 1, 7, 0)
  assert.equal(tracker.detectSilence(2000).length, 1)
  assert.deepEqual(tracker.recordHeartbeat('n2', 1, 7, 2100), {
    node: 'n2',
    shard: 1,
    state: 'resumed',
  })
  assert.deepEqual(tracker.detectSilence(3000), [])
  assert.ok(!tracker.isSilent('n2', 1))
})

test('a new generation is reported as a restart, even without a silence', () => {
  const tracker = new LivenessTracker(1000)
  tracker.recordHeartbeat('n2', 1, 7, 0)
  assert.deepEqual(tracker.recordHeartbeat('n2', 1, 8, 100), {
    node: 'n2',
    shard: 1,
    state: 'restarted',
  })
  assert.equal(tracker.recordHeartbeat('n2', 1, 8, 200), undefined)
  assert.equal(tracker.recordHeartbeat('n2', 2, 1, 200), undefined, 'shards are tracked separately')
})
