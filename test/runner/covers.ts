/**
 * Reads which source files a test covers. A test file declares them in one or more comments above its imports:
 *
 *     // @covers backup src/cli/offline src/core/durable/{keys,record}.ts
 *
 * Each word is a feature from `features.ts`, a folder with all that is below it, a file, or a glob pattern. A test
 * declares the code whose faults it was written to find, and not all the code that it happens to execute.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ListedMutant, MUTANTS } from '../../sim/mutants/catalogue.ts'
import type { Suite } from '../../sim/suites.ts'
import { FEATURES } from './features.ts'
import { MUTANTS_FILE, mutantTest } from './parts.ts'

const DECLARATION = /^\/\/ @covers (.*)/gm

/** The folders that hold a suite's workload and checkers, unless that is only `sim/SUITE`. */
const SUITE_FOLDERS: Partial<Record<Suite, readonly string[]>> = {
  chainfire: ['sim/chainfire', 'sim/membership', 'sim/etcd-auth'],
  maintenance: ['sim/chainfire'],
  flare: ['sim/flaredb'],
  merge: ['sim/flaredb'],
  feed: ['sim/flaredb'],
  eventual: ['sim/flaredb'],
  mode: ['sim/flaredb'],
  actors: ['sim/durable'],
}

/** Returns the paths and patterns that a test covers, with each feature replaced by its own. */
export function coveredBy(root: string, test: string): string[] {
  const mutant = MUTANTS.find((each) => mutantTest(each) === test)
  if (mutant !== undefined) return coveredByMutant(mutant)
  return [...readFileSync(join(root, test), 'utf8').matchAll(DECLARATION)]
    .flatMap(([, words = '']) => words.trim().split(/\s+/))
    .flatMap((word) => FEATURES[word] ?? word)
}

const coveredByMutant = ({ name, suite, edits }: ListedMutant): string[] => [
  ...edits.map(({ file }) => file),
  `sim/mutants/schedules/${name}.yaml`,
  ...(SUITE_FOLDERS[suite] ?? [`sim/${suite}`]),
  // All suites share these checkers.
  'sim/engine/checkers',
  MUTANTS_FILE,
]
