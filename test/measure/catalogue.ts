/**
 * Prints the outcomes of `plasma sim mutants` sooner. That command loads and compiles the simulator for each mutant,
 * which takes longer than its run. Here they share threads, and the command gets only those that were not caught.
 */

import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import { runMutants, testMutant } from '../../sim/mutants/runner.ts'
import { inParallel, withThread } from '../../sim/mutants/thread.ts'
import { PACKAGE_ROOT } from '../../src/node/config/own-files.ts'
import { schemataOf } from './schemata.ts'

/** Few, because a mutant has no effect here if its function runs while the modules load. */
const SEEDS = 3

const { sources, names } = schemataOf(MUTANTS, (file) =>
  readFileSync(join(PACKAGE_ROOT, file), 'utf8'),
)
const left = new Set(MUTANTS.map(({ name }) => name))
const included = MUTANTS.filter(({ name }) => names.includes(name))

await inParallel(included, availableParallelism(), (share) =>
  withThread({ sources }, async (thread) => {
    for (const mutant of share) {
      // The run without the mutant is on the same thread, so it fails too if an earlier one did lasting damage.
      const outcome = await testMutant(
        mutant,
        { seeds: SEEDS },
        {
          changed: { run: (schedule, limit) => thread.run(schedule, limit, mutant.name) },
          unchanged: thread,
        },
      )
      if (!outcome.caught) continue
      left.delete(mutant.name)
      console.log(JSON.stringify(outcome))
    }
  }),
)
if (left.size > 0) await runMutants([...left], {})
