/** Runs the FlareDB suite: determinism and a few seeds. */

// @covers flaredb raft sim/flaredb

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure, formatSummary, isEffective } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

const OPERATIONS = 300
const SEEDS = IS_FULL_TIER ? 4 : 2

it('a FlareDB run is determined by its seed', async () => {
  const [one, replay, other] = [
    await runSchedule(scheduleForSeed('flare', 7, OPERATIONS)),
    await runSchedule(scheduleForSeed('flare', 7, OPERATIONS)),
    await runSchedule(scheduleForSeed('flare', 8, OPERATIONS)),
  ]
  assert.equal(one.hash, replay.hash)
  assert.notEqual(one.hash, other.hash)
  for (const report of [one, other]) {
    assert.equal(report.verdict, 'pass', formatFailure(report))
    assert.ok(isEffective(report), formatSummary(report))
    assert.ok((report.counts.totals.regions ?? 0) > 1, formatSummary(report))
    assert.ok((report.counts.totals.committed ?? 0) > 10, formatSummary(report))
  }
})

it('seeds of the full length pass', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const report = await runSchedule(scheduleForSeed('flare', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
  }
})
