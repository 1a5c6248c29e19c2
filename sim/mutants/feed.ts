/** Mutants of the change feed. */

import { edit, type Mutant } from './mutant.ts'

const mutant = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'feed',
})

export const FEED_MUTANTS: readonly Mutant[] = [
  {
    ...mutant(
      'resolved-passes-locks',
      'the resolved timestamp stays below the earliest commit timestamp of every lock',
      edit(
        'core/flaredb/region/read/changes.ts',
        'if (lock.minCommitTs <= resolved) resolved',
        'if (lock.minCommitTs <= resolved && lock.minCommitTs === 0n) resolved',
      ),
    ),
  },
  mutant(
    'feed-skips-disk-history',
    'changes from before the first subscription are read from disk',
    edit(
      'actors/flaredb/region/change-feed.ts',
      'new ChangeBuffer(state.maxCommitTs, version)',
      'new ChangeBuffer((0n * state.maxCommitTs) as never, version)',
    ),
  ),
  mutant(
    'stream-runs-ahead',
    "a stream's resolved timestamp is the minimum over its regions",
    edit('api/flaredb/router/change-feed.ts', 'progress.since < lowest', 'progress.since > lowest'),
  ),
]
