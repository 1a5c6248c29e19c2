/** One short run of every simulator suite. Other tests run more seeds and longer workloads. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatFailure } from '../../sim/engine/report.ts'
import { runSchedule, SUITES, scheduleForSeed } from '../../sim/suites.ts'

const OPERATIONS = 200

for (const suite of SUITES) {
  it(`a short run of the ${suite} suite passes`, async () => {
    const report = await runSchedule(scheduleForSeed(suite, 1, OPERATIONS))
    assert.equal(report.verdict, 'pass', formatFailure(report))
  })
}
