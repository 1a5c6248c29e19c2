/** Runs the merge suite. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure, isEffective } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

const SEEDS = 6
/**
 * Regression seeds. In the first three, a source's shard crashed between writing its tombstone and
 * deleting its last rows, and then deleted the target's rows or never finished. In 11102, a store
 * kept a peer whose addition was lost in a leader change.
 */
const REGRESSION_SEEDS = [2157, 4063, 8919, 11102]

for (const seed of REGRESSION_SEEDS) {
  it(`regression seed ${seed} passes`, async () => {
    const report = await runSchedule(scheduleForSeed('merge', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
  })
}

it('merge seeds pass, and most complete a merge under a fault', async () => {
  let effective = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const report = await runSchedule(scheduleForSeed('merge', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    if (isEffective(report, 'merge')) effective += 1
  }
  assert.ok(
    effective > SEEDS / 2,
    `only ${effective} of ${SEEDS} seeds completed a merge under a fault`,
  )
})
