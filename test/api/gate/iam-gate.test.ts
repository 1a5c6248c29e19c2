/** What the gate of a guarded node does beyond the policy: who calls too often waits; what goes on is no news. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Asking } from '../../../src/api/gate/gate.ts'
import { IamGate } from '../../../src/api/gate/iam-gate.ts'
import type { RecordListener } from '../../../src/api/iam/state/change-poller.ts'
import { NOOP_METER } from '../../../src/base/ports/meter.ts'
import { BUILT_IN_ROLES } from '../../../src/core/iam/policy/built-in.ts'
import { Snapshot } from '../../../src/core/iam/snapshot.ts'
import type { ResourceRef } from '../../../src/core/iam/types.ts'
import { RangeRequest } from '../../../src/rpc/proto/etcdserverpb/kv.ts'
import { believing } from '../../support/guarded-door.ts'

const bindings = ['ada', 'bob'].map((id) => ({
  id,
  principal: { kind: 'user', id } as const,
  role: 'SystemAdmin',
  scope: {},
  effect: 'allow' as const,
}))
const records = { revision: 1, roles: BUILT_IN_ROLES, groups: [], bindings, guardrails: [] }
const snapshot = new Snapshot(records)

const located = (resource: ResourceRef) => ({ resource })
const askedBy = (who: string): Asking => {
  const method = { service: 'etcdserverpb.KV', name: 'Range' }
  const fields = { authorization: `Bearer ${who}` }
  return { method, fields, peer: { address: '10.0.0.1' } } as unknown as Asking
}
const RANGE = RangeRequest.decode(Uint8Array.of(10, 1, 97))

it('a caller has so many calls a second, whatever others do; without a limit any number', () => {
  const gateWith = (callsPerSecond: number): IamGate =>
    new IamGate({
      policy: { snapshot, located, poller: { listen() {} } },
      authenticator: believing,
      audit: { recordAllowed: () => true, recordDenied() {} },
      meter: NOOP_METER,
      callsPerSecond,
    })
  const narrow = gateWith(1)
  assert.equal(narrow.admit(askedBy('ada'), RANGE), undefined)
  assert.match(JSON.stringify(narrow.admit(askedBy('ada'), RANGE)), /too many requests/)
  assert.equal(narrow.admit(askedBy('bob'), RANGE), undefined)
  const wide = gateWith(0)
  for (let i = 0; i < 100; i++) assert.equal(wide.admit(askedBy('ada'), RANGE), undefined)
})

it('a stream that goes on is on record once, and once more when it may not any more', async () => {
  const noted: string[] = []
  const listeners: RecordListener[] = []
  const poller = { listen: (listener: RecordListener) => void listeners.push(listener) }
  const policy = { snapshot, located, poller }
  const gate = new IamGate({
    policy,
    authenticator: believing,
    audit: {
      recordAllowed: () => noted.push('allowed') > 0,
      recordDenied: () => void noted.push('denied'),
    },
    meter: NOOP_METER,
    callsPerSecond: 0,
  })
  const stream = {
    ...askedBy('ada'),
    isOver: false,
    retained: [],
    refuse() {
      this.isOver = true
    },
  }
  assert.equal(gate.admit(stream, RANGE), undefined)
  const changed = async (): Promise<void> => {
    for (const listener of listeners) listener.onRevision(1)
    await setImmediate()
  }
  await changed()
  await changed()
  assert.deepEqual([stream.isOver, noted], [false, ['allowed']])
  policy.snapshot = new Snapshot({ ...records, bindings: [] })
  await changed()
  assert.deepEqual([stream.isOver, noted], [true, ['allowed', 'denied']])
})
