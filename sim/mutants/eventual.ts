/** Mutants of eventual namespaces. */

import { edit, type Mutant } from './mutant.ts'

const mutant = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'eventual',
})

export const EVENTUAL_MUTANTS: readonly Mutant[] = [
  mutant(
    'future-timestamp-accepted',
    'rows with timestamps beyond the clock skew bound are rejected',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      '!isTooFarAhead(row.timestamp.ms, context.wallMs)',
      '!isTooFarAhead(row.timestamp.ms, context.wallMs + 60_000)',
    ),
  ),
  mutant(
    'tombstone-resurrected',
    'a tombstone is collected only after every replica has it',
    edit(
      'core/flaredb/eventual/rows.ts',
      'Math.min(nowMs - retentionMs, ...repairTimesMs)',
      'nowMs - (retentionMs + repairTimesMs.length > 0 ? 1000 : 0)',
    ),
  ),
  mutant(
    'rows-dropped-before-hand-over',
    'a replica hands over its rows before it is removed',
    edit(
      'actors/flaredb/region/eventual/replica.ts',
      'ranges: [this.#replica.descriptor], deleteRows: false',
      'ranges: [], deleteRows: false',
    ),
  ),
  mutant(
    'timestamp-bound-not-persisted',
    'timestamps keep increasing across restarts',
    edit(
      'core/flaredb/eventual/hybrid-clock.ts',
      'if (this.#ms < this.#boundMs) return undefined',
      'if (this.#ms >= 0) return undefined',
    ),
  ),
  mutant(
    'newer-row-overwritten',
    'the last writer wins',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      'if (order > 0) this.#accept',
      'if (order > 0 || (order < 0 && cached !== undefined)) this.#accept',
    ),
  ),
]
