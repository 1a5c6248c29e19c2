/** A leader ignores replies to requests that it sent before it last stopped serving. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { driverActor } from '../../../../src/actors/flaredb/placement-driver/protocol.ts'
import { Leadership } from '../../../../src/actors/flaredb/region/leadership.ts'
import { LockResolver } from '../../../../src/actors/flaredb/region/lock-resolver.ts'
import { regionActor } from '../../../../src/actors/flaredb/region/protocol.ts'
import { Splits } from '../../../../src/actors/flaredb/region/splits.ts'
import { oracleActor } from '../../../../src/actors/flaredb/timestamp-oracle/protocol.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { composeTs } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  type CommandResult,
  type RegionCommand,
  regionId,
  type Timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { mutation, prewrite, put, write } from '../../../core/flaredb/region/commands.ts'
import {
  bytesOf,
  descriptorOf,
  RegionFixture,
} from '../../../core/flaredb/region/region-fixture.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'

/** The test replies to its requests. */
function createLeader() {
  const fixture = new RegionFixture()
  const replica = new ScriptedReplica(fixture.replica, { region: { splitBytes: 1, splitRows: 1 } })
  const { context } = replica
  context.scan = (range, _limit, onPage) => onPage({ rows: fixture.disk.range(range), more: false })
  return { fixture, replica, context }
}

test('a leader does not take its max_ts from an earlier request', () => {
  const { replica, context } = createLeader()
  const leadership = new Leadership(replica)
  const advance = () => {
    leadership.advance()
    const { onResult } = context.takeRequest(oracleActor.protocol, 'get-timestamps')
    return (first: Timestamp) => onResult({ ok: true, value: { first, count: 1, leaseMs: 0 } })
  }
  const stale = advance()
  leadership.stop()
  const current = advance()
  stale(composeTs(1000, 0))
  assert.equal(leadership.evaluator, undefined)
  current(composeTs(2000, 0))
  assert.equal(leadership.maxTs, composeTs(2000, 0))
})

test('the status of one transaction does not resolve the locks of another', () => {
  const { fixture, replica, context } = createLeader()
  const submitted: RegionCommand[] = []
  const commands = {
    submitInternal: (command: RegionCommand) => submitted.push(command),
  }
  context.wallMs = 1e6
  const leadership = { evaluator: fixture.evaluator }
  const resolver = new LockResolver(replica, leadership, commands)
  const lock = (key: string) => {
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, key, [mutation(key, 'x')]))
    return startTs
  }
  const [first, second] = [lock('a'), lock('b')]
  const checkStatus = (nowMs: number) => {
    context.nowMs = nowMs
    resolver.tick()
    const routes = { regions: [{ descriptor: descriptorOf(), leader: nodeName('n1') }] }
    context.takeRequest(driverActor.protocol, 'scan-regions').onResult({ ok: true, value: routes })
    const { onResult } = context.takeRequest(regionActor.protocol, 'write')
    return (value: CommandResult) => onResult({ ok: true, value })
  }
  const stale = checkStatus(1000)
  resolver.stop()
  fixture.result({ op: 'rollback', startTs: first, keys: [bytesOf('a')] })
  const current = checkStatus(3000)
  stale({ op: 'txn-status', status: 'rolled-back', commitTs: undefined, ttlMs: 0 })
  assert.deepEqual(submitted, [])
  const commit = fixture.oracle.next()
  current({ op: 'txn-status', status: 'committed', commitTs: commit, ttlMs: 0 })
  assert.deepEqual(submitted, [
    { op: 'commit', startTs: second, commitTs: commit, keys: [bytesOf('b')] },
  ])
})

test('a split uses only the ids that were allocated for it', () => {
  const { fixture, replica, context } = createLeader()
  const proposed: object[] = []
  const proposeAdmin = (entry: object) => void proposed.push(entry)
  const splits = new Splits(replica, {
    evaluator: fixture.evaluator,
    proposeAdmin,
  })
  for (const key of ['a', 'b', 'c', 'd']) fixture.result(write([put(key, 'x'.repeat(5000))]))
  const takeRequest = () => context.takeRequest(driverActor.protocol, 'ask-split')
  splits.tick()
  const stale = takeRequest()
  splits.stop()
  splits.tick()
  const current = takeRequest()
  const allocate = ({ message, onResult }: typeof stale, first: number) => {
    const length = message.parts - 1
    const ids = Array.from({ length }, (_, i) => ({
      region: regionId(first + i),
      peers: [peerId(first + i)],
    }))
    onResult({ ok: true, value: { ids } })
  }
  allocate(stale, 20)
  assert.equal(proposed.length, 0)
  allocate(current, 40)
  assert.equal(proposed.length, 1)
})
