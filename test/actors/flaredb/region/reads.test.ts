/** When a region's read checks locks and gets its timestamp, and which commands it waits for. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Commands } from '../../../../src/actors/flaredb/region/commands.ts'
import type { Leadership } from '../../../../src/actors/flaredb/region/leadership.ts'
import { type ReadCaller, Reads } from '../../../../src/actors/flaredb/region/reads.ts'
import type { Replica } from '../../../../src/actors/flaredb/region/replica.ts'
import { type PendingRead, ReadIndexQueue } from '../../../../src/actors/raft-host/read-index.ts'
import type { Bytes } from '../../../../src/base/bytes.ts'
import { unpackRows } from '../../../../src/core/flaredb/region/packed-rows.ts'
import { physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import type { QueryResult, RegionQuery } from '../../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Page } from '../../../../src/storage/store.ts'
import {
  commit,
  get,
  mutation,
  prewrite,
  put,
  scan,
  write,
} from '../../../core/flaredb/region/commands.ts'
import { RegionBed, textOf } from '../../../core/flaredb/region/region-bed.ts'

/** The read path of a fake leader. The test confirms read indexes and applies entries. */
class Bench {
  readonly bed = new RegionBed()
  readonly answers: QueryResult[] = []
  /** Evaluated commands that are not in the log yet. */
  unflushed = 0
  /** The number of background scans. */
  pages = 0
  readonly #reads: Reads
  readonly #queue = new ReadIndexQueue()
  readonly #scans: (() => void)[] = []

  constructor() {
    const { bed } = this
    const lastIndex = () => bed.replica.appliedIndex + bed.proposals.length - this.unflushed
    const log = Object.defineProperty({}, 'lastIndex', { get: lastIndex })
    const replica = {
      context: {
        nowMs: 0,
        read: (key: Bytes) => bed.disk.read(key),
        scan: (range: KeyRange, _limit: object, onPage: (page: Page) => void) =>
          this.#scans.push(() => onPage({ rows: bed.disk.range(range), more: false })),
      },
      host: {
        pendingReads: 0,
        readIndex: (read: PendingRead) => this.#queue.add(read),
        awaitApplied: (index: number, read: PendingRead) => this.#queue.addAt(index, read),
      },
      options: { limits: { maxWaiting: 10, requestTimeoutMs: 1000 } },
      raft: { core: { log } },
      load: { sampleKey() {} },
      state: bed.replica,
      descriptor: bed.replica.descriptor,
      data: bed.disk.keys,
      checkMode() {},
      checkEpoch() {},
    } as unknown as Replica
    const leadership = {
      evaluator: bed.evaluator,
      checkServing() {},
      get oracleMs() {
        return physicalMs(bed.oracle.draw())
      },
    } as unknown as Leadership
    const evaluate = () => {
      this.unflushed = 0
    }
    this.#reads = new Reads(replica, leadership, { evaluate } as unknown as Commands)
  }

  ask(query: RegionQuery): void {
    const { epoch } = this.bed.replica.descriptor
    const caller = {
      replyNow: (answer: QueryResult) => this.answers.push(answer),
      rejectNow: assert.fail,
    }
    this.#reads.onRead({ kind: 'read', epoch, query }, caller as unknown as ReadCaller)
  }

  /** Confirms the read index of all reads so far. */
  confirm(index = this.bed.replica.appliedIndex): void {
    this.#queue.onConfirmed(this.#queue.startBatch() ?? 0, index)
    this.#runReads()
  }

  applyNext(): void {
    this.bed.applyNext()
    this.#runReads()
  }

  /** Removes the answers and formats the first one. */
  takeResult(): string[] {
    const [answer] = this.answers.splice(0)
    if (answer === undefined) return []
    if (answer.op !== 'get' && answer.op !== 'scan') return [answer.op]
    const rows = answer.op === 'get' ? answer.rows : unpackRows(answer.rows)
    return rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)
  }

  #runReads(): void {
    this.#queue.onApplied(this.bed.replica.appliedIndex)
    for (const deliverPage of this.#scans.splice(0)) {
      this.pages += 1
      deliverPage()
    }
  }
}

test('a latest read sees a transaction whose commit was acknowledged before it arrived', () => {
  for (const query of [get(undefined, 'b'), scan(undefined)]) {
    const bench = new Bench()
    const { bed } = bench
    const start = bed.oracle.draw()
    bed.result(prewrite(start, 'elsewhere', [mutation('b', 'new')]))
    // The primary key has committed in another region.
    const committed = bed.oracle.draw()
    bench.ask(query)
    bed.result(commit(start, committed, ['b']))
    bench.confirm()
    assert.deepEqual(bench.takeResult(), ['b=new'])
  }
})

test('a lock that exists when a read begins blocks it', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.result(prewrite(bed.oracle.draw(), 'b', [mutation('b', 'new')]))
  bench.ask(get(undefined, 'b'))
  bench.confirm()
  assert.deepEqual(bench.takeResult(), ['locked'])
})

test('a read waits for a write at or below its timestamp that is not in the log yet', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  const at = bed.oracle.draw()
  bench.unflushed = 1
  bench.ask(scan(at))
  bench.confirm()
  assert.deepEqual(bench.answers, [], 'the read waits')
  bench.applyNext()
  assert.deepEqual(bench.takeResult(), ['a=1'])
})

test('a waiting read does not see writes that arrive after it began', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  bench.ask(scan(bed.oracle.draw()))
  bench.confirm()
  bed.submit(write([put('b', '2')]))
  bench.applyNext()
  bench.applyNext()
  assert.deepEqual(bench.takeResult(), ['a=1'])
})

test('a lock that is applied while a read waits blocks it if it may commit below the read', () => {
  const bench = new Bench()
  const { bed } = bench
  const [start, early] = [bed.oracle.draw(), bed.oracle.draw()]
  bed.read(scan(bed.oracle.draw()))
  bed.submit(write([put('a', '1')]), early)
  bed.submit(prewrite(start, 'b', [mutation('b', 'new')]))
  bed.applyNext()
  bench.ask(scan(undefined))
  bench.confirm()
  assert.deepEqual(bench.answers, [], 'the read waits')
  bench.applyNext()
  assert.deepEqual(bench.takeResult(), ['locked'])
})

test('a read waits until its read index is applied', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  bench.ask({ op: 'get', keys: [put('a', '').key], at: undefined, bypassTxns: [] })
  bench.confirm(bed.replica.appliedIndex + 1)
  assert.deepEqual(bench.answers, [])
  bench.applyNext()
  assert.deepEqual(bench.takeResult(), ['a=1'])
})

test('a cached latest version is read without a scan, an older version with one', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.result(write([put('a', 'old')]))
  const before = bed.oracle.draw()
  bed.result(write([put('a', 'new')]))
  bench.ask(get(undefined, 'a'))
  bench.confirm()
  assert.deepEqual(bench.takeResult(), ['a=new'])
  assert.equal(bench.pages, 0)
  bench.ask(get(before, 'a'))
  bench.confirm()
  assert.deepEqual(bench.takeResult(), ['a=old'])
  assert.equal(bench.pages, 1)
})
