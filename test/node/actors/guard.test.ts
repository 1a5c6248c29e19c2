/** How a thread names users' code to the watchdog, and which code it then refuses to run. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { UserCodeLabel } from '../../../src/core/durable/types.ts'
import { type Incident, parseSite, UserCodeGuard } from '../../../src/node/actors/guard.ts'
import { ActivitySlot, OverrunDetector } from '../../../src/runtime/threads/activity-slot.ts'

const CALL = { kind: 'account', key: 'a\0é', handler: 'pay', input: '{"n":1}' }

function incidentOf(label: UserCodeLabel): Incident {
  const slot = new ActivitySlot()
  const activity = new UserCodeGuard([], slot).run(label, () => slot.read())
  assert.equal(slot.read(), undefined)
  return { ...parseSite(activity ?? ''), reason: 'was stopped' }
}

test('only the call that got stuck is refused', () => {
  const { run } = new UserCodeGuard([incidentOf(CALL)], undefined)
  assert.throws(() => run(CALL, assert.fail), {
    name: 'HandlerStuck',
    message: 'handler pay of account/a\0é was stopped',
  })
  for (const part of Object.keys(CALL)) assert.ok(run({ ...CALL, [part]: 'other' }, () => true))
})

test('three incidents with unrelated keys suspend that handler for all keys', () => {
  const incidents = ['x', 'y', 'z'].map((key) => incidentOf({ ...CALL, key }))
  const guard = new UserCodeGuard(incidents, undefined)
  assert.throws(() => guard.run(CALL, assert.fail), { name: 'HandlerSuspended' })
  assert.ok(guard.run({ ...CALL, handler: 'other' }, () => true))
  guard.update(incidents.slice(1))
  assert.ok(guard.run(CALL, () => true))
})

test("one tenant's incidents suspend a handler only for its keys, and their number is bounded", () => {
  const incidents: Incident[] = []
  const guard = new UserCodeGuard(incidents, undefined)
  // The longest sequence of keys that each avoid the prefix of the earlier ones.
  for (let length = 500; length >= 0; length--) {
    const label = { ...CALL, key: `acme-${'a'.repeat(length)}b` }
    try {
      guard.run(label, () => incidents.push(incidentOf(label)))
    } catch {}
    guard.update(incidents)
  }
  assert.equal(incidents.length, 3 + 16 - 'acme-'.length)
  assert.throws(() => guard.run({ ...CALL, key: 'acme-z' }, assert.fail), {
    name: 'HandlerSuspended',
    message: /^handler pay of account\/acme-\* is suspended/,
  })
  assert.ok(guard.run({ ...CALL, key: 'acme2-a' }, () => true))
})

test('an overrun is one activity that spans enough checks, not a busy or an idle thread', () => {
  const slot = new ActivitySlot()
  const detector = new OverrunDetector(slot, 2)
  const checks = (count: number) => Array.from({ length: count }, () => detector.check())
  assert.deepEqual(checks(4), [undefined, undefined, undefined, undefined])
  for (let i = 0; i < 4; i++) {
    slot.begin('short')
    assert.deepEqual(checks(2), [undefined, undefined])
    slot.end()
  }
  slot.begin('long')
  assert.deepEqual(checks(3), [undefined, undefined, 'long'])
})
