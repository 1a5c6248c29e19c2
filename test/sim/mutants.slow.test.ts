/** Runs every mutant on its schedule, and that schedule on the unchanged source. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import type { Outcome } from '../../sim/mutants/runner.ts'
import { NODE_FLAGS } from '../parts.ts'
import { startWhenIdle } from '../support/idle.ts'

const PROGRAM = join(import.meta.dirname, '../measure/catalogue.ts')

const child = startWhenIdle(process.execPath, [...NODE_FLAGS, PROGRAM])
await child.exit
const results = child.lines.filter((line) => line.startsWith('{"mutant"'))
if (results.length < MUTANTS.length)
  assert.fail(`it ended early:\n${child.lines.slice(-20).join('\n')}`)
const outcomes = results.map((line): Outcome => JSON.parse(line))

const late = outcomes.filter(({ caught, runs }) => caught && runs > 1)
const raises = late.map(({ mutant, runs }) => `${mutant} by ${runs - 1}`)
if (late.length > 0) console.log(`to save time, raise the seeds of ${raises.join(', ')}`)

for (const { name, breaks } of MUTANTS) {
  it(`the simulator checks that ${breaks}`, () => {
    const outcome = outcomes.find(({ mutant }) => mutant === name)
    assert.ok(outcome?.caught, `the mutant ${name} is not caught: ${outcome?.detail}`)
  })
}
