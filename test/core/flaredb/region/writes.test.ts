/** Non-transactional writes in one region: visibility, conditions, latches and deduplication. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { NO_TS, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  type QueryResult,
  type Timestamp,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { del, get, mutation, prewrite, put, scan, write } from './commands.ts'
import { RegionFixture, textOf } from './region-fixture.ts'

const pairs = (response: QueryResult): string[] => {
  assert.ok(response.op === 'scan' || response.op === 'get', response.op)
  const rows = response.op === 'scan' ? unpackRows(response.rows) : response.rows
  return rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)
}

function writeOps(fixture: RegionFixture, ...ops: Parameters<typeof write>[0]): Timestamp {
  const result = fixture.result(write(ops))
  assert.equal(result.op, 'written')
  return (result as { version: Timestamp }).version
}

describe('Plain writes', () => {
  it('are visible at and above their version, and to reads of the latest value', () => {
    const fixture = new RegionFixture()
    const first = writeOps(fixture, put('a', '1'), put('b', '1'))
    const second = writeOps(fixture, put('a', '2'))
    const third = writeOps(fixture, del('b'))
    assert.ok(first < second && second < third)
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=2'])
    assert.deepEqual(pairs(fixture.read(scan(second))), ['a=2', 'b=1'])
    assert.deepEqual(pairs(fixture.read(scan(first))), ['a=1', 'b=1'])
    assert.deepEqual(pairs(fixture.read(scan(timestamp(first - 1n)))), [])
    assert.deepEqual(pairs(fixture.read(get(second, 'b', 'nothing', 'a'))), ['b=1', 'a=2'])
  })

  it('need no read unless they are conditional', () => {
    const fixture = new RegionFixture()
    for (let i = 0; i < 100; i++) writeOps(fixture, put(`k${i % 10}`, 'v'))
    assert.equal(fixture.readCount, 0)
    const version = writeOps(fixture, put('k3', 'v'))
    writeOps(fixture, put('k3', 'w', { expect: version }))
    assert.equal(fixture.readCount, 0, 'the leader caches its own writes')
    fixture.changeLeader(0)
    writeOps(fixture, put('fresh', 'v', { expect: NO_TS }))
    assert.equal(fixture.readCount, 1)
  })

  it('apply atomically only if all expected versions match', () => {
    const fixture = new RegionFixture()
    const version = writeOps(fixture, put('a', '1'))
    const rejected = fixture.result(write([put('b', '1'), put('a', '2', { expect: NO_TS })]))
    assert.deepEqual(rejected, { op: 'mismatch', versions: [NO_TS, version] })
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=1'])
    writeOps(fixture, put('b', '1', { expect: NO_TS }), put('a', '2', { expect: version }))
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=2', 'b=1'])
    const deleted = writeOps(fixture, del('a'))
    assert.equal(fixture.result(write([put('a', '3', { expect: deleted })])).op, 'mismatch')
    writeOps(fixture, put('a', '3', { expect: NO_TS }))
  })

  it("expire by the oracle's clock", () => {
    const fixture = new RegionFixture()
    const version = writeOps(fixture, put('a', '1', { ttlMs: 5 }))
    const expiry = physicalMs(version) + 5
    let now = fixture.oracle.next()
    assert.equal(fixture.result(write([put('a', '2', { expect: NO_TS })])).op, 'mismatch')
    while (physicalMs(now) < expiry) {
      assert.deepEqual(pairs(fixture.read(scan(now))), ['a=1'])
      now = fixture.oracle.next()
    }
    assert.deepEqual(pairs(fixture.read(scan(now))), [])
    assert.deepEqual(pairs(fixture.read(scan(undefined))), [])
    writeOps(fixture, put('a', '2', { expect: NO_TS }))
  })

  it('get ascending versions on one key, in their order of arrival', () => {
    const fixture = new RegionFixture()
    const taskIds = [put('a', '1'), put('a', '2'), put('b', '3')].map((op) =>
      fixture.submit(write([op])),
    )
    assert.equal(fixture.proposals.length, 3, 'no unconditional write waits for another')
    fixture.settle()
    const versions = taskIds.map((taskId) => {
      const outcome = fixture.outcomes.get(taskId)
      assert.ok(outcome?.type === 'result' && outcome.result.op === 'written')
      return outcome.result.version
    })
    assert.ok((versions[0] as Timestamp) < (versions[1] as Timestamp))
  })

  it('commit above max ts even with an older timestamp', () => {
    const fixture = new RegionFixture()
    const early = fixture.oracle.next()
    const reader = fixture.oracle.next()
    assert.deepEqual(pairs(fixture.read(scan(reader))), [])
    const taskId = fixture.submit(write([put('a', '1')]), early)
    fixture.settle()
    const outcome = fixture.outcomes.get(taskId)
    assert.ok(outcome?.type === 'result' && outcome.result.op === 'written')
    assert.equal(outcome.result.version, reader + 1n)
    assert.deepEqual(pairs(fixture.read(scan(reader))), [])
    assert.ok(
      fixture.oracle.next() >= outcome.result.version,
      'every later timestamp sees the write',
    )
  })

  it('request a new timestamp rather than run ahead of the oracle', () => {
    const fixture = new RegionFixture()
    const [early, alsoEarly] = [fixture.oracle.next(), fixture.oracle.next()]
    const reader = fixture.oracle.next()
    fixture.read(scan(reader))
    fixture.submit(write([put('a', '1')]), early)
    fixture.submit(write([put('a', '2')]), alsoEarly)
    fixture.applyNext()
    assert.equal(fixture.pendingTimestamps.length, 1)
    fixture.settle()
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=2'])
  })

  it('block reads above them while they are pending', () => {
    const fixture = new RegionFixture()
    fixture.submit(write([put('a', '1')]))
    const reader = fixture.oracle.next()
    const { wait } = fixture.evaluator.beginRead(scan(reader))
    assert.equal(wait, true)
    assert.deepEqual(pairs(fixture.read(scan(reader))), ['a=1'])
    fixture.submit(write([put('a', '2')]))
    assert.equal(fixture.evaluator.beginRead(scan(reader)).wait, false)
    assert.equal(fixture.evaluator.beginRead(scan(undefined)).wait, false)
  })

  it('are blocked by locks and report them', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, 'a', [mutation('a', '1')]))
    const result = fixture.result(write([put('b', '2'), put('a', '2')]))
    assert.ok(result.op === 'locked')
    assert.deepEqual(
      result.locks.map(({ key, startTs: owner }) => [textOf(key), owner]),
      [['a', startTs]],
    )
  })

  it('are rejected if too large, out of range or too many', () => {
    const fixture = new RegionFixture()
    const huge = write([put('a', 'x'.repeat(1024 * 1024)), put('b', 'x'.repeat(1024 * 1024))])
    assert.deepEqual(fixture.run(huge), { type: 'rejected', error: { reason: 'too-large' } })
    for (let i = 0; i <= 512; i++) fixture.submit(write([put('hot', `${i}`, { expect: NO_TS })]))
    const taskId = fixture.submit(write([put('hot', 'one more')]))
    const outcome = fixture.outcomes.get(taskId)
    assert.ok(outcome?.type === 'rejected' && outcome.error.reason === 'busy')
  })
})

describe('Idempotent writes', () => {
  const idempotencyKey = (sequence: number, ackedBelow = 0) => ({
    session: timestamp(77n),
    sequence,
    ackedBelow,
  })

  it('apply once however often they are retried', () => {
    const fixture = new RegionFixture()
    const first = fixture.result(write([put('a', '1', { expect: NO_TS })], idempotencyKey(1)))
    assert.equal(first.op, 'written')
    assert.deepEqual(
      fixture.result(write([put('a', '1', { expect: NO_TS })], idempotencyKey(1))),
      first,
    )
    fixture.changeLeader(0)
    assert.deepEqual(
      fixture.result(write([put('a', '1', { expect: NO_TS })], idempotencyKey(1))),
      first,
    )
  })

  it('are undetermined as a batch if one of them is a duplicate', () => {
    const fixture = new RegionFixture()
    fixture.result(write([put('a', '1')], idempotencyKey(1)))
    const both = {
      ...write([put('a', '1'), put('b', '1')]),
      idempotencyKeys: [idempotencyKey(1), idempotencyKey(2)],
    }
    assert.deepEqual(fixture.result(both), { op: 'undetermined' })
    assert.equal(fixture.disk.versions().length, 1)
  })

  it('apply once when a duplicate is queued at the same time', () => {
    const fixture = new RegionFixture()
    const taskIds = [1, 2].map(() => fixture.submit(write([put('a', '1')], idempotencyKey(9))))
    fixture.settle()
    const [first, second] = taskIds.map((taskId) => fixture.outcomes.get(taskId))
    assert.deepEqual(first, second)
    assert.equal(fixture.disk.versions().length, 1)
  })

  it('are undetermined after the client has acknowledged the result', () => {
    const fixture = new RegionFixture()
    fixture.result(write([put('a', '1')], idempotencyKey(1)))
    fixture.result(write([put('a', '2')], idempotencyKey(5, 5)))
    assert.deepEqual(fixture.result(write([put('a', '1')], idempotencyKey(1))), {
      op: 'undetermined',
    })
    assert.equal(fixture.result(write([put('a', '3')], idempotencyKey(6, 5))).op, 'written')
  })

  it('are remembered up to the limits on sessions and results', () => {
    const fixture = new RegionFixture()
    for (let i = 1; i <= 200; i++) fixture.result(write([put('a', `${i}`)], idempotencyKey(i)))
    assert.deepEqual(fixture.result(write([put('a', 'x')], idempotencyKey(2))), {
      op: 'undetermined',
    })
    assert.equal(fixture.result(write([put('a', 'x')], idempotencyKey(199))).op, 'written')
    for (let i = 1; i <= 1100; i++) {
      fixture.result(
        write([put('b', '1')], { ...idempotencyKey(1), session: timestamp(100n + BigInt(i)) }),
      )
    }
    fixture.replica.sessions.checkInvariants()
    assert.equal(fixture.replica.sessions.size, 1024)
    assert.deepEqual(fixture.result(write([put('a', 'x')], idempotencyKey(199))), {
      op: 'undetermined',
    })
    const { evicted } = fixture.replica.takeChanges().sessions
    assert.ok(evicted.includes(timestamp(77n)))
  })
})

describe('An evaluator that is closed or frozen', () => {
  it('reports proposed commands as undetermined and rejects the rest', () => {
    const fixture = new RegionFixture()
    const proposed = fixture.submit(write([put('a', '1')]))
    const waiting = fixture.submit(write([put('a', '2', { expect: NO_TS })]))
    fixture.changeLeader(1)
    assert.deepEqual(fixture.outcomes.get(proposed), { type: 'undetermined' })
    assert.equal(fixture.outcomes.get(waiting)?.type, 'rejected')
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=1'])
  })

  it('proposes nothing while a split is in the log', () => {
    const fixture = new RegionFixture()
    fixture.submit(write([put('a', '1')]))
    const waiting = fixture.submit(write([put('a', '2', { expect: NO_TS })]))
    fixture.evaluator.freeze()
    fixture.settle()
    const notReady = { type: 'rejected', error: { reason: 'not-ready' } }
    assert.deepEqual(fixture.outcomes.get(waiting), notReady)
    assert.deepEqual(fixture.run(write([put('b', '1')])), notReady)
    assert.equal(fixture.proposals.length, 0)
    fixture.evaluator.unfreeze()
    assert.equal(fixture.result(write([put('c', '1')])).op, 'written')
    assert.deepEqual(pairs(fixture.read(scan(undefined))), ['a=1', 'c=1'])
  })

  it('rejects each waiting command once when a split starts, and keeps its byte limit', () => {
    const fixture = new RegionFixture()
    // The first command waits for a read, and the others for its latch.
    const big = write([put('hot', 'x'.repeat(1024 * 1024), { expect: timestamp(1n) })])
    for (let i = 0; i < 10; i++) fixture.submit(big)
    fixture.freeze()
    assert.deepEqual(new Set(fixture.outcomeCounts.values()), new Set([1]))
    fixture.evaluator.unfreeze()
    const rejected = (taskId: number) => fixture.outcomes.get(taskId)?.type === 'rejected'
    const accepted = Array.from({ length: 40 }, () => fixture.submit(big)).filter(
      (item) => !rejected(item),
    )
    assert.equal(accepted.length, 31, '32 MiB including the keys')
  })
})
