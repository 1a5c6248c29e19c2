/** The change feed in the simulator: what listeners are told is what the disks know, whatever breaks meanwhile. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runSchedule } from '../../sim/chainfire/run.ts'
import { scheduleOf } from '../../sim/suites.ts'
import { explain, summary } from '../../sim/engine/telling.ts'

/** In one of them locks hold listeners up. */
const SEEDS = [1, 11]

it('listeners miss nothing and are told nothing late, and all come up to the newest', async () => {
  for (const seed of SEEDS) {
    const report = await runSchedule(scheduleOf('feed', seed))
    assert.equal(report.verdict, 'pass', explain(report))
    assert.ok((report.counts.wrought.told ?? 0) > 100, summary(report))
    assert.ok(report.counts.struck > 0, summary(report))
  }
})
