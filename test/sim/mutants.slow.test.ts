/** Runs every mutant on its schedule, and that schedule on the unchanged source. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import { type Outcome, testMutants } from '../../sim/mutants/runner.ts'

const outcomes = new Map<string, Outcome>()
const finished = testMutants(MUTANTS, {}, (outcome) => outcomes.set(outcome.mutant, outcome))

for (const { name, breaks } of MUTANTS) {
  it(`the simulator checks that ${breaks}`, async () => {
    await finished
    const outcome = outcomes.get(name)
    assert.ok(outcome?.caught, `the mutant ${name} is not caught: ${outcome?.detail}`)
  })
}
