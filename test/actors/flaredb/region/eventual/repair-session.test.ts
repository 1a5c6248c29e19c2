/** One anti-entropy session against a scripted peer and disk. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RepairSession } from '../../../../../src/actors/flaredb/region/eventual/repair-session.ts'
import { RowStore } from '../../../../../src/actors/flaredb/region/eventual/row-store.ts'
import { regionActor } from '../../../../../src/actors/flaredb/region/protocol.ts'
import { checksumOf, eventualRow } from '../../../../../src/actors/flaredb/rows/eventual.ts'
import { EMPTY } from '../../../../../src/base/bytes.ts'
import { nodeName } from '../../../../../src/base/ids.ts'
import { UNSYNCED_STATE } from '../../../../../src/core/flaredb/eventual/types.ts'
import { RegionReplica } from '../../../../../src/core/flaredb/region/replica.ts'
import { descriptorOf, metaOf } from '../../../../core/flaredb/region/region-fixture.ts'
import { EVENTUAL } from '../../../../support/eventual-cluster.ts'
import { FIRST, NAMESPACE } from '../../../../support/region-cluster.ts'
import { bytes } from '../../../../support/requests.ts'
import { ScriptedReplica } from '../../../../support/scripted-replica.ts'

test('a session fails if the region becomes unwritable while fetched rows are being merged', () => {
  const meta = { ...metaOf(descriptorOf({ id: FIRST, namespace: NAMESPACE })), mode: EVENTUAL }
  const replica = new ScriptedReplica(new RegionReplica(meta, [], []))
  const { context } = replica
  context.wallMs = 2000
  context.write = () => assert.fail('an unwritable region writes no rows')
  const range = { from: EMPTY, to: EMPTY }
  const state = { ...UNSYNCED_STATE, boundMs: 10_000 }
  const data = { size: state.size, lagMs: () => 0 }
  const rows = new RowStore(replica, context, state, data)
  const outcomes: string[] = []
  new RepairSession(context, rows, {
    target: regionActor.ref(nodeName('n2'), '1'),
    range,
    handoff: false,
    onBegin: () => true,
    onEnd: (outcome) => outcomes.push(outcome),
  })

  // The peer's row is below the clock bound, so merging it requires a read.
  const key = bytes('k')
  const timestamp = { ms: 1000, counter: 0, writer: 2 }
  const row = eventualRow(rows.keys, { key, timestamp, kind: 'put', expiryMs: 0, value: key })
  const digests = [{ key, timestamp, checksum: checksumOf(row[1]) }]
  const { protocol } = regionActor
  context.takeRequest(protocol, 'begin-repair').onResult({ ok: true, value: rows.summary() })
  context.scans.shift()!.onPage({ rows: [], more: false })
  const compared = { differences: [{ range: 0, digests }], resumeKey: undefined }
  context.takeRequest(protocol, 'compare-ranges').onResult({ ok: true, value: compared })
  const fetched = { rows: [row], keysRead: 1 }
  context.takeRequest(protocol, 'fetch-rows').onResult({ ok: true, value: fetched })
  assert.equal(outcomes.length, 0)

  replica.isInstalling = true
  context.fetches.shift()!([undefined])
  assert.deepEqual(outcomes, ['failed'])
})
