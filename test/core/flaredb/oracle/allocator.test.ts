/**
 * The timestamp allocator under arbitrary clocks and leader changes, including deposed leaders that
 * keep running. The durable window is modelled with an epoch that fences them.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import {
  MAX_TIMESTAMPS_PER_REQUEST,
  TimestampAllocator,
} from '../../../../src/core/flaredb/oracle/allocator.ts'
import { COUNTERS, composeTs, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import { timestamp } from '../../../../src/core/flaredb/region/types.ts'

const WINDOW = 300
const START = 1_700_000_000_000
const LEADERS = 3

const leader = fc.integer({ min: 0, max: LEADERS - 1 })
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      do: fc.constant('allocate' as const),
      leader,
      count: fc.constantFrom(1, 1, 7, COUNTERS, MAX_TIMESTAMPS_PER_REQUEST),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('elect' as const), leader }) },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('extend' as const), leader, lost: fc.boolean() }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('clock' as const),
      leader,
      deltaMs: fc.constantFrom(1, 40, 299, 5000, -1, -5000, -86_400_000, 86_400_000),
    }),
  },
)
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

/** The durable window, the current term, and the highest timestamp returned. */
class Model {
  readonly oracles = Array.from({ length: LEADERS }, () => new TimestampAllocator(WINDOW))
  readonly clocks = Array.from({ length: LEADERS }, (_, i) => START + i * 1000)
  term = 0
  leader = 0
  endMs = 0
  highest = 0n

  do(action: Step): void {
    switch (action.do) {
      case 'allocate':
        this.allocate(action.leader, action.count)
        return
      case 'elect':
        this.elect(action.leader)
        return
      case 'extend':
        this.extend(action.leader, action.lost)
        return
      case 'clock':
        this.clocks[action.leader] = Math.max(0, this.clock(action.leader) + action.deltaMs)
    }
  }

  clock(node: number): number {
    return this.clocks[node] as number
  }

  oracle(node: number): TimestampAllocator {
    return this.oracles[node] as TimestampAllocator
  }

  /** The previous leader is not notified. */
  elect(node: number): void {
    this.term += 1
    this.leader = node
    const previousEndMs = this.endMs
    this.endMs = this.oracle(node).endFor(this.clock(node), previousEndMs)
    this.oracle(node).endTerm()
    this.oracle(node).startTerm(this.term, previousEndMs, this.endMs)
  }

  /**
   * The write succeeds only in the current term. After a lost reply the window is acquired again.
   */
  extend(node: number, lost: boolean): void {
    const oracle = this.oracle(node)
    const endMs = oracle.nextEnd(this.clock(node))
    if (endMs === undefined) return
    const fenced = oracle.term !== this.term
    if (!fenced) this.endMs = Math.max(this.endMs, endMs)
    if (fenced) oracle.endTerm()
    else if (lost) this.elect(node)
    else oracle.extend(endMs)
  }

  allocate(node: number, count: number): void {
    const oracle = this.oracle(node)
    if (oracle.term === undefined) return
    const confirmed = oracle.term === this.term
    const first = oracle.allocate(count, this.clock(node))
    if (first === undefined) {
      const endMs = oracle.nextEnd(this.clock(node))
      assert.ok(endMs !== undefined, 'a request that does not fit triggers an extension')
      return
    }
    const last = first + BigInt(count) - 1n
    assert.ok(physicalMs(timestamp(last)) < this.endMs, 'a timestamp is beyond the durable window')
    // A deposed leader fails its leadership check, so its timestamps are never returned.
    if (!confirmed) return
    assert.ok(first > this.highest, `${first} after ${this.highest}`)
    this.highest = last
  }
}

test('timestamps increase and stay within the durable window, for any leaders and clocks', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const model = new Model()
      model.elect(0)
      for (const action of steps) model.do(action)
    }),
    { numRuns: 500 },
  )
})

function startedAt(wallMs: number): TimestampAllocator {
  const oracle = new TimestampAllocator(WINDOW)
  oracle.startTerm(1, 0, oracle.endFor(wallMs, 0))
  return oracle
}

test('timestamps follow the clock, and overflow into the next millisecond after 65536', () => {
  const oracle = startedAt(START)
  assert.equal(oracle.allocate(1, START), composeTs(START, 0))
  assert.equal(oracle.allocate(COUNTERS - 1, START), composeTs(START, 1))
  assert.equal(oracle.allocate(1, START), composeTs(START + 1, 0))
  assert.equal(oracle.allocate(1, START + 20), composeTs(START + 20, 0))
})

test('allocation continues in order when the clock goes back by an hour', () => {
  const oracle = startedAt(START)
  const before = oracle.allocate(10, START) as bigint
  for (let i = 0; i < 100; i++) {
    const after = oracle.allocate(10, START - 3_600_000) as bigint
    assert.ok(after > before)
    assert.equal(physicalMs(timestamp(after)), START)
  }
})

test('the window is extended when half used, and nothing is allocated at its end', () => {
  const oracle = startedAt(START)
  assert.equal(oracle.nextEnd(START + WINDOW / 2 - 1), undefined)
  assert.equal(oracle.nextEnd(START + WINDOW / 2), START + WINDOW / 2 + WINDOW)
  assert.equal(oracle.allocate(1, START + WINDOW), undefined)
  oracle.extend(START + 2 * WINDOW)
  assert.equal(oracle.allocate(1, START + WINDOW), composeTs(START + WINDOW, 0))
})

test('a new leader starts at the end of the previous window, even if its clock is behind', () => {
  const oracle = new TimestampAllocator(WINDOW)
  oracle.startTerm(2, START + 5000, oracle.endFor(START, START + 5000))
  assert.equal(oracle.allocate(1, START), composeTs(START + 5000, 0))
})

test('pd#8836: a leader that is quickly re-elected does not reuse its old window', () => {
  const oracle = startedAt(START)
  oracle.allocate(1, START + 10)
  oracle.endTerm()
  assert.equal(oracle.term, undefined)
  assert.throws(() => oracle.allocate(1, START))
  oracle.startTerm(3, START + 50_000, START + 50_000 + WINDOW)
  assert.equal(oracle.allocate(1, START), composeTs(START + 50_000, 0))
})

test('the largest request fits into every window', () => {
  const oracle = startedAt(START)
  let last = 0n
  for (let i = 0; i < 50; i++) {
    const first = oracle.allocate(MAX_TIMESTAMPS_PER_REQUEST, START)
    if (first === undefined) oracle.extend(oracle.nextEnd(START) as number)
    else {
      assert.ok(first > last)
      last = first + BigInt(MAX_TIMESTAMPS_PER_REQUEST) - 1n
    }
  }
  assert.ok(last > 0n)
})
