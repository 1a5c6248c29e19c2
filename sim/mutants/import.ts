/** Mutants of the import from etcd. */

import { edit, type Mutant } from './mutant.ts'

const schedule = 'sim/schedules/import.yaml'

export const IMPORT_MUTANTS: readonly Mutant[] = [
  {
    name: 'imported-lease-expires',
    breaks: 'the TTL of an imported lease starts when the import ends',
    edits: [edit('actors/chainfire/lease-expirer/actor.ts', ' && !this.#isImporting', '')],
    schedule,
  },
  {
    name: 'imported-changes-dropped',
    breaks: 'a restart keeps the imported changes of an incomplete revision',
    edits: [
      edit(
        'actors/chainfire/rows.ts',
        'compareRevisions(decodeRevisionKey(keys, key), endOfVersions(applied)) >= 0',
        'decodeRevisionKey(keys, key).main > applied.revision',
      ),
    ],
    schedule,
  },
]
