/** Bugs planted in eventual namespaces, caught by the runs that have one. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'eventual',
})

export const EVENTUAL_MUTANTS: readonly Mutant[] = [
  planted(
    'future-stamp-adopted',
    'rows stamped further ahead than any clock may be are not taken',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      '!ahead(row.stamp.ms, context.wallMs)',
      '!ahead(row.stamp.ms, context.wallMs + 60_000)',
    ),
  ),
  planted(
    'tombstone-resurrected',
    'a tombstone goes only once every replica has it',
    edit(
      'core/flaredb/eventual/horizon.ts',
      'Math.min(nowMs - keptMs, ...contacts)',
      'nowMs - (keptMs + contacts.length > 0 ? 1000 : 0)',
    ),
  ),
  planted(
    'rows-dropped-before-hand-over',
    'who leaves hands over what others lack',
    edit(
      'actors/flaredb/region/eventual/replica.ts',
      'ranges: [this.#replica.descriptor], deleteRows: false',
      'ranges: [], deleteRows: false',
    ),
  ),
  planted(
    'stamp-bound-not-persisted',
    'a new life gives stamps above all of the lives before it',
    edit(
      'core/flaredb/eventual/clock.ts',
      'if (this.#ms < this.#boundMs) return undefined',
      'if (this.#ms >= 0) return undefined',
    ),
  ),
  planted(
    'newer-row-overwritten',
    'of two rows of a key the later stays',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      'if (order > 0) this.#accept',
      'if (order > 0 || (order < 0 && cached !== undefined)) this.#accept',
    ),
  ),
]
