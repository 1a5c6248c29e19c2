/** A program with many mutants behaves like the active one alone. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runInNewContext } from 'node:vm'
import { edit, mutant } from '../../sim/mutants/mutant.ts'
import { schemataOf } from './schemata.ts'

const PROGRAM = `const BASE = 100
const twice = (n) => 2 * n
function total(n) {
  const parts = [1, 3].map((part) => { return part * n })
  return BASE + twice(parts[0]) + parts[1]
}
total(10)`

const change = (find: string, put: string) => edit('a.ts', find, put)
const MUTANTS = [
  mutant('expression', '', change('(n) => 2 * n', '(n) => 30 * n')),
  mutant('nested', '', change('part * n', 'part')),
  mutant('several', '', change('[1, 3]', '[10, 30]'), change('BASE + ', ''), change('2 * n', 'n')),
  mutant('constant', '', change('100', '0'), change('part * n', '0')),
  mutant('parameter', '', change('total(n', 'total(n = 1')),
]
const { names, sources } = schemataOf(MUTANTS, () => PROGRAM)

it('leaves out a mutant with any edit outside the bodies of functions', () => {
  assert.deepEqual(names, ['expression', 'nested', 'several'])
})

it('has all edits of the active mutant, and no others', () => {
  const run = (activeMutant?: string) =>
    runInNewContext(sources['src/a.ts'] ?? '', { activeMutant })
  assert.deepEqual([run(), ...names.map(run)], [150, 430, 105, 400])
})
