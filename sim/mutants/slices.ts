/** Mutants that ignore a slice limit. */

import { edit, type Mutant } from './mutant.ts'

export const SLICE_MUTANTS: readonly Mutant[] = [
  {
    name: 'page-limit-ignored',
    breaks: 'an input receives one bounded page of a scan',
    edits: [edit('runtime/context.ts', 'range, { rows, bytes }, (error', 'range, limit, (error')],
    suite: 'flare',
  },
  {
    name: 'scan-reply-unbounded',
    breaks: 'a region replies to a scan with one bounded page',
    edits: [
      edit('actors/flaredb/region/reads.ts', 'Math.min(query.limit, maxRows)', 'query.limit'),
    ],
    suite: 'flare',
  },
  {
    name: 'range-deleted-at-once',
    breaks: 'a range delete writes a bounded number of rows per entry',
    edits: [
      edit(
        'actors/flaredb/region/commands.ts',
        'Math.min(command.limit, maxRows)',
        'command.limit',
      ),
    ],
    suite: 'flare',
  },
  {
    name: 'range-walked-at-once',
    breaks: "Chainfire's requests visit a bounded number of keys per input",
    edits: [
      edit('core/chainfire/kv/slices.ts', 'return this.#spent >= this.#units', 'return false'),
    ],
  },
  {
    name: 'log-compacted-at-once',
    breaks: 'a compaction deletes a bounded number of log rows per input',
    edits: [
      edit('actors/raft-peer/log-store.ts', 'compact(base, this.#sliceRows)', 'compact(base)'),
    ],
  },
]
