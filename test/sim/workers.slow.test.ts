/** Runs the suite of workers, which pause, die, stop and report late, under all faults. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Counters, requiredMarks } from '../../sim/engine/coverage.ts'
import { formatFailure } from '../../sim/engine/report.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

it('each job has one result, from its last attempt, which had all that was saved', async () => {
  const marks = new Counters()
  for (let seed = 1; seed <= 8; seed++) {
    const report = await runSchedule(scheduleForSeed('workers', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    marks.merge(report.marks)
  }
  assert.deepEqual(marks.missing(requiredMarks('workers')), [])
})
