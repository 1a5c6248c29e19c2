/** Mutants of alarms and of the corruption check. */

import { edit, type Mutant } from './mutant.ts'

export const MAINTENANCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'nospace-ignored-in-txn',
    suite: 'maintenance',
    breaks: 'NOSPACE rejects a transaction with a put',
    edits: [edit('core/chainfire/kv/alarms.ts', 'command.request.success.some(canGrow) || ', '')],
  },
  {
    name: 'compacted-versions-hashed',
    suite: 'maintenance',
    breaks: 'the hash does not depend on the progress of physical compaction',
    edits: [edit('core/chainfire/kv/data-hash.ts', ' || this.#isCompacted(version)', '')],
  },
  {
    name: 'values-not-hashed',
    suite: 'maintenance',
    breaks: 'a member whose data differs is detected',
    edits: [edit('core/chainfire/kv/data-hash.ts', 'else hashPair(this.#hash, kv)', '')],
  },
]
