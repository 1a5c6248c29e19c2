/** One anti-entropy session against a scripted peer and disk. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS } from '../../../../../src/actors/flaredb/options.ts'
import { regionKeys } from '../../../../../src/actors/flaredb/peer-bootstrap.ts'
import { RepairSession } from '../../../../../src/actors/flaredb/region/eventual/repair-session.ts'
import { RowStore } from '../../../../../src/actors/flaredb/region/eventual/row-store.ts'
import { regionActor } from '../../../../../src/actors/flaredb/region/protocol.ts'
import type { Replica } from '../../../../../src/actors/flaredb/region/replica.ts'
import { checksumOf, eventualRow } from '../../../../../src/actors/flaredb/rows/eventual.ts'
import { EMPTY } from '../../../../../src/base/bytes.ts'
import { nodeName } from '../../../../../src/base/ids.ts'
import { NOOP_LOG } from '../../../../../src/base/ports.ts'
import { UNSYNCED_STATE } from '../../../../../src/core/flaredb/eventual/types.ts'
import type { Context } from '../../../../../src/runtime/index.ts'
import { EVENTUAL } from '../../../../support/eventual-cluster.ts'
import { FIRST, NAMESPACE } from '../../../../support/region-cluster.ts'
import { bytes } from '../../../../support/requests.ts'

test('a session fails if the region becomes unwritable while fetched rows are being merged', () => {
  // The session has one operation in flight. `complete` supplies its result.
  let complete = (_: unknown): void => assert.fail('no operation is in flight')
  const start = (...args: unknown[]) => {
    complete = args.at(-1) as typeof complete
  }
  const context = {
    wallMs: 2000,
    log: NOOP_LOG,
    ask: start,
    scan: start,
    fetch: start,
    writeLazily: () => {},
    write: () => assert.fail('an unwritable region writes no rows'),
  } as unknown as Context
  const range = { from: EMPTY, to: EMPTY }
  const replica = {
    writable: true,
    descriptor: { namespace: NAMESPACE, ...range },
    options: { incarnation: 'n1-first' },
    flare: FLARE_OPTIONS,
    keys: regionKeys(FIRST),
    state: { mode: EVENTUAL },
  }
  const state = { ...UNSYNCED_STATE, boundMs: 10_000 }
  const data = { size: state.size, lagMs: () => 0 }
  const rows = new RowStore(replica as unknown as Replica, context, state, data)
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
  complete({ ok: true, value: rows.summary() })
  complete({ rows: [], more: false })
  complete({ ok: true, value: { differences: [{ range: 0, digests }], resumeKey: undefined } })
  complete({ ok: true, value: { rows: [row], keysRead: 1 } })
  assert.equal(outcomes.length, 0)

  replica.writable = false
  complete([undefined])
  assert.deepEqual(outcomes, ['failed'])
})
