/** When a read of a region looks at locks and takes its timestamp, and what it waits for. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Commands } from '../../src/actors/flaredb/region/commands.ts'
import { Heat } from '../../src/actors/flaredb/region/heat.ts'
import type { Leadership } from '../../src/actors/flaredb/region/leadership.ts'
import { Reads } from '../../src/actors/flaredb/region/reads.ts'
import type { Replica } from '../../src/actors/flaredb/region/replica.ts'
import type { Bytes } from '../../src/base/bytes.ts'
import { nodeName } from '../../src/base/ids.ts'
import { unpackRows } from '../../src/core/region/packed-rows.ts'
import { physicalMs } from '../../src/core/region/timestamps.ts'
import type { RegionAnswer, RegionQuery } from '../../src/core/region/types.ts'
import type { Context, Question } from '../../src/runtime/actor.ts'
import { address } from '../../src/runtime/address.ts'
import type { Message } from '../../src/runtime/message.ts'
import type { KeyRange } from '../../src/storage/store.ts'
import type { RegionReadDone } from '../../src/wire/messages/region.ts'
import { commit, get, mutation, prewrite, put, scan, write } from '../core/region/commands.ts'
import { RegionBed, textOf } from '../core/region/region-bed.ts'

const HERE = address(nodeName('n1'), 'region', '7')
const QUESTION: Question = { from: HERE, id: 1, life: 1 } as unknown as Question

/** The reads of a leader whose read indexes are confirmed when the test says so. */
class Bench {
  readonly bed = new RegionBed()
  readonly reads: Reads
  readonly answers: RegionAnswer[] = []
  /** Proposals that the turn has not brought into the log yet. */
  unflushed = 0
  /** Pages that were read off the thread. */
  pages = 0
  #scans: { readonly range: KeyRange; readonly tag: string }[] = []
  #token = 0

  constructor() {
    const { bed } = this
    const lastIndex = () => bed.replica.appliedIndex + bed.proposals.length - this.unflushed
    const log = Object.defineProperty({}, 'lastIndex', { get: lastIndex })
    const replica = {
      options: { limits: { maxWaiting: 10, requestTimeoutMs: 1000 } },
      raft: { core: { log }, step: () => {} },
      state: bed.replica,
      descriptor: bed.replica.descriptor,
      data: bed.disk.keys,
      whole: true,
      flushSoon: () => {},
    } as unknown as Replica
    const leadership = {
      evaluator: bed.evaluator,
      refusal: () => undefined,
      clockMs: () => physicalMs(bed.oracle.draw()),
    } as unknown as Leadership
    const commands = { run: () => this.#propose() } as unknown as Commands
    this.reads = new Reads(replica, leadership, commands, new Heat(0))
  }

  ask(query: RegionQuery): void {
    const epoch = this.bed.replica.descriptor.epoch
    this.reads.take({ kind: 'region.read', epoch, query }, QUESTION, this.#context)
    this.reads.flush()
    this.#token += 1
  }

  /** A quorum has said that this peer leads. */
  confirm(index = this.bed.replica.appliedIndex): void {
    this.reads.confirmed(this.#token, index, this.#context)
    this.#page()
  }

  applyNext(): void {
    this.bed.applyNext()
    this.reads.applied(this.#context)
    this.#page()
  }

  get told(): string[] {
    const [answer] = this.answers.splice(0)
    if (answer === undefined) return []
    if (answer.op !== 'get' && answer.op !== 'scan') return [answer.op]
    const rows = answer.op === 'get' ? answer.rows : unpackRows(answer.rows)
    return rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)
  }

  #propose(): void {
    this.unflushed = 0
  }

  #page(): void {
    for (const { range, tag } of this.#scans.splice(0)) {
      this.pages += 1
      this.reads.page(tag, this.bed.disk.range(range), false, this.#context)
    }
  }

  readonly #context = {
    nowMs: 0,
    self: HERE,
    random: () => 0,
    read: (key: Bytes) => this.bed.disk.read(key),
    scan: (range: KeyRange, _: object, tag: string) => this.#scans.push({ range, tag }),
    answerNow: (_: Question, message: Message) => {
      assert.equal(message.kind, 'region.read-done')
      this.answers.push((message as RegionReadDone).answer)
    },
  } as unknown as Context
}

test('a read of the newest sees a transaction whose commit was told before it came', () => {
  for (const query of [get(undefined, 'b'), scan(undefined)]) {
    const bench = new Bench()
    const { bed } = bench
    const start = bed.oracle.draw()
    bed.result(prewrite(start, 'elsewhere', [mutation('b', 'new')]))
    // Its primary is committed in another region, and its client knows.
    const committed = bed.oracle.draw()
    bench.ask(query)
    bed.result(commit(start, committed, ['b']))
    bench.confirm()
    assert.deepEqual(bench.told, ['b=new'])
  }
})

test('a lock that is there when a read begins stands in its way', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.result(prewrite(bed.oracle.draw(), 'b', [mutation('b', 'new')]))
  bench.ask(get(undefined, 'b'))
  bench.confirm()
  assert.deepEqual(bench.told, ['locked'])
})

test('what will commit at or below its timestamp is waited for, even before it is in the log', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  const at = bed.oracle.draw()
  bench.unflushed = 1
  bench.ask(scan(at))
  bench.confirm()
  assert.deepEqual(bench.answers, [], 'it waits')
  bench.applyNext()
  assert.deepEqual(bench.told, ['a=1'])
})

test('what comes once it has begun is not seen, though it waits', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  bench.ask(scan(bed.oracle.draw()))
  bench.confirm()
  bed.submit(write([put('b', '2')]))
  bench.applyNext()
  bench.applyNext()
  assert.deepEqual(bench.told, ['a=1'])
})

test('what locks while a read waits, and may commit as low, stands in its way', () => {
  const bench = new Bench()
  const { bed } = bench
  const [start, early] = [bed.oracle.draw(), bed.oracle.draw()]
  bed.read(scan(bed.oracle.draw()))
  bed.submit(write([put('a', '1')]), early)
  bed.submit(prewrite(start, 'b', [mutation('b', 'new')]))
  bed.applyNext()
  bench.ask(scan(undefined))
  bench.confirm()
  assert.deepEqual(bench.answers, [], 'it waits')
  bench.applyNext()
  assert.deepEqual(bench.told, ['locked'])
})

test('a read waits until what was committed when it came is applied', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.submit(write([put('a', '1')]))
  bench.ask({ op: 'get', keys: [put('a', '').key], at: undefined, passing: [] })
  bench.confirm(bed.replica.appliedIndex + 1)
  assert.deepEqual(bench.answers, [])
  bench.applyNext()
  assert.deepEqual(bench.told, ['a=1'])
})

test('a key whose newest version the leader knows takes no page, an older one does', () => {
  const bench = new Bench()
  const { bed } = bench
  bed.result(write([put('a', 'old')]))
  const before = bed.oracle.draw()
  bed.result(write([put('a', 'new')]))
  bench.ask(get(undefined, 'a'))
  bench.confirm()
  assert.deepEqual(bench.told, ['a=new'])
  assert.equal(bench.pages, 0)
  bench.ask(get(before, 'a'))
  bench.confirm()
  assert.deepEqual(bench.told, ['a=old'])
  assert.equal(bench.pages, 1)
})
