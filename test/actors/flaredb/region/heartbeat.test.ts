/** A leader keeps the placement driver informed of its oldest lock, with or without client load. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Heartbeat } from '../../../../src/actors/flaredb/region/heartbeat.ts'
import type { Replica } from '../../../../src/actors/flaredb/region/replica.ts'
import type { Timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { mutation, prewrite } from '../../../core/flaredb/region/commands.ts'
import { bytesOf, RegionFixture } from '../../../core/flaredb/region/region-fixture.ts'

function createLeader() {
  const fixture = new RegionFixture()
  const reported: (Timestamp | undefined)[] = []
  const context = {
    nowMs: 0,
    send: (_to: unknown, { oldestLock }: { oldestLock?: Timestamp }) => reported.push(oldestLock),
  }
  const replica = {
    context,
    raftPeer: { leader: 1 },
    isLeader: true,
    get term() {
      return fixture.replica.appliedTerm
    },
    state: fixture.replica,
    size: { rows: 0, bytes: 0 },
    load: { reads: 0, writes: 0 },
  }
  const heartbeat = new Heartbeat(replica as unknown as Replica)
  const lock = (key: string, startTs: Timestamp) =>
    fixture.result(prewrite(startTs, key, [mutation(key, 'x')]))
  /** Returns the oldest locks that are reported during ten seconds without requests. */
  function idle(): (Timestamp | undefined)[] {
    for (let i = 0; i < 100; i++) {
      context.nowMs += 100
      heartbeat.advance()
    }
    return reported.splice(0)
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
