/**
 * Runs with IAM on every node: whatever breaks, the chains of the audit are whole and hold what was answered for, nobody is
 * allowed what was taken from him too long ago, and tokens are good until they are taken back.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { runSchedule } from '../../sim/chainfire/run.ts'
import { scheduleOf } from '../../sim/suites.ts'
import { countsForItself, explain } from '../../sim/engine/telling.ts'

const SEED = join(import.meta.dirname, '../../sim/seed.ts')

it('seeds with IAM pass, most have met a fault with a call in flight, and a fresh process runs the same', async () => {
  const again = promisify(execFile)(process.execPath, [SEED, '1', 'iam'])
  const hashes: string[] = []
  let struck = 0
  for (const seed of [1, 2, 3, 4]) {
    const report = await runSchedule(scheduleOf('iam', seed))
    assert.equal(report.verdict, 'pass', explain(report))
    hashes.push(report.hash)
    if (countsForItself(report)) struck++
  }
  assert.ok(struck >= 2, `${struck} runs met a fault`)
  assert.equal((await again).stdout.split(' ')[2], hashes[0])
})
