/** Runs the realtime suite: end users, connections, watches and streams under all faults. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Counters, requiredMarks } from '../../sim/engine/coverage.ts'
import { formatFailure } from '../../sim/engine/report.ts'
import { simulate } from '../../sim/index.ts'
import { realtime } from '../../sim/realtime/simulation.ts'
import { runSchedule, scheduleForSeed } from '../../sim/suites.ts'

it('pages keep their guarantees on the model', async () => {
  const { faults } = await simulate({ ...realtime(false), seeds: 200 })
  for (const kind of ['drop-sockets', 'half-close-sockets', 'lose-broadcasts', 'repeat-effects'])
    assert.ok(faults[kind], kind)
})

it('pages keep their guarantees on nodes, where leases expire and connections are swept', async () => {
  const marks = new Counters()
  for (let seed = 1; seed <= 10; seed++) {
    const report = await runSchedule(scheduleForSeed('realtime', seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    marks.merge(report.marks)
  }
  assert.deepEqual(marks.missing(requiredMarks('realtime')), [])
})
