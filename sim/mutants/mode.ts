/** Mutants of namespace mode changes. */

import { edit, type Mutant } from './mutant.ts'

const mutant = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'mode',
})

export const MODE_MUTANTS: readonly Mutant[] = [
  mutant(
    'seal-not-waited-for',
    'rows are converted only after every replica is sealed and has sent its rows',
    edit(
      'actors/flaredb/region/mode-change.ts',
      'if (excludedPeers.includes(peer) || this.#isReady(peer, eventual)) continue',
      'if (excludedPeers.includes(peer) || peer > 0 || this.#isReady(peer, eventual)) continue',
    ),
  ),
  {
    ...mutant(
      'sealed-but-not-compared',
      'the leader has every row that a replica had when it was sealed',
      edit(
        'actors/flaredb/region/mode-change.ts',
        "return mode === 'strong' || eventual?.hasSealedRowsOf(peer, epoch) === true",
        "return mode === 'strong' || eventual !== undefined",
      ),
    ),
    schedule: 'sim/mutants/schedules/seal-not-waited-for.yaml',
  },
  mutant(
    'old-mode-not-wiped',
    'rows left from an earlier period in the new mode are deleted before conversion',
    edit(
      'actors/flaredb/region/mode-conversion.ts',
      'this.clean = (epoch === 1 && !sealed) || state.conversionTs !== undefined',
      'this.clean = epoch > 0 || (!sealed && state.conversionTs === undefined)',
    ),
  ),
  mutant(
    'sealed-takes-writes',
    'a sealed replica rejects writes',
    edit(
      'actors/flaredb/region/replica.ts',
      "return sealed && access === 'write' ? { reason: 'mode-changes' } : undefined",
      "return sealed && access === 'write' && requested === 'strong' ? { reason: 'mode-changes' } : undefined",
    ),
  ),
]
