/** The router over scripted regions: routing, cache updates, retries and lost replies. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { BatchPart, Outcome, ScanPage } from '../../../src/api/flaredb/router/async-router.ts'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { nodeName } from '../../../src/base/ids.ts'
import { NO_ROWS, unpackRows } from '../../../src/core/flaredb/region/packed-rows.ts'
import {
  type ResultRow,
  type Timestamp,
  timestamp,
  type WriteOp,
} from '../../../src/core/flaredb/region/types.ts'
import { key, NODES, ScriptedRegions, text } from '../../support/scripted-regions.ts'

const [n1] = NODES as [ReturnType<typeof nodeName>]

function setUp(...splitKeys: readonly string[]) {
  const cluster = new ScriptedRegions(...splitKeys)
  const router = FlareRouter.create(cluster, { node: n1, timeoutMs: 5000 })
  /** Runs a call to completion in virtual time. */
  const outcome = <T>(call: (done: (outcome: Outcome<T>) => void) => void): Outcome<T> => {
    const outcomes: Outcome<T>[] = []
    call((outcome) => outcomes.push(outcome))
    cluster.run(cluster.nowMs() + 30_000)
    assert.equal(outcomes.length, 1, 'a call ends once')
    return outcomes[0] as Outcome<T>
  }
  const value = <T>(call: (done: (outcome: Outcome<T>) => void) => void): T => {
    const result = outcome(call)
    assert.ok(result.ok, inspect(result))
    return result.value
  }
  const put = (name: string, to = name) =>
    value((done) => router.write('', putOf(name, to), undefined, done))
  const problem = <T>(call: (done: (outcome: Outcome<T>) => void) => void) => {
    const result = outcome(call)
    assert.ok(!result.ok, inspect(result))
    return result.problem
  }
  return { cluster, calls: router, outcome, value, problem, put }
}

function putOf(name: string, to = name, expect?: Timestamp): WriteOp {
  return { key: key(name), action: 'put', value: key(to), ttlMs: 0, expect }
}

const scanOf = (overrides: object = {}) => ({
  from: EMPTY,
  to: EMPTY,
  limit: 100,
  reverse: false,
  keysOnly: false,
  readTs: undefined,
  ...overrides,
})

test("requests go to each region's leader after a single lookup", () => {
  const { cluster, calls: router, value, put } = setUp('h', 'q')
  put('a')
  put('k')
  put('z')
  const rows = value<readonly ResultRow[]>((done) =>
    router.get('', [key('z'), key('none'), key('a')], undefined, done),
  )
  assert.deepEqual(
    rows.map((row) => text(row.key)),
    ['z', 'a'],
  )
  const kinds = cluster.requests.map(({ to, message }) => `${to.kind} ${message.kind}`)
  assert.equal(kinds.filter((kind) => kind === 'placement-driver scan-regions').length, 1)
  assert.deepEqual(cluster.regionRequests().slice(0, 3), ['write 1@n1', 'write 2@n2', 'write 3@n3'])
})

test('lookups of different regions run concurrently', () => {
  const splitKeys = Array.from({ length: 999 }, (_, i) => String(i + 1).padStart(3, '0'))
  const { cluster, calls: router } = setUp(...splitKeys)
  const startedMs = cluster.nowMs()
  const latenciesMs: number[] = []
  for (let i = 0; i < 1000; i += 10) {
    router.write('', putOf(String(i).padStart(3, '0')), undefined, (result) => {
      assert.ok(result.ok, inspect(result))
      latenciesMs.push(cluster.nowMs() - startedMs)
    })
  }
  cluster.run(startedMs + 30_000)
  assert.equal(latenciesMs.length, 100)
  assert.ok(Math.max(...latenciesMs) < 30, `the slowest took ${Math.max(...latenciesMs)} ms`)
})

test("a new leader is found from the old leader's hint, or by trying the other voters", () => {
  const { cluster, put } = setUp()
  put('a')
  cluster.region(1).leader = 'n2'
  put('b')
  assert.deepEqual(cluster.regionRequests(), ['write 1@n1', 'write 1@n1', 'write 1@n2'])
  cluster.region(1).leader = 'n3'
  cluster.intercept = (to) => (to.node === 'n2' ? 'unreachable' : undefined)
  put('c')
  assert.equal(cluster.regionRequests().at(-1), 'write 1@n3')
})

test('an epoch error after a split updates the cache, and the batch is regrouped', () => {
  const { cluster, calls: router, value, put } = setUp()
  put('a')
  cluster.split(1, 'm', 2)
  const parts = value<readonly BatchPart[]>((done) =>
    router.batch('', [putOf('z'), putOf('b'), putOf('y')], undefined, done),
  )
  assert.deepEqual(
    parts.map(({ ops, outcome: { type } }) => [ops, type]),
    [
      [[0, 2], 'written'],
      [[1], 'written'],
    ],
  )
  assert.equal(cluster.requests.filter(({ message }) => message.kind === 'scan-regions').length, 1)
})

test("a version mismatch fails only its own region's part of a batch", () => {
  const { cluster, calls: router, value, put } = setUp('m')
  put('a')
  const version = cluster.rows.get('a')?.version
  const ops = [putOf('a', 'new', timestamp(0n)), putOf('b'), putOf('z')]
  const parts = value<readonly BatchPart[]>((done) => router.batch('', ops, undefined, done))
  assert.deepEqual(parts[0], {
    ops: [0, 1],
    outcome: { type: 'mismatch', versions: [version, 0n] },
  })
  assert.deepEqual([parts[1]?.ops, parts[1]?.outcome.type], [[2], 'written'])
  assert.equal(cluster.rows.has('b'), false)
})

test('a request fails early when the link to its node is lost', () => {
  const { cluster, calls: router, problem, put } = setUp()
  put('a')
  cluster.region(1).leader = 'n2'
  put('a')
  cluster.intercept = (to) => {
    if (to.kind !== 'region' || to.node !== 'n2') return undefined
    cluster.disconnected.add('n2')
    cluster.region(1).leader = 'n3'
    return 'request-lost'
  }
  const startMs = cluster.nowMs()
  let finishMs = 0
  const result = problem((done) =>
    router.write('', putOf('a'), undefined, (outcome) => {
      finishMs = cluster.nowMs()
      done(outcome)
    }),
  )
  assert.equal(result.reason, 'undetermined')
  assert.ok(finishMs - startMs <= 200, `after ${finishMs - startMs} ms`)
  put('a', 'again')
})

test('a write whose reply is lost is undetermined, and is resent only with a session', () => {
  for (const fault of ['request-lost', 'reply-lost', 'failed'] as const) {
    const { cluster, calls: router, problem } = setUp()
    cluster.intercept = (to) => (to.kind === 'region' ? fault : undefined)
    const result = problem((done) => router.write('', putOf('a'), undefined, done))
    assert.equal(result.reason, 'undetermined')
    assert.equal(cluster.regionRequests().length, 1)
  }
  const { cluster, calls: router, value } = setUp()
  let first = true
  cluster.intercept = (to) => {
    if (to.kind !== 'region' || !first) return undefined
    first = false
    return 'request-lost'
  }
  const session = { session: timestamp(7n), sequence: 1, ackedBelow: 1 }
  value((done) => router.write('', putOf('a'), session, done))
  assert.deepEqual(cluster.regionRequests(), ['write 1@n1', 'write 1@n2', 'write 1@n1'])
})

test('the backoff stays short while a region is not ready', () => {
  const { cluster, calls: router } = setUp()
  const readyMs = cluster.nowMs() + 500
  cluster.intercept = (to) =>
    to.kind === 'region' && cluster.nowMs() < readyMs ? { reason: 'not-ready' } : undefined
  let endedMs = 0
  router.write('', putOf('a'), undefined, (result) => {
    assert.ok(result.ok, inspect(result))
    endedMs = cluster.nowMs()
  })
  cluster.run(readyMs + 5000)
  assert.ok(endedMs >= readyMs && endedMs <= readyMs + 50, `${endedMs - readyMs} ms later`)
})

test('not-here is retried on another peer first, then reloads the route', () => {
  const { cluster, put } = setUp()
  put('a')
  let missing = 0
  cluster.intercept = (to) =>
    to.kind === 'region' && missing-- > 0 ? { reason: 'not-here' } : undefined
  const lookups = () =>
    cluster.requests.filter(({ message }) => message.kind === 'scan-regions').length
  for (const [replicas, expected] of [
    [1, 1],
    [2, 2],
  ] as const) {
    missing = replicas
    put('b')
    assert.equal(lookups(), expected)
  }
})

test('a write that certainly did not arrive is retried', () => {
  const { cluster, put } = setUp()
  let remaining = 6
  cluster.intercept = (to) => {
    if (to.kind !== 'region' || remaining === 0) return undefined
    remaining--
    return remaining % 2 === 0 ? 'unreachable' : 'overloaded'
  }
  put('a')
  assert.equal(cluster.rows.size, 1)
})

test('without a leader, a call backs off until its deadline and then reports why', () => {
  const { cluster, calls: router, problem } = setUp()
  cluster.intercept = (to) =>
    to.kind === 'region' ? { reason: 'not-leader', leader: undefined } : undefined
  const result = problem((done) => router.get('', [key('a')], undefined, done))
  assert.equal(result.reason, 'unavailable')
  assert.match(result.text, /region 1 is unavailable: it has no leader/)
  assert.ok(cluster.nowMs() >= 4500 && cluster.nowMs() < 5500, `${cluster.nowMs()}`)
  assert.ok(cluster.regionRequests().length < 60, `${cluster.regionRequests().length}`)
})

test('the retry delay of a busy region is respected', () => {
  const { cluster, put } = setUp()
  let attempts = 0
  cluster.intercept = (to) => {
    if (to.kind !== 'region' || attempts++ > 0) return undefined
    return { reason: 'busy', retryMs: 700 }
  }
  put('a')
  assert.ok(cluster.nowMs() >= 700)
})

test('a scan pages across regions in both directions with any limit', () => {
  const { calls: router, value, put } = setUp('d', 'g', 'p')
  const names = [...'abcdefghijklmnopqrst']
  for (const name of names) put(name)
  for (const limit of [1, 3, 7, 100]) {
    for (const reverse of [false, true]) {
      const seen: string[] = []
      let range: object = { from: key('b'), to: key('s') }
      for (let pages = 0; pages < 50; pages++) {
        const page = value<ScanPage>((done) =>
          router.scan('', scanOf({ ...range, limit, reverse }), done),
        )
        assert.ok(page.rows.count <= limit)
        seen.push(...unpackRows(page.rows).map((row) => text(row.key)))
        if (page.next === undefined) break
        range = { ...range, ...(reverse ? { to: page.next } : { from: page.next }) }
      }
      const expected = names.slice(1, -2)
      assert.deepEqual(seen, reverse ? expected.reverse() : expected, `${limit} ${reverse}`)
    }
  }
  assert.deepEqual(
    value((done) => router.scan('', scanOf({ from: key('x'), to: key('b') }), done)),
    {
      rows: NO_ROWS,
      next: undefined,
    },
  )
})

test('a missing or eventual namespace is reported without contacting a region', () => {
  const { cluster, calls: router, problem } = setUp()
  const notFound = problem((done) => router.get('nope', [key('a')], undefined, done))
  assert.deepEqual(
    [notFound.reason, /plasma flare ns create nope/.test(notFound.text)],
    ['not-found', true],
  )
  cluster.mode = 'eventual'
  const wrong = problem((done) => router.write('', putOf('a'), undefined, done))
  assert.equal(wrong.reason, 'namespace-mode')
  assert.deepEqual(cluster.regionRequests(), [])
})

test('timestamp requests that arrive during a round trip share the next one', () => {
  const { cluster, calls: router } = setUp()
  const ranges: [bigint, number][] = []
  for (let i = 1; i <= 4; i++) {
    router.getTimestamps(i, (outcome) => {
      if (outcome.ok) ranges.push([outcome.value.first, outcome.value.count])
    })
  }
  cluster.run(1000)
  assert.equal(cluster.requests.length, 2)
  const [first] = ranges[0] as [bigint, number]
  assert.deepEqual(
    ranges.map(([start, count]) => [start - first, count]),
    [
      [0n, 1],
      [1n, 2],
      [3n, 3],
      [6n, 4],
    ],
  )
})

test('a get whose rows exceed 16 MiB fails with advice', () => {
  const { calls: router, value, problem, put } = setUp('h', 'q')
  const names = [...'abcdefghijklmnopq']
  for (const name of names) put(name, 'x'.repeat(1_000_000))
  const get = (count: number) => (done: (outcome: Outcome<readonly ResultRow[]>) => void) =>
    router.get('', names.slice(0, count).map(key), undefined, done)
  assert.equal(value(get(16)).length, 16)
  assert.match(problem(get(17)).text, /exceed the limit of 16777216 bytes per call; get fewer keys/)
})

test('a scan that finds nothing in many regions returns a resume key', () => {
  const { calls: router, value, put } = setUp(...'bcdefghijklmnopqrst')
  put('z')
  const first = value<ScanPage>((done) => router.scan('', scanOf(), done))
  assert.deepEqual([first.rows.count, first.next && text(first.next)], [0, 'q'])
  const second = value<ScanPage>((done) => router.scan('', scanOf({ from: first.next }), done))
  assert.deepEqual([second.rows.count, second.next], [1, undefined])
})
