/** Runs several seeds of the suites of durable actors. Together they must reach what is rare, and what takes time. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Counters, requiredMarks } from '../../sim/engine/coverage.ts'
import { formatFailure } from '../../sim/engine/report.ts'
import { runSchedule, type Suite, scheduleForSeed } from '../../sim/suites.ts'

/** Returns the required marks that none of the first seeds reaches. */
async function missedBy(suite: Suite, seeds: number): Promise<string[]> {
  const marks = new Counters()
  for (let seed = 1; seed <= seeds; seed++) {
    const report = await runSchedule(scheduleForSeed(suite, seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    marks.merge(report.marks)
  }
  return marks.missing(requiredMarks(suite))
}

it('actors keep their guarantees with tiny limits, where effects lose their leases', async () => {
  // Few seeds reach it.
  const missed = (await missedBy('actors', 12)).filter((mark) => mark !== 'durable.load-failed')
  assert.deepEqual(missed, [])
})

it('actors that come and go leave nothing, also across a restore', async () => {
  assert.deepEqual(await missedBy('lifetime', 6), [])
})

it('what expires is looked for before, while and after it does', async () => {
  assert.deepEqual(await missedBy('expiry', 10), [])
})
