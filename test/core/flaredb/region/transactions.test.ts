/** Percolator transactions in one region: prewrite, commit, status checks and locks. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { peerId } from '../../../../src/base/ids.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { regionId, type Timestamp, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import {
  checkTxn,
  commit,
  get,
  mutation,
  prewrite,
  put,
  rollback,
  scan,
  write,
} from './commands.ts'
import { bytesOf, RegionFixture, textOf } from './region-fixture.ts'

const values = (fixture: RegionFixture, ts?: Timestamp): string[] => {
  const response = fixture.read(scan(ts))
  assert.ok(response.op === 'scan', response.op)
  return unpackRows(response.rows).map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)
}

/** Starts a transaction and prewrites these keys. */
function prewriteKeys(fixture: RegionFixture, ...keys: string[]): Timestamp {
  const startTs = fixture.oracle.next()
  const primary = keys[0] as string
  const mutations = keys.map((key) => mutation(key, `of ${primary}`))
  const result = fixture.result(prewrite(startTs, primary, mutations))
  assert.ok(result.op === 'prewritten' && result.committed === undefined)
  return startTs
}

/** Starts a commit that needs more than one entry. */
function startLargeCommit(...keys: string[]): { fixture: RegionFixture; taskId: number } {
  const fixture = new RegionFixture()
  const startTs = fixture.oracle.next()
  for (const key of keys) {
    fixture.result(prewrite(startTs, keys[0] as string, [mutation(key, 'x'.repeat(1024 * 1024))]))
  }
  return { fixture, taskId: fixture.submit(commit(startTs, fixture.oracle.next(), keys)) }
}

describe('Prewrite', () => {
  it('locks its keys and is idempotent', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a', 'b')
    const retried = fixture.result(
      prewrite(startTs, 'a', [mutation('a', 'of a'), mutation('b', 'of a')]),
    )
    assert.ok(retried.op === 'prewritten' && retried.committed === undefined)
    assert.equal(fixture.replica.locks.size, 2)
    fixture.replica.locks.checkInvariants()
  })

  it('is blocked by other locks and conflicts with writes after its start', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    const other = prewriteKeys(fixture, 'a')
    const result = fixture.result(prewrite(startTs, 'b', [mutation('b', '1'), mutation('a', '1')]))
    assert.ok(result.op === 'locked' && result.locks[0]?.startTs === other)
    const ts = fixture.oracle.next()
    fixture.result(commit(other, ts, ['a']))
    const late = fixture.result(prewrite(startTs, 'b', [mutation('b', '1'), mutation('a', '1')]))
    const reason = 'newer-version'
    assert.deepEqual(late, { op: 'conflict', key: bytesOf('a'), reason, version: ts })
    assert.equal(fixture.replica.locks.size, 0)
  })

  it('does not conflict with a commit at exactly its start timestamp', () => {
    const fixture = new RegionFixture()
    const reader = fixture.oracle.next()
    fixture.read(scan(reader))
    const taskId = fixture.submit(write([put('a', '1')]), timestamp(reader - 1n))
    fixture.settle()
    const outcome = fixture.outcomes.get(taskId)
    assert.ok(outcome?.type === 'result' && outcome.result.op === 'written')
    const startTs = outcome.result.version
    const result = fixture.result(prewrite(startTs, 'a', [mutation('a', '2')]))
    assert.ok(result.op === 'prewritten' && result.committed === undefined)
    // The rollback flags the existing version instead of replacing it.
    assert.equal(fixture.result(rollback(startTs, ['a'])).op, 'rolled-back')
    assert.deepEqual(values(fixture), ['a=1'])
    const late = fixture.result(prewrite(startTs, 'a', [mutation('a', '2')]))
    assert.ok(late.op === 'conflict' && late.reason === 'rolled-back')
    fixture.changeLeader(0)
    const afterwards = fixture.result(prewrite(startTs, 'a', [mutation('a', '2')]))
    assert.ok(afterwards.op === 'conflict' && afterwards.reason === 'rolled-back')
    assert.deepEqual(values(fixture), ['a=1'])
  })

  it('returns a minCommitTs above all earlier reads', () => {
    const fixture = new RegionFixture()
    const [startTs, early] = [fixture.oracle.next(), fixture.oracle.next()]
    values(fixture, fixture.oracle.next())
    fixture.submit(write([put('a', '1')]), early)
    fixture.settle()
    const seen = fixture.evaluator.beginRead(scan(undefined))
    const ts = fixture.oracle.next()
    assert.equal(
      seen.readTs,
      ts,
      'a version is one above the last issued timestamp, which the oracle issues next',
    )
    const first = fixture.result(prewrite(startTs, 'b', [mutation('b', '1')]))
    assert.ok(first.op === 'prewritten' && first.minCommitTs === ts + 1n)
    const retried = fixture.result(prewrite(startTs, 'b', [mutation('b', '1'), mutation('c', '1')]))
    assert.ok(retried.op === 'prewritten' && retried.minCommitTs === ts + 1n)
    const low = fixture.result(commit(startTs, ts, ['b']))
    assert.ok(low.op === 'conflict' && low.reason === 'commit-too-low')
    assert.deepEqual(fixture.result(commit(startTs, fixture.oracle.next(), ['b', 'c'])), {
      op: 'committed',
    })
  })

  it('blocks reads at an unissued timestamp, which it might commit at', () => {
    const fixture = new RegionFixture()
    const [startTs, early] = [fixture.oracle.next(), fixture.oracle.next()]
    values(fixture, fixture.oracle.next())
    fixture.submit(write([put('a', '1')]), early)
    fixture.submit(prewrite(startTs, 'b', [mutation('b', '1')]))
    fixture.applyNext()
    assert.equal(fixture.evaluator.beginRead(scan(undefined)).wait, true)
    assert.equal(fixture.evaluator.beginRead(scan(fixture.oracle.next())).wait, false)
  })

  it('rejects an insert of an existing key but not of a deleted one', () => {
    const fixture = new RegionFixture()
    const { version } = fixture.result(write([put('a', '1')])) as { version: Timestamp }
    const insert = { key: bytesOf('a'), action: 'insert', value: EMPTY } as const
    const result = fixture.result(prewrite(fixture.oracle.next(), 'a', [insert]))
    assert.deepEqual(result, { op: 'conflict', key: bytesOf('a'), reason: 'exists', version })
    fixture.result(write([{ ...put('a', ''), action: 'delete' }]))
    const startTs = fixture.oracle.next()
    assert.equal(fixture.result(prewrite(startTs, 'a', [insert])).op, 'prewritten')
    fixture.result(commit(startTs, fixture.oracle.next(), ['a']))
    assert.deepEqual(values(fixture), ['a='])
  })

  it('commits a delayed delete above an insert or a compare-and-set that has failed on the key', () => {
    const insert = { key: bytesOf('a'), action: 'insert', value: EMPTY } as const
    const attempts = [
      (ts: Timestamp) => prewrite(ts, 'a', [insert]),
      () => write([put('a', '2', { expect: timestamp(0n) })]),
    ]
    for (const attempt of attempts) {
      const fixture = new RegionFixture()
      fixture.result(write([put('a', '1')]))
      const [deleteTs, seenTs] = [fixture.oracle.next(), fixture.oracle.next()]
      assert.match(fixture.result(attempt(seenTs)).op, /conflict|mismatch/)
      fixture.submit(write([{ ...put('a', ''), action: 'delete' }]), deleteTs)
      fixture.settle()
      assert.deepEqual(values(fixture, seenTs), ['a=1'])
      assert.deepEqual(values(fixture, fixture.oracle.next()), [])
    }
  })

  it('commits in one phase if one region has all the keys', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    const onePhaseCommit = prewrite(startTs, 'a', [mutation('a', '1'), mutation('b', '1')], {
      onePhase: true,
    })
    const result = fixture.result(onePhaseCommit)
    assert.ok(result.op === 'prewritten' && result.committed !== undefined)
    assert.ok(result.committed > startTs)
    assert.equal(fixture.replica.locks.size, 0)
    assert.deepEqual(values(fixture), ['a=1', 'b=1'])
    fixture.changeLeader(0)
    assert.deepEqual(fixture.result(onePhaseCommit), result, 'a duplicate returns the same commit')
    assert.deepEqual(fixture.result(rollback(startTs, ['a'])), {
      op: 'conflict',
      key: bytesOf('a'),
      reason: 'committed',
      version: result.committed,
    })
  })

  it('protects a lock-only key from other writers', () => {
    const fixture = new RegionFixture()
    fixture.result(write([put('a', '1')]))
    const startTs = fixture.oracle.next()
    const other = fixture.oracle.next()
    const lock = { key: bytesOf('a'), action: 'lock', value: EMPTY } as const
    fixture.result(prewrite(startTs, 'a', [lock, mutation('b', '2')]))
    fixture.result(commit(startTs, fixture.oracle.next(), ['a', 'b']))
    assert.deepEqual(values(fixture), ['a=1', 'b=2'])
    const result = fixture.result(prewrite(other, 'a', [mutation('a', '3')]))
    assert.ok(result.op === 'conflict' && result.reason === 'newer-version')
  })
})

describe('Commit', () => {
  it('commits locked keys and is idempotent across a leader change', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a', 'b')
    const ts = fixture.oracle.next()
    assert.deepEqual(fixture.result(commit(startTs, ts, ['a', 'b'])), { op: 'committed' })
    assert.deepEqual(fixture.result(commit(startTs, ts, ['a', 'b'])), { op: 'committed' })
    fixture.changeLeader(0)
    assert.deepEqual(fixture.result(commit(startTs, ts, ['b', 'a'])), { op: 'committed' })
    assert.deepEqual(values(fixture, ts), ['a=of a', 'b=of a'])
    assert.deepEqual(values(fixture, timestamp(ts - 1n)), [])
  })

  it('fails for keys that were rolled back or never locked', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a')
    fixture.result(rollback(startTs, ['a']))
    for (const unlocked of [startTs, fixture.oracle.next()]) {
      const result = fixture.result(commit(unlocked, fixture.oracle.next(), ['a']))
      assert.ok(result.op === 'conflict' && result.reason === 'rolled-back')
    }
    assert.deepEqual(values(fixture), [])
  })

  it('spreads a large transaction over several entries', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const key of keys) {
      fixture.result(prewrite(startTs, 'a', [mutation(key, 'x'.repeat(900_000))]))
    }
    const taskId = fixture.submit(commit(startTs, fixture.oracle.next(), keys))
    let entries = 0
    for (; fixture.proposals.length > 0; entries++) fixture.applyNext()
    assert.equal(entries, 3)
    assert.deepEqual(fixture.outcomes.get(taskId), { type: 'result', result: { op: 'committed' } })
    assert.equal(fixture.replica.locks.size, 0)
  })

  it('is undetermined rather than rejected once partly applied', () => {
    const split: RegionEntry = {
      type: 'split',
      epoch: { version: 1, confVer: 1 },
      driverEpoch: 0,
      keys: [bytesOf('m')],
      children: [{ region: regionId(8), peers: [peerId(2)] }],
      sizes: [],
    }
    const interruptions: Record<string, (fixture: RegionFixture) => void> = {
      'the proposal is dropped': (fixture) => fixture.dropNext(),
      'leadership is lost': (fixture) => fixture.changeLeader(0),
      'the region is split': (fixture) => {
        fixture.apply(split)
        fixture.applyNext()
      },
    }
    for (const [name, interrupt] of Object.entries(interruptions)) {
      const { fixture, taskId } = startLargeCommit('a', 'b', 'c')
      fixture.applyNext()
      interrupt(fixture)
      assert.deepEqual(fixture.outcomes.get(taskId), { type: 'undetermined' }, name)
    }
    const { fixture, taskId } = startLargeCommit('a', 'b', 'c')
    fixture.freeze()
    fixture.applyNext()
    assert.deepEqual(fixture.outcomes.get(taskId), { type: 'undetermined' }, 'a split is proposed')
  })

  it('must be above every reader that bypassed the lock', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a')
    const early = fixture.oracle.next()
    const reader = fixture.oracle.next()
    const check = checkTxn('a', startTs, fixture.oracle.next(), reader)
    assert.deepEqual(fixture.result(check), {
      op: 'txn-status',
      status: 'alive',
      commitTs: undefined,
      ttlMs: 3000,
    })
    const response = fixture.read({ ...scan(reader), bypassTxns: [startTs] })
    assert.ok(response.op === 'scan' && response.rows.count === 0)
    const low = fixture.result(commit(startTs, early, ['a']))
    assert.ok(low.op === 'conflict' && low.reason === 'commit-too-low')
    assert.ok(low.version === reader + 1n)
    assert.equal(fixture.result(commit(startTs, fixture.oracle.next(), ['a'])).op, 'committed')
    assert.deepEqual(values(fixture, reader), [])
  })
})

describe('CheckTxnStatus', () => {
  it('rolls back an expired lock unless a heartbeat extended it', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a')
    const alive = { op: 'txn-heartbeat', primary: bytesOf('a'), startTs, ttlMs: 10_000 } as const
    fixture.oracle.advance(2_900)
    assert.ok(statusOf(fixture, startTs) === 'alive')
    assert.ok(fixture.result(alive).op === 'txn-status')
    fixture.oracle.advance(6_000)
    assert.ok(statusOf(fixture, startTs) === 'alive')
    fixture.oracle.advance(2_000)
    assert.ok(statusOf(fixture, startTs) === 'rolled-back')
    assert.equal(fixture.replica.locks.size, 0)
    const result = fixture.result(alive)
    assert.ok(result.op === 'txn-status' && result.status === 'rolled-back')
  })

  it('rolls back an unknown transaction, so that a late prewrite fails', () => {
    const fixture = new RegionFixture()
    const startTs = fixture.oracle.next()
    assert.equal(statusOf(fixture, startTs), 'rolled-back')
    const result = fixture.result(prewrite(startTs, 'a', [mutation('a', '1')]))
    assert.ok(result.op === 'conflict' && result.reason === 'rolled-back')
    const onePhase = fixture.result(
      prewrite(startTs, 'a', [mutation('a', '1')], { onePhase: true }),
    )
    assert.ok(onePhase.op === 'conflict' && onePhase.reason === 'rolled-back')
  })

  it('does not roll back a secondary lock', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a', 'b')
    fixture.oracle.advance(60_000)
    const result = fixture.result(checkTxn('b', startTs, fixture.oracle.next()))
    assert.ok(result.op === 'txn-status' && result.status === 'alive')
    assert.equal(fixture.replica.locks.size, 2)
  })

  it('returns the commit timestamp of a committed transaction', () => {
    const fixture = new RegionFixture()
    const startTs = prewriteKeys(fixture, 'a')
    const ts = fixture.oracle.next()
    fixture.result(commit(startTs, ts, ['a']))
    fixture.changeLeader(0)
    const result = fixture.result(checkTxn('a', startTs, fixture.oracle.next()))
    assert.deepEqual(result, { op: 'txn-status', status: 'committed', commitTs: ts, ttlMs: 0 })
  })
})

describe('Locks', () => {
  it('block reads of the latest value and reads that they may commit below', () => {
    const fixture = new RegionFixture()
    const before = fixture.oracle.next()
    const startTs = prewriteKeys(fixture, 'b')
    const reader = fixture.oracle.next()
    const fromLockedKey = { from: bytesOf('b') }
    for (const query of [
      scan(undefined, fromLockedKey),
      scan(reader, fromLockedKey),
      scan(reader, { to: bytesOf('b\0'), reverse: true }),
      get(reader, 'a', 'b'),
      get(undefined, 'b'),
    ]) {
      const response = fixture.read(query)
      assert.ok(response.op === 'locked' && response.locks[0]?.startTs === startTs)
    }
    for (const query of [scan(before), get(reader, 'a'), scan(undefined, { to: bytesOf('b') })]) {
      const response = fixture.read(query)
      assert.ok(response.op === 'scan' ? response.next === undefined : response.op === 'get')
    }
  })

  it("end a scan's page just before them", () => {
    const fixture = new RegionFixture()
    for (const key of ['a', 'c', 'd', 'f']) fixture.result(write([put(key, '1')]))
    prewriteKeys(fixture, 'b')
    prewriteKeys(fixture, 'e')
    const page = (change: Parameters<typeof scan>[1]): [string, string | undefined] => {
      const response = fixture.read(scan(undefined, change))
      if (response.op !== 'scan') return [response.op, undefined]
      const keys = unpackRows(response.rows)
        .map(({ key }) => textOf(key))
        .join('')
      return [keys, response.next && textOf(response.next)]
    }
    assert.deepEqual(page({}), ['a', 'b'])
    assert.deepEqual(page({ from: bytesOf('b') }), ['locked', undefined])
    assert.deepEqual(page({ from: bytesOf('b\0') }), ['cd', 'e'])
    assert.deepEqual(page({ from: bytesOf('b\0'), limit: 1 }), ['c', 'c\0'])
    assert.deepEqual(page({ from: bytesOf('e\0') }), ['f', undefined])
    assert.deepEqual(page({ reverse: true }), ['f', 'e\0'])
    assert.deepEqual(page({ reverse: true, to: bytesOf('e\0') }), ['locked', undefined])
    assert.deepEqual(page({ reverse: true, to: bytesOf('e') }), ['dc', 'b\0'])
    assert.deepEqual(page({ reverse: true, to: bytesOf('b') }), ['a', undefined])
    const rest = { from: bytesOf('b\0'), to: EMPTY, readTs: undefined, bypassTxns: [] }
    const response = fixture.read({ op: 'checksum', ...rest })
    assert.ok(response.op === 'checksum' && response.rows === 2)
    assert.deepEqual(response.next, bytesOf('e'))
  })

  it('are listed page by page for resolution', () => {
    const fixture = new RegionFixture()
    const starts = ['a', 'b', 'c', 'd'].map((key) => prewriteKeys(fixture, key))
    const query = { op: 'locks', from: EMPTY, to: EMPTY, before: starts[2] as Timestamp } as const
    const first = fixture.read({ ...query, limit: 2 })
    assert.ok(first.op === 'locks' && first.next !== undefined)
    assert.deepEqual(
      first.locks.map(({ startTs }) => startTs),
      starts.slice(0, 2),
    )
    const second = fixture.read({ ...query, from: first.next, limit: 5 })
    assert.ok(second.op === 'locks' && second.next === undefined)
    assert.deepEqual(
      second.locks.map(({ startTs }) => startTs),
      [starts[2]],
    )
  })
})

function statusOf(fixture: RegionFixture, startTs: Timestamp): string {
  const result = fixture.result(checkTxn('a', startTs, fixture.oracle.next()))
  assert.ok(result.op === 'txn-status')
  return result.status
}
