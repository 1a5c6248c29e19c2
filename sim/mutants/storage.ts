/** Mutants of the segment files. `test/storage/shard-store.test.ts` covers the rules of recovery. */

import { edit, type Mutant } from './mutant.ts'

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'live-rows-not-moved',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'the live rows of a segment are in LevelDB before it is removed',
    edits: [
      edit('storage/segments/shard-store.ts', 'this.#write(ops, rows,', 'this.#write([], rows,'),
    ],
  },
]
