/** A leader keeps the placement driver informed of its oldest lock, with or without client load. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Heartbeat } from '../../../../src/actors/flaredb/region/heartbeat.ts'
import { storeActor } from '../../../../src/actors/flaredb/store/protocol.ts'
import type { Timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { mutation, prewrite } from '../../../core/flaredb/region/commands.ts'
import { bytesOf, RegionFixture } from '../../../core/flaredb/region/region-fixture.ts'
import { isMessage } from '../../../support/messages.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'

function createLeader() {
  const fixture = new RegionFixture()
  const replica = new ScriptedReplica(fixture.replica)
  const { context } = replica
  const heartbeat = new Heartbeat(replica)
  const lock = (key: string, startTs: Timestamp) =>
    fixture.result(prewrite(startTs, key, [mutation(key, 'x')]))
  /** Returns the oldest locks that are reported during ten seconds without requests. */
  function idle(): (Timestamp | undefined)[] {
    for (let i = 0; i < 100; i++) {
      context.nowMs += 100
      heartbeat.advance()
    }
    return context.sent.splice(0).map(({ message }) => {
      assert.ok(isMessage(message, storeActor.protocol, 'report'))
      return message.oldestLock
    })
  }
  return { fixture, lock, idle }
}

test('locks that are applied after the report that counted their prewrite are reported', () => {
  const { fixture, lock, idle } = createLeader()
  const [older, newer] = [fixture.oracle.next(), fixture.oracle.next()]
  assert.deepEqual(idle(), [undefined])
  lock('a', newer)
  assert.deepEqual(idle(), [newer])
  lock('b', older)
  assert.deepEqual(idle(), [older])
  assert.deepEqual(idle(), [])
})

test('a lock that the resolver removes stops holding back the safe point', () => {
  const { fixture, lock, idle } = createLeader()
  const [older, newer] = [fixture.oracle.next(), fixture.oracle.next()]
  lock('a', older)
  lock('b', newer)
  assert.deepEqual(idle(), [older])
  fixture.result({ op: 'rollback', startTs: older, keys: [bytesOf('a')] })
  assert.deepEqual(idle(), [newer])
})
