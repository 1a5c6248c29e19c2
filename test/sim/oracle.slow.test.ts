/** Tests the timestamp oracle under faults, and the timestamp checker. */

// @covers src/{core,actors}/flaredb/{clock,*oracle}/** sim/flaredb/checkers/timestamps.ts

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generateSchedule } from '../../sim/engine/faults/generate.ts'
import { checkTimestamps, type TimestampCall } from '../../sim/flaredb/checkers/timestamps.ts'
import { runOracle } from './oracle-run.ts'

/** Seeds 12 and 13 have few faults. */
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 14]

it('timestamps stay unique and ordered under faults, and the oracle recovers', () => {
  for (const seed of SEEDS) {
    const { violations, completed, faults } = runOracle(generateSchedule(seed))
    assert.deepEqual(violations, [], `seed ${seed}`)
    assert.ok(
      completed > 100 && faults > 5,
      `seed ${seed}: ${completed} responses, ${faults} faults`,
    )
  }
})

it('the same seed produces the same trace', () => {
  assert.equal(runOracle(generateSchedule(7)).hash, runOracle(generateSchedule(7)).hash)
})

const call = (invokeUs: number, returnUs: number, first: bigint, count = 1): TimestampCall => ({
  node: 'n1',
  invokeUs,
  returnUs,
  first,
  count,
})

it('the checker reports overlapping timestamp ranges', () => {
  const [violation] = checkTimestamps([call(0, 9, 100n, 5), call(1, 8, 104n)])
  assert.equal(violation?.invariant, 'T1')
  assert.deepEqual(checkTimestamps([call(0, 9, 100n, 5), call(1, 8, 105n)]), [])
})

it('the checker reports a lower timestamp for a later call, but not for a concurrent one', () => {
  const [violation] = checkTimestamps([call(0, 5, 100n), call(6, 9, 50n)])
  assert.equal(violation?.invariant, 'T2')
  assert.deepEqual(checkTimestamps([call(0, 7, 100n), call(6, 9, 50n)]), [])
})
