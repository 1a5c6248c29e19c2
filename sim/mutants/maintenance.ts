/** Mutants of alarms and of the corruption check. */

import { edit, type Mutant } from './mutant.ts'

const SCHEDULE = 'sim/mutants/schedules/busy-operator.yaml'

export const MAINTENANCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'nospace-ignored-in-txn',
    schedule: SCHEDULE,
    breaks: 'NOSPACE rejects a transaction with a put',
    edits: [edit('core/chainfire/kv/alarms.ts', 'command.request.success.some(canGrow) || ', '')],
  },
  {
    name: 'compacted-versions-hashed',
    schedule: SCHEDULE,
    breaks: 'the hash does not depend on the progress of physical compaction',
    edits: [edit('core/chainfire/kv/data-hash.ts', ' || this.#isCompacted(version)', '')],
  },
  {
    name: 'values-not-hashed',
    schedule: SCHEDULE,
    breaks: 'a member whose data differs is detected',
    edits: [edit('core/chainfire/kv/data-hash.ts', 'else hashPair(this.#hash, kv)', '')],
  },
]
