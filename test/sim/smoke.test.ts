/** One short run of every simulator suite. The `.slow` tests run more seeds and longer workloads. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runSchedule } from '../../sim/chainfire/run.ts'
import { SUITES, scheduleOf } from '../../sim/suites.ts'
import { explain } from '../../sim/engine/telling.ts'

const OPERATIONS = 200

for (const suite of SUITES) {
  it(`a short run of the ${suite} suite passes`, async () => {
    const report = await runSchedule(scheduleOf(suite, 1, OPERATIONS))
    assert.equal(report.verdict, 'pass', explain(report))
  })
}
