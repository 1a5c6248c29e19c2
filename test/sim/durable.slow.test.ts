/** Runs several seeds of the suites of durable actors. Together they must reach what is rare, and what takes time. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Counters, requiredMarks } from '../../sim/engine/coverage.ts'
import { formatFailure } from '../../sim/engine/report.ts'
import { runSchedule, type Suite, scheduleForSeed } from '../../sim/suites.ts'

/**
 * Runs half of `seeds`, or all with `PLASMA_LONG`, and returns the required marks that they miss. Any change of timing
 * changes what a seed reaches, so it runs up to three times `seeds` while a mark is missing.
 */
async function missedBy(suite: Suite, seeds: number, except: string[] = []): Promise<string[]> {
  const marks = new Counters()
  const missed = () => marks.missing(requiredMarks(suite)).filter((mark) => !except.includes(mark))
  const least = process.env.PLASMA_LONG ? seeds : seeds / 2
  for (let seed = 1; seed <= least || (seed <= 3 * seeds && missed().length > 0); seed++) {
    const report = await runSchedule(scheduleForSeed(suite, seed))
    assert.equal(report.verdict, 'pass', formatFailure(report))
    marks.merge(report.marks)
  }
  return missed()
}

it('actors keep their guarantees with tiny limits, where effects lose their leases', async () => {
  // Few seeds reach these. The mutant `actor-commit-not-fenced` has a schedule for the second.
  const rare = ['durable.load-failed', 'durable.commit-fenced']
  assert.deepEqual(await missedBy('actors', 12, rare), [])
})

it('actors that come and go leave nothing, also across a restore', async () => {
  assert.deepEqual(await missedBy('lifetime', 6), [])
})

it('what expires is looked for before, while and after it does', async () => {
  assert.deepEqual(await missedBy('expiry', 10), [])
})
