/** Runs the merge suite. */

// @covers merges placement src/{core,actors}/flaredb/region/*.ts sim/flaredb

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure, isEffective } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

const SEEDS = 6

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
