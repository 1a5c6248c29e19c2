/** Short runs about merges of regions: whatever the seed, one mostly comes to be while a fault is at work on it. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runSchedule } from '../../sim/chainfire/run.ts'
import { scheduleOf } from '../../sim/suites.ts'
import { countsForItself, explain } from '../../sim/engine/telling.ts'

const SEEDS = 6
/**
 * A source's thread fell between its tombstone and the last of its rows: it took those of its target along, or never ended.
 * 11102: a store was told of a new peer whose addition to the region was lost with the leader, and kept it for ever.
 */
const FOUND = [2157, 4063, 8919, 11102]

for (const seed of FOUND) {
  it(`seed ${seed}, which found a fault once, passes`, async () => {
    const report = await runSchedule(scheduleOf('merge', seed))
    assert.equal(report.verdict, 'pass', explain(report))
  })
}

it('seeds about merges pass, and in most of them a merge comes to be under a fault', async () => {
  let struck = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const report = await runSchedule(scheduleOf('merge', seed))
    assert.equal(report.verdict, 'pass', explain(report))
    if (countsForItself(report, 'merge')) struck += 1
  }
  assert.ok(struck > SEEDS / 2, `in ${struck} of ${SEEDS} a merge was struck`)
})
