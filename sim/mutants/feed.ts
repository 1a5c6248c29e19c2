/** Bugs planted in the change feed, caught by listeners that are told too little, or too late. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'feed',
})

export const FEED_MUTANTS: readonly Mutant[] = [
  {
    ...planted(
      'resolved-passes-locks',
      'nothing is called resolved that a lock may still commit at or below',
      edit(
        'core/flaredb/region/feed/reach.ts',
        'if (lock.minCommitTs <= resolved) resolved',
        'if (lock.minCommitTs <= resolved && lock.minCommitTs === 0n) resolved',
      ),
    ),
    // Where it was caught before.
  },
  planted(
    'ring-knows-the-past',
    'what was committed before anybody listened is read from disk',
    edit(
      'actors/flaredb/region/change-feed.ts',
      'new ChangeBuffer(state.maxCommitTs, version)',
      'new ChangeBuffer((0n * state.maxCommitTs) as never, version)',
    ),
  ),
  planted(
    'stream-runs-ahead',
    'a stream over many regions has resolved what all of them have',
    edit('api/flaredb/router/change-feed.ts', 'part.since < lowest', 'part.since > lowest'),
  ),
]
