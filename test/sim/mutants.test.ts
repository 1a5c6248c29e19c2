/** Checks that the mutants still apply to the source. */

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { it } from 'node:test'
import { parseSync } from '@swc/core'
import { parseSchedule } from '../../sim/engine/faults/parse.ts'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import { sourceOf, sourcesOf } from '../../sim/mutants/runner.ts'

const ROOT = new URL('../../', import.meta.url)

it("every mutant's edits match the source exactly once and parse, and its schedule exists", () => {
  assert.ok(MUTANTS.length >= 12)
  for (const mutant of MUTANTS) {
    for (const [file, text] of Object.entries(sourcesOf(mutant))) {
      assert.notEqual(text, readFileSync(new URL(file, ROOT), 'utf8'), mutant.name)
      assert.doesNotThrow(() => parseSync(text, { syntax: 'typescript' }), mutant.name)
    }
    const source = sourceOf(mutant)
    assert.ok(!source.endsWith('.yaml') || existsSync(new URL(source, ROOT)), source)
  }
})

it('rejects an edit that no longer matches', () => {
  const mutant = MUTANTS[0]!
  const edits = [{ ...mutant.edits[0]!, find: 'something else' }]
  assert.throws(() => sourcesOf({ ...mutant, edits }), /0 times in src/)
})

it("the mutants' own schedules are valid and used by a mutant", () => {
  const folder = new URL('sim/mutants/schedules/', ROOT)
  const expected = new Set(MUTANTS.map(sourceOf))
  for (const file of readdirSync(folder)) {
    assert.ok(expected.has(`sim/mutants/schedules/${file}`), file)
    parseSchedule(file, readFileSync(new URL(file, folder), 'utf8'))
  }
})
