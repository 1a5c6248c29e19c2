/** Runs the change feed suite. */

// @covers src/{core,actors,api}/flaredb/**/{*feed*,change-buffer.ts,watch*} sim/flaredb

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure, formatSummary } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

const SEEDS = [2, 11]

it('subscribers receive every change in order and catch up after faults', async () => {
  for (const seed of SEEDS) {
    const report = await runSchedule(scheduleForSeed('feed', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    assert.ok((report.counts.totals['feed changes'] ?? 0) > 50, formatSummary(report))
    assert.ok(report.counts.disruptive > 0, formatSummary(report))
  }
})
