/** How a thread names users' code to the watchdog, and which code it then refuses to run. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { UserCodeLabel } from '../../../src/core/durable/types.ts'
import { type Incident, parseSite, UserCodeGuard } from '../../../src/node/actors/guard.ts'
import { ActivitySlot, StallDetector } from '../../../src/runtime/threads/activity-slot.ts'

const CALL = { kind: 'account', key: 'a\0é', handler: 'pay', input: '{"n":1}' }

function incidentOf(label: UserCodeLabel): Incident {
  const slot = new ActivitySlot()
  const activity = new UserCodeGuard([], slot).run(label, () => slot.read())
  assert.equal(slot.read(), undefined)
  assert.ok(activity)
  return { ...parseSite(activity), reason: 'was stopped' }
}

test('only the call that got stuck is refused', () => {
  const { run } = new UserCodeGuard([incidentOf(CALL)], undefined)
  assert.throws(() => run(CALL, assert.fail), {
    name: 'HandlerStuck',
    message: 'handler pay of account/a\0é was stopped',
  })
  for (const part of Object.keys(CALL)) assert.ok(run({ ...CALL, [part]: 'other' }, () => true))
})

test('a stall is one activity or a missing heartbeat, not a busy or an idle thread', () => {
  const slot = new ActivitySlot()
  const detector = new StallDetector(slot)
  const checks = (count: number) => Array.from({ length: count }, () => detector.check())
  assert.deepEqual(checks(2), [1, 2])
  slot.heartbeat()
  assert.deepEqual([checks(2), slot.read()], [[0, 1], undefined])
  for (let i = 0; i < 2; i++) {
    slot.begin(['same'], 0)
    assert.deepEqual(checks(3), [0, 1, 2])
    slot.end()
  }
})
