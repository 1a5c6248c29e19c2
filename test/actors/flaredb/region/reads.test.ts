/** A region's read path: the order of lock checks, timestamps and waits for pending commands. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RegionLoad } from '../../../../src/actors/flaredb/region/load.ts'
import { type ReadCaller, Reads } from '../../../../src/actors/flaredb/region/reads.ts'
import { ReadIndexQueue } from '../../../../src/actors/raft-peer/read-index.ts'
import { VersionCache } from '../../../../src/core/flaredb/region/evaluate/version-cache.ts'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { NO_TS, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import type { QueryResult, RegionQuery } from '../../../../src/core/flaredb/region/types.ts'
import {
  commit,
  del,
  get,
  mutation,
  prewrite,
  put,
  rollback,
  scan,
  write,
} from '../../../core/flaredb/region/commands.ts'
import { RegionFixture, textOf } from '../../../core/flaredb/region/region-fixture.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'
import { UNUSED_CALLER } from '../../../support/unused.ts'

/** The read path of a fake leader. The test confirms read indexes and applies entries. */
class ReadHarness {
  readonly fixture = new RegionFixture()
  readonly results: QueryResult[] = []
  /** Evaluated commands that are not in the log yet. */
  unflushed = 0
  /** The number of background scans. */
  pages = 0
  readonly sampled: string[] = []
  readonly load: RegionLoad
  readonly #reads: Reads
  readonly #queue = new ReadIndexQueue()
  readonly #scans: (() => void)[] = []

  /** `setUp` runs under an earlier leader, so nothing that it writes is cached. */
  constructor(setUp?: (fixture: RegionFixture) => void) {
    const { fixture } = this
    setUp?.(fixture)
    fixture.changeLeader(0)
    const lastIndex = () => fixture.replica.appliedIndex + fixture.proposals.length - this.unflushed
    const replica = new ScriptedReplica(fixture.replica, { region: { pageRows: 1000 } })
    const { context, raftPeer, raft, load } = replica
    Object.defineProperty(raft.core.log, 'lastIndex', { get: lastIndex })
    context.read = (key) => fixture.disk.read(key)
    context.scan = (range, limit, onPage) => {
      const all = fixture.disk.range(range)
      const page = { rows: all.slice(0, limit.rows), more: all.length > limit.rows }
      this.#scans.push(() => onPage(page))
    }
    raftPeer.leaseRead = (read) => this.#queue.add(read)
    raftPeer.awaitApplied = (index, read) => this.#queue.addAt(index, read)
    load.sampleKey = (key) => this.sampled.push(textOf(key))
    this.load = load
    const leadership = {
      evaluator: fixture.evaluator,
      checkServing: () => undefined,
      get oracleMs() {
        return physicalMs(fixture.oracle.next())
      },
    }
    const evaluate = () => {
      this.unflushed = 0
    }
    this.#reads = new Reads(replica, leadership, { evaluate })
  }

  ask(query: RegionQuery): void {
    const { epoch } = this.fixture.replica.descriptor
    const caller: ReadCaller = { ...UNUSED_CALLER, replyNow: (result) => this.results.push(result) }
    this.#reads.onRead({ epoch, query }, caller)
  }

  /** Confirms the read index of all reads so far. */
  confirm(index = this.fixture.replica.appliedIndex): void {
    this.#queue.onConfirmed(this.#queue.startBatch() ?? 0, index)
    this.#runReads()
  }

  /** Gets the latest values. `meanwhile` runs after the disk was read, before its page arrives. */
  get(keys: readonly string[], meanwhile?: () => void): string[] {
    this.ask(get(undefined, ...keys))
    this.#queue.onConfirmed(this.#queue.startBatch() ?? 0, 0)
    this.#queue.onApplied(0, Infinity)
    meanwhile?.()
    while (this.#scans.length > 0) this.#runReads()
    return this.takeResult()
  }

  applyNext(): void {
    this.fixture.applyNext()
    this.#runReads()
  }

  /** Drains the responses and formats the first one. */
  takeResult(): string[] {
    const [result] = this.results.splice(0)
    if (result === undefined) return []
    if (result.op !== 'get' && result.op !== 'scan') return [result.op]
    const rows = result.op === 'get' ? result.rows : unpackRows(result.rows)
    return rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)
  }

  #runReads(): void {
    this.#queue.onApplied(this.fixture.replica.appliedIndex, Infinity)
    for (const deliverPage of this.#scans.splice(0)) {
      this.pages += 1
      deliverPage()
    }
  }
}

test('a latest read sees a transaction whose commit was acknowledged before it arrived', () => {
  for (const query of [get(undefined, 'b'), scan(undefined)]) {
    const harness = new ReadHarness()
    const { fixture } = harness
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, 'elsewhere', [mutation('b', 'new')]))
    // The primary key has committed in another region.
    const committed = fixture.oracle.next()
    harness.ask(query)
    fixture.result(commit(startTs, committed, ['b']))
    harness.confirm()
    assert.deepEqual(harness.takeResult(), ['b=new'])
  }
})

test('a lock that exists when a read begins blocks it', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  fixture.result(prewrite(fixture.oracle.next(), 'b', [mutation('b', 'new')]))
  harness.ask(get(undefined, 'b'))
  harness.confirm()
  assert.deepEqual(harness.takeResult(), ['locked'])
})

test('a read waits for a write at or below its timestamp that is not in the log yet', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  fixture.submit(write([put('a', '1')]))
  const readTs = fixture.oracle.next()
  harness.unflushed = 1
  harness.ask(scan(readTs))
  harness.confirm()
  assert.deepEqual(harness.results, [], 'the read waits')
  harness.applyNext()
  assert.deepEqual(harness.takeResult(), ['a=1'])
})

test('a waiting read does not see writes that arrive after it began', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  fixture.submit(write([put('a', '1')]))
  harness.ask(scan(fixture.oracle.next()))
  harness.confirm()
  fixture.submit(write([put('b', '2')]))
  harness.applyNext()
  harness.applyNext()
  assert.deepEqual(harness.takeResult(), ['a=1'])
})

test('a lock that is applied while a read waits blocks it if it may commit below the read', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  const [startTs, early] = [fixture.oracle.next(), fixture.oracle.next()]
  fixture.read(scan(fixture.oracle.next()))
  fixture.submit(write([put('a', '1')]), early)
  fixture.submit(prewrite(startTs, 'b', [mutation('b', 'new')]))
  fixture.applyNext()
  harness.ask(scan(undefined))
  harness.confirm()
  assert.deepEqual(harness.results, [], 'the read waits')
  harness.applyNext()
  assert.deepEqual(harness.takeResult(), ['locked'])
})

test('a read waits until its read index is applied', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  fixture.submit(write([put('a', '1')]))
  harness.ask({ op: 'get', keys: [put('a', '').key], readTs: undefined, bypassTxns: [] })
  harness.confirm(fixture.replica.appliedIndex + 1)
  assert.deepEqual(harness.results, [])
  harness.applyNext()
  assert.deepEqual(harness.takeResult(), ['a=1'])
})

test('a cached latest version is read without a scan, an older version with one', () => {
  const harness = new ReadHarness()
  const { fixture } = harness
  fixture.result(write([put('a', 'old')]))
  assert.deepEqual(harness.get(['a']), ['a=old'])
  assert.equal(harness.pages, 1, 'the first get of a key scans')
  const before = fixture.oracle.next()
  fixture.result(write([put('a', 'new')]))
  harness.ask(get(undefined, 'a'))
  harness.confirm()
  assert.deepEqual(harness.takeResult(), ['a=new'])
  assert.equal(harness.pages, 1)
  harness.ask(get(before, 'a'))
  harness.confirm()
  assert.deepEqual(harness.takeResult(), ['a=old'])
  assert.equal(harness.pages, 2)
})

test('only the first get of a key scans, whether or not it exists', () => {
  const harness = new ReadHarness((fixture) => fixture.result(write([put('a', '1')])))
  for (let i = 0; i < 3; i++) assert.deepEqual(harness.get(['a', 'b']), ['a=1'])
  assert.equal(harness.pages, 2)
})

test('every key of a get counts towards the load', () => {
  const harness = new ReadHarness()
  harness.get(['a', 'b', 'a'])
  assert.deepEqual([harness.load.reads, harness.sampled], [3, ['a', 'b', 'a']])
})

test('a get does not cache a version that a write replaced during its scan', () => {
  for (const evictions of [0, 2]) {
    const harness = new ReadHarness((fixture) => fixture.result(write([put('a', 'old')])))
    const { fixture } = harness
    const overwrite = (): void => {
      fixture.result(write([put('a', 'new')]))
      const otherRegion = new VersionCache(NO_TS, fixture.cacheBudget)
      for (let i = 0; i < evictions; i++) fixture.cacheBudget.charge(otherRegion, 2 ** 30)
    }
    assert.deepEqual(harness.get(['a'], overwrite), ['a=old'])
    assert.deepEqual(harness.get(['a']), ['a=new'])
  }
})

test('a get does not cache a page that ends before the newest value', () => {
  const harness = new ReadHarness((fixture) => {
    fixture.result(write([put('a', '1')]))
    for (let i = 0; i < 9; i++) fixture.result(rollback(fixture.oracle.next(), ['a']))
  })
  for (let i = 0; i < 2; i++) assert.deepEqual(harness.get(['a']), ['a=1'])
})

test('a get of a deleted key with a long history is independent of the next possible key', () => {
  const harness = new ReadHarness((fixture) => {
    for (let i = 0; i < 9; i++) fixture.result(write([put('a', 'old'), put('a\0', 'next')]))
    fixture.result(write([del('a')]))
  })
  assert.deepEqual(harness.get(['a']), [])
  assert.deepEqual(harness.get(['a\0']), ['a\0=next'])
})
