/** Bugs planted in changes of mode, caught by the runs in which a namespace turns all the time. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'mode',
})

export const MODE_MUTANTS: readonly Mutant[] = [
  planted(
    'seal-not-waited-for',
    'every replica is sealed, and its rows are here, before rows are carried',
    edit(
      'actors/flaredb/region/mode-change.ts',
      'if (without.includes(peer) || this.#isReady(peer, eventual)) continue',
      'if (without.includes(peer) || peer > 0 || this.#isReady(peer, eventual)) continue',
    ),
  ),
  planted(
    'sealed-but-not-compared',
    'the leader has all that another replica had when that was sealed',
    edit(
      'actors/flaredb/region/mode-change.ts',
      "return mode === 'strong' || eventual?.hasSealedRowsOf(peer, epoch) === true",
      "return mode === 'strong' || eventual !== undefined",
    ),
  ),
  planted(
    'old-mode-not-wiped',
    'what is left of an earlier time in the other mode is gone before rows are carried',
    edit(
      'actors/flaredb/region/mode-conversion.ts',
      'this.clean = (epoch === 1 && !sealed) || state.conversionTs !== undefined',
      'this.clean = epoch > 0 || (!sealed && state.conversionTs === undefined)',
    ),
  ),
  planted(
    'sealed-takes-writes',
    'a sealed replica takes no more writes',
    edit(
      'actors/flaredb/region/replica.ts',
      "return sealed && access === 'write' ? { reason: 'mode-changes' } : undefined",
      "return sealed && access === 'write' && requested === 'strong' ? { reason: 'mode-changes' } : undefined",
    ),
  ),
]
