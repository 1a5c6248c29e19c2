/** The step filter and cluster time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterTime, StepFilter } from '../../../../src/core/flaredb/clock/cluster-time.ts'

const DATE = 1_700_000_000_000
const DAY = 86_400_000

for (const step of [DAY, -DAY]) {
  test(`a step of ${step} ms is followed only once it has lasted`, () => {
    const filter = new StepFilter(1000)
    const errorAt = (nowMs: number, skewMs: number) =>
      filter.read(DATE + nowMs + skewMs, nowMs) - DATE - nowMs
    assert.equal(errorAt(0, 0), 0)
    assert.equal(errorAt(100, step), 0)
    assert.equal(errorAt(1000, 0), 0)
    assert.equal(errorAt(1200, step), 0, 'the correction restarted the wait')
    assert.equal(errorAt(2100, 2 * step), 0, 'another step restarts the wait')
    assert.equal(errorAt(3099, 2 * step), 0)
    assert.equal(errorAt(3100, 2 * step), 2 * step)
    assert.equal(errorAt(3101, 2 * step + 200), 2 * step + 200, 'a small change is followed')
  })
}

test('cluster time is the median date, and the earlier of two', () => {
  const time = new ClusterTime('a', 1000)
  time.setVoters(['a', 'b', 'c'])
  assert.equal(time.read(0), undefined)
  time.sample('a', DATE + DAY, 0)
  time.sample('b', DATE, 0)
  assert.equal(time.read(10), DATE + 10)
  time.sample('c', DATE - DAY, 10)
  assert.equal(time.read(1000), DATE + 1000)
  time.sample('a', DATE + DAY + 1005, 1005)
  assert.equal(time.read(1010), DATE - DAY + 1000, 'old samples are dropped')
})

test('a node that is cut off for long does not fall back on its own clock', () => {
  const time = new ClusterTime('a', 1000)
  time.setVoters(['a', 'b', 'c'])
  time.sample('b', DATE, 0)
  time.sample('a', DATE + DAY + 5000, 5000)
  assert.equal(time.read(5000), DATE + 5000)
})

test('two of five dates that are ahead have no effect, even if they are sampled first', () => {
  const time = new ClusterTime('a', DAY)
  time.setVoters(['a', 'b', 'c', 'd', 'e'])
  time.sample('a', DATE + DAY, 0)
  time.sample('b', DATE + DAY, 0)
  for (const node of ['c', 'd', 'e']) {
    time.sample(node, DATE, 0)
    assert.equal(time.read(0), DATE, node)
  }
})

test('a clock that is ahead has no effect while the other voters are replaced', () => {
  const time = new ClusterTime('a', DAY)
  time.setVoters(['a', 'b', 'c'])
  time.sample('a', DATE + DAY, 0)
  assert.equal(time.verified, false)
  time.sample('b', DATE, 0)
  time.sample('c', DATE, 0)
  time.setVoters(['a', 'd', 'e'])
  assert.equal(time.read(0), DATE, 'the new voters have no samples yet')
  assert.deepEqual([...time.sources], ['a', 'b', 'c', 'd', 'e'])
  time.sample('d', DATE + 7, 0)
  assert.equal(time.read(0), DATE + 7, 'the former voters no longer count')
  assert.deepEqual([...time.sources], ['a', 'd', 'e'])
})

test('above the date, cluster time keeps running from the floor', () => {
  const time = new ClusterTime('a', DAY)
  time.sample('a', DATE, 0)
  time.raiseFloor(DATE + DAY, 0)
  time.raiseFloor(DATE, 500)
  assert.equal(time.read(10_000), DATE + DAY + 9990)
})
