/** Checks that the mutants still apply to the source. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { it } from 'node:test'
import { parseSync } from '@swc/core'
import { parseSchedule } from '../../sim/engine/faults/parse.ts'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import { sourcesOf } from '../../sim/mutants/runner.ts'

const ROOT = new URL('../../', import.meta.url)

it("every mutant's edits match the source exactly once and parse", () => {
  assert.ok(MUTANTS.length >= 12)
  for (const mutant of MUTANTS) {
    for (const [file, text] of Object.entries(sourcesOf(mutant))) {
      assert.notEqual(text, readFileSync(new URL(file, ROOT), 'utf8'), mutant.name)
      assert.doesNotThrow(() => parseSync(text, { syntax: 'typescript' }), mutant.name)
    }
  }
})

it('rejects an edit that no longer matches', () => {
  const mutant = MUTANTS[0]!
  const edits = [{ ...mutant.edits[0]!, find: 'something else' }]
  assert.throws(() => sourcesOf({ ...mutant, edits }), /0 times in src/)
})

it("every schedule in the mutants' directory is valid and belongs to a mutant", () => {
  const folder = new URL('sim/mutants/schedules/', ROOT)
  const expected = new Set(MUTANTS.map(({ name }) => `${name}.yaml`))
  for (const file of readdirSync(folder)) {
    assert.ok(expected.has(file), file)
    parseSchedule(file, readFileSync(new URL(file, folder), 'utf8'))
  }
})
