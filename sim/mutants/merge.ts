/** Bugs planted in merges of regions, caught by the short runs about them. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'merge',
})

export const MERGE_MUTANTS: readonly Mutant[] = [
  planted(
    'merge-without-locks',
    'a target serves with the locks of its source',
    edit(
      'core/flaredb/region/replica.ts',
      '    for (const lock of locks) this.locks.put(lock)\n    const structure',
      '    const structure',
    ),
  ),
  planted(
    'merge-forgets-sessions',
    'a target knows what its source answered to marked writes',
    edit(
      'core/flaredb/region/replica.ts',
      '    this.sessions.merge(sessions, meta.evictedSession)\n',
      '',
    ),
  ),
  planted(
    'merge-keeps-evaluator',
    'a target draws a fresh timestamp, and forgets what it knew, before it serves what its source had',
    edit(
      'actors/flaredb/region/peer.ts',
      "      case 'merged':\n        this.#stopServing()\n",
      "      case 'merged':\n",
    ),
  ),
  planted(
    'merge-takes-rows-along',
    'a source that was taken in leaves its rows to its target',
    edit(
      'actors/flaredb/region/destroy.ts',
      'const dataRanges = merged ? [] : [',
      'const dataRanges = [',
    ),
  ),
  planted(
    'merge-forgets-whose-rows',
    "the tombstone of a source says for good that its rows are its target's",
    edit('actors/flaredb/region/actor.ts', 'resumeDestroy(context,', 'destroyPeer(context,'),
  ),
  // Driver, leader and log each see to it: one of them would do.
  planted(
    'merge-whatever-epoch',
    'a target takes in only whom it was sealed for, at the very epoch of the target',
    edit('core/flaredb/region/replica.ts', ' || !sameEpoch(descriptor.epoch, entry.epoch))', ')'),
    edit(
      'core/flaredb/region/replica.ts',
      'return validateMerge(entry.source, descriptor) === undefined',
      'return true',
    ),
    edit(
      'core/flaredb/region/replica.ts',
      '    if (!sameEpoch(meta.sealedFor.epoch, this.descriptor.epoch)) return STALE_EPOCH\n',
      '',
    ),
    edit(
      'actors/flaredb/region/merges.ts',
      'const problem = validateMerge(source, descriptor)',
      'const problem = undefined',
    ),
    edit(
      'core/flaredb/placement/merge-step.ts',
      'if (isNewerEpoch(target.descriptor.epoch, sealedFor.epoch)) {',
      'if (sides.late) {',
    ),
    edit(
      'core/flaredb/placement/merge-step.ts',
      "of: 'target', epoch: sealedFor.epoch }",
      "of: 'target', epoch: target.descriptor.epoch }",
    ),
  ),
  planted(
    'merge-snapshot-beside-source',
    'a snapshot of a target is put in the place of its source, too',
    edit(
      'actors/flaredb/region/snapshots.ts',
      'const source = staged?.absorbed && readSealedSource(context, staged.absorbed)',
      'const source = undefined',
    ),
  ),
  planted(
    'session-forgotten-at-split',
    'a split copies what was answered to sessions',
    edit(
      'core/flaredb/region/replica.ts',
      'sessions: this.sessions.records(), configuration',
      'sessions: [], configuration',
    ),
  ),
]
