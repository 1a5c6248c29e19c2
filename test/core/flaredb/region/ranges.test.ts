/** Region commands that cover a key range: DeleteRange and MVCC garbage collection. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { composeTs, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import type { Timestamp } from '../../../../src/core/flaredb/region/types.ts'
import {
  checkTxn,
  commit,
  del,
  mutation,
  prewrite,
  put,
  rollback,
  scan,
  write,
} from './commands.ts'
import { bytesOf, RegionFixture, textOf } from './region-fixture.ts'

const keysOf = (fixture: RegionFixture, ts?: Timestamp): string[] => {
  const response = fixture.read(scan(ts))
  assert.ok(response.op === 'scan', response.op)
  return unpackRows(response.rows).map(({ key }) => textOf(key))
}

const deleteRange = (from: string, to: string, limit = 100) =>
  ({ op: 'delete-range', from: bytesOf(from), to: bytesOf(to), limit }) as const
const collect = (safePoint: Timestamp, limit = 100, from = EMPTY) =>
  ({ op: 'collect', safePoint, from, limit }) as const

describe('DeleteRange', () => {
  it('deletes only the visible keys of the range, up to the limit', () => {
    const fixture = new RegionFixture()
    for (const key of ['a', 'b', 'c', 'd', 'e']) fixture.result(write([put(key, key)]))
    fixture.result(write([del('c')]))
    const before = fixture.oracle.next()
    const first = fixture.result(deleteRange('b', 'e', 1))
    assert.ok(first.op === 'deleted' && first.keys === 1 && first.next !== undefined)
    const second = fixture.result(deleteRange(textOf(first.next), 'e'))
    assert.deepEqual(second, { op: 'deleted', keys: 1, next: undefined })
    assert.deepEqual(keysOf(fixture), ['a', 'e'])
    assert.deepEqual(keysOf(fixture, before), ['a', 'b', 'd', 'e'])
    assert.deepEqual(fixture.result(deleteRange('b', 'e')), {
      op: 'deleted',
      keys: 0,
      next: undefined,
    })
  })

  it('waits for a concurrent write to a scanned key and deletes it too', () => {
    const fixture = new RegionFixture()
    fixture.result(write([put('a', '1')]))
    const late = fixture.submit(write([put('a', '2')]))
    const taskId = fixture.submit(deleteRange('', ''))
    fixture.settle()
    for (const each of [late, taskId]) assert.equal(fixture.outcomes.get(each)?.type, 'result')
    assert.deepEqual(keysOf(fixture), [])
  })

  it('is blocked by locks, even on keys that do not exist yet', () => {
    const fixture = new RegionFixture()
    fixture.result(write([put('a', '1')]))
    fixture.result(prewrite(fixture.oracle.next(), 'b', [mutation('b', '1')]))
    assert.equal(fixture.result(deleteRange('', '')).op, 'locked')
    assert.equal(fixture.result(deleteRange('', 'b')).op, 'deleted')
  })

  it('does not miss a key whose lock becomes a version behind its scan', () => {
    const fixture = new RegionFixture()
    fixture.result(write(['b', 'c', 'd'].flatMap((key) => [0, 1, 2, 3].map((i) => del(key + i)))))
    const startTs = fixture.oracle.next()
    // The primary is in another region, and the transaction has been acknowledged.
    fixture.result(prewrite(startTs, 'primary', [mutation('a', '1')]))
    const taskId = fixture.submit(deleteRange('', '', 1))
    fixture.step(0)
    fixture.submit(commit(startTs, fixture.oracle.next(), ['a']))
    fixture.applyNext()
    fixture.settle()
    assert.partialDeepStrictEqual(fixture.outcomes.get(taskId), { result: { op: 'locked' } })
    assert.deepEqual(fixture.result(deleteRange('', '')), {
      op: 'deleted',
      keys: 1,
      next: undefined,
    })
  })
})

describe('GC', () => {
  it('drops unreadable versions and raises the safe point', () => {
    const fixture = new RegionFixture()
    for (let i = 0; i < 5; i++) fixture.result(write([put('a', `${i}`), put('b', `${i}`)]))
    fixture.result(write([del('b')]))
    const safePoint = fixture.oracle.next()
    const last = fixture.result(write([put('a', 'last')]))
    assert.ok(last.op === 'written')
    const before = fixture.replica.size
    const result = fixture.result(collect(safePoint))
    const kept = fixture.replica.size
    assert.deepEqual(result, {
      op: 'collected',
      rows: 10,
      next: undefined,
      dueTs: last.version,
      kept,
    })
    assert.equal(fixture.disk.versions().length, 2)
    assert.equal(fixture.replica.size.rows, before.rows - 10)
    assert.equal(fixture.replica.safePoint, safePoint)
    assert.deepEqual(keysOf(fixture, safePoint), ['a'])
    assert.equal(
      fixture.result(write([put('b', 'new', { expect: 0n as Timestamp })])).op,
      'written',
    )
  })

  it('waits for locks below the safe point to be resolved', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, 'a', [mutation('a', '1')]))
    const safePoint = fixture.oracle.next()
    const result = fixture.result(collect(safePoint))
    assert.ok(result.op === 'locked' && result.locks[0]?.startTs === startTs)
    fixture.oracle.advance(5000)
    fixture.result(checkTxn('a', startTs, fixture.oracle.next()))
    assert.equal(fixture.result(collect(safePoint)).op, 'collected')
    assert.deepEqual(fixture.disk.versions(), [], 'the rollback record is dropped too')
  })

  it('keeps a commit record for exactly the retention period', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, 'a', [mutation('a', '1'), mutation('b', '1')]))
    const ts = fixture.oracle.next()
    fixture.result(commit(startTs, ts, ['a', 'b']))
    fixture.result(write([del('a'), put('b', '2')]))
    const safePoint = fixture.oracle.next()
    const result = fixture.result(collect(safePoint))
    const dueTs = composeTs(physicalMs(ts) + 60 * 60 * 1000, 0)
    assert.deepEqual(result, { op: 'collected', rows: 3, next: undefined, dueTs, kept: undefined })
    assert.deepEqual(keysOf(fixture), ['b'])
    assert.equal(fixture.disk.versions().length, 2)
    const status = fixture.result(checkTxn('a', startTs, fixture.oracle.next()))
    assert.deepEqual(status, { op: 'txn-status', status: 'committed', commitTs: ts, ttlMs: 0 })
    const lateCopy = fixture.result(commit(startTs, ts, ['a', 'b']))
    assert.equal(lateCopy.op, 'undetermined', 'the record of b is gone, but it was not rolled back')
    assert.deepEqual(fixture.result(collect(safePoint)), {
      op: 'collected',
      rows: 0,
      next: undefined,
      dueTs,
      kept: fixture.replica.size,
    })
    fixture.oracle.advance(60 * 60 * 1000)
    assert.equal(fixture.result(collect(fixture.oracle.next())).op, 'collected')
    assert.equal(fixture.disk.versions().length, 1)
  })

  it('rejects prewrites below the safe point, so rollback records can be dropped', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    fixture.result(collect(fixture.oracle.next()))
    fixture.changeLeader(0)
    const late = fixture.result(prewrite(startTs, 'a', [mutation('a', '1')]))
    assert.equal(late.op, 'undetermined', 'the transaction may have committed long ago')
    assert.equal(fixture.result(rollback(startTs, ['a'])).op, 'undetermined')
    const onePhase = fixture.result(
      prewrite(startTs, 'a', [mutation('a', '1')], { onePhase: true }),
    )
    assert.equal(onePhase.op, 'undetermined')
    const status = fixture.result(checkTxn('a', startTs, fixture.oracle.next()))
    assert.ok(status.op === 'txn-status' && status.status === 'rolled-back')
    assert.deepEqual(fixture.disk.versions(), [])
  })
})
