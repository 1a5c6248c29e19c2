/** Runs the maintenance suite: alarms and hashes under faults, and silent corruption. */

// @covers chainfire sim/chainfire

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

it('maintenance seeds pass, with and without a quota', async () => {
  for (const seed of [1, 3, 4]) {
    const report = await runSchedule(scheduleForSeed('maintenance', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
  }
})
