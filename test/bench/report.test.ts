/** Ratios, goals and tables, from made-up results. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Environment } from '../../bench/environment.ts'
import {
  buildReport,
  growthSvg,
  markdownReport,
  memorySvg,
  terminalReport,
} from '../../bench/report.ts'
import type { Measurement, Result } from '../../bench/rows/row.ts'

const ENVIRONMENT: Environment = {
  plasma: '1',
  etcd: '3.5.0',
  node: '24',
  cpu: 'some CPU',
  cores: 2,
  mtu: 1500,
  scale: 1,
  sets: [],
  warnings: [],
}
const MEASUREMENT: Measurement = {
  operations: 1000,
  seconds: 1,
  cpuMicros: 1,
  coresPerNode: 1,
  clientCpuMicros: 1,
  peakBytes: 1e8,
  growthBytes: 1e8,
  residentBytes: 1e8,
  anonymousBytes: 1e8,
  diskBytes: 1e8,
}

function result(
  row: string,
  system: string,
  figures: Partial<Measurement> = {},
  rest: Partial<Result> = {},
): Result {
  const measurement = { ...MEASUREMENT, ...figures }
  return { row, title: row, metric: 'rate', system, measurement, rounds: [], ...rest }
}

const goalsOf = (...results: Result[]): string[] =>
  buildReport(ENVIRONMENT, results).goals.map(
    ({ level, subject, system, ratio, isMet }) =>
      `${level} ${subject} ${system} ${ratio?.toFixed(2)} ${isMet}`,
  )

describe('the benchmark report', () => {
  it('compares rates with etcd, and worker threads with none', () => {
    const goals = goalsOf(
      result('put-256', 'etcd'),
      result('put-256', 'shards=0', { operations: 2000 }),
      result('put-256', 'shards=2', { operations: 1200 }),
    )
    assert.deepEqual(goals, [
      'floor rate shards=0 2.00 true',
      'floor rate shards=2 1.20 false',
      'target rate shards=0 2.00 false',
      'target rate shards=2 1.20 false',
      'target rate, to shards=0 shards=2 0.60 false',
    ])
  })

  it('compares a result with the best peer of its row, and a goal with the peer that it names', () => {
    const results = [
      result('durable-one-100', 'workerd'),
      result('durable-one-100', 'restate', { operations: 2000 }),
      result('durable-one-100', 'shards=0', { operations: 6000 }),
    ]
    const ratios = (all: Result[]) =>
      buildReport(ENVIRONMENT, all).results.map(({ ratio }) => ratio)
    assert.deepEqual(ratios(results), [undefined, undefined, 3])
    assert.deepEqual(goalsOf(...results), ['target rate, to workerd shards=0 6.00 true'])
    const failed = result('durable-one-100', 'restate', {}, { error: 'it crashed' })
    assert.deepEqual(ratios(results.with(1, failed)), [undefined, undefined, undefined])
  })

  it('shows a timeline up to its last sample, and draws a line for each node', () => {
    const timeline = Array.from({ length: 50 }, (_, i) => ({
      seconds: i,
      operations: 10 * i,
      residentBytes: [1e8, 2e8],
      elections: 1,
      regionTerms: 2,
    }))
    const report = buildReport(ENVIRONMENT, [result('million-actors', 'shards=0', { timeline })])
    assert.match(markdownReport(report), /^\| +\| 49 \| 490 \| 100 \/ 200 \| 1 \| 2 \|$/m)
    assert.equal(memorySvg(report)?.match(/<polyline points="(?:[\d.]+,[\d.]+ ?){50}"/g)?.length, 2)
    assert.equal(memorySvg(buildReport(ENVIRONMENT, [result('put-4k', 'etcd')])), undefined)
  })

  it('counts more time or memory as a ratio below 1', () => {
    const goals = goalsOf(
      result('big-range', 'etcd', {}, { metric: 'time' }),
      result('big-range', 'shards=0', { seconds: 2, peakBytes: 4e8 }, { metric: 'time' }),
      result('unread-watches', 'etcd', {}, { metric: 'memory' }),
      result('unread-watches', 'shards=0', { growthBytes: 1e9 }, { metric: 'memory' }),
    )
    assert.deepEqual(goals, [
      'floor time shards=0 0.50 true',
      'floor memory shards=0 0.10 false',
      'floor peak memory shards=0 0.25 false',
      'target time shards=0 0.50 false',
    ])
  })

  it('compares memory only at the largest point of the growth curves', () => {
    const goals = goalsOf(
      result('growth-page', 'etcd', {}, { keys: 10 }),
      result('growth-page', 'shards=0', {}, { keys: 10 }),
      result('growth-page', 'etcd', { residentBytes: 6e8 }, { keys: 100 }),
      result('growth-page', 'shards=0', { residentBytes: 2e8 }, { keys: 100 }),
    )
    assert.deepEqual(goals, ['target memory with the most keys shards=0 3.00 true'])
  })

  it('draws a growth curve with one point for each number of keys', () => {
    const points = [10, 100, 1000].map((keys) => result('growth-put', 'etcd', {}, { keys }))
    const svg = growthSvg(buildReport(ENVIRONMENT, points))
    assert.match(svg ?? '', /<polyline points="(?:[\d.]+,[\d.]+ ?){3}"/)
    assert.equal(growthSvg(buildReport(ENVIRONMENT, [result('put-4k', 'etcd')])), undefined)
  })

  it("keeps FlareDB's growth apart from Chainfire's", () => {
    const report = buildReport(ENVIRONMENT, [
      result('growth-page', 'etcd', {}, { keys: 10 }),
      result('growth-page', 'shards=0', {}, { keys: 10 }),
      result('flaredb-get', 'shards=0', { anonymousBytes: 3e8 }, { keys: 10 }),
      result('flaredb-get', 'shards=0', { anonymousBytes: 4e8 }, { keys: 20 }),
    ])
    assert.match(terminalReport(report), /^Memory per node.*\n +shards=0 +100 +–$/m)
    assert.match(terminalReport(report), /^FlareDB: anonymous memory.*\n +shards=0 +300 +400$/m)
    assert.equal(report.goals.length, 1)
  })

  it('gives a failed row no ratio, however fast it was, and shows its error', () => {
    const report = buildReport(ENVIRONMENT, [
      result('put-4k', 'etcd'),
      result('put-4k', 'shards=0', { operations: 9000 }, { error: 'a key is missing' }),
    ])
    assert.equal(report.results[1]?.ratio, undefined)
    assert.deepEqual(
      report.goals.map(({ isMet }) => isMet),
      [false],
    )
    for (const text of [terminalReport(report), markdownReport(report)]) {
      assert.match(text, /9,000\/s, FAILED/)
      assert.match(text, /Failed: put-4k, shards=0: a key is missing/)
    }
  })
})
