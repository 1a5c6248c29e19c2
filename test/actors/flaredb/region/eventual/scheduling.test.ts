/** Anti-entropy and handoffs that cannot proceed. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { driverActor } from '../../../../../src/actors/flaredb/placement-driver/protocol.ts'
import { AntiEntropy } from '../../../../../src/actors/flaredb/region/eventual/anti-entropy.ts'
import { Handoff } from '../../../../../src/actors/flaredb/region/eventual/handoff.ts'
import { PeerTracker } from '../../../../../src/actors/flaredb/region/eventual/peer-tracker.ts'
import { RowStore } from '../../../../../src/actors/flaredb/region/eventual/row-store.ts'
import { regionActor } from '../../../../../src/actors/flaredb/region/protocol.ts'
import { peerId } from '../../../../../src/base/ids.ts'
import { REPAIR_BACKOFF_MS } from '../../../../../src/core/flaredb/eventual/limits.ts'
import { UNSYNCED_STATE } from '../../../../../src/core/flaredb/eventual/types.ts'
import { RegionReplica } from '../../../../../src/core/flaredb/region/replica.ts'
import { descriptorOf, metaOf } from '../../../../core/flaredb/region/region-fixture.ts'
import { EVENTUAL } from '../../../../support/eventual-cluster.ts'
import { ScriptedReplica } from '../../../../support/scripted-replica.ts'

/** The region's only peer is on n1, so the replica on n2 has one other. */
function createReplica() {
  const descriptor = descriptorOf({ peers: [{ ...descriptorOf().peers[0]!, peer: peerId(2) }] })
  const state = new RegionReplica({ ...metaOf(descriptor), mode: EVENTUAL }, [], [])
  const replica = new ScriptedReplica(state, { node: 'n2' })
  const { context } = replica
  const data = { size: UNSYNCED_STATE.size, lagMs: () => 0 }
  const rows = new RowStore(replica, context, UNSYNCED_STATE, data)
  return { descriptor, replica, context, rows }
}

test('an unwritable replica postpones a session that is due by the backoff', () => {
  const { replica, context, rows } = createReplica()
  const peers = new PeerTracker(replica, context, rows)
  peers.refresh()
  context.nowMs = peers.nextToRepair()!.nextRepairMs + 1000
  replica.isInstalling = true
  new AntiEntropy(replica, context, rows, peers).schedule()
  // The second timer is that of the sweep.
  assert.equal(context.timers[0]?.dueMs, context.nowMs + REPAIR_BACKOFF_MS)
})

test('a handoff that is cancelled during a read releases the recent timestamps', () => {
  const { descriptor, replica, context, rows } = createReplica()
  let pins = 0
  rows.recent.pin = () => pins++
  rows.recent.release = () => pins--
  const options = { ranges: [descriptor], deleteRows: false, onDone() {} }
  const handoff = new Handoff(replica, context, rows, options)
  const routes = { regions: [{ descriptor, leader: undefined }] }
  context.takeRequest(driverActor.protocol, 'scan-regions').onResult({ ok: true, value: routes })
  const summary = { ...rows.summary(), synced: true }
  context.takeRequest(regionActor.protocol, 'begin-repair').onResult({ ok: true, value: summary })
  assert.equal(pins, 1)
  handoff.cancel()
  assert.equal(pins, 0)
})
