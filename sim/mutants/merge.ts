/** Mutants of region merges and of the change feed. */

import { edit, mutant } from './mutant.ts'

export const MERGE = [
  mutant(
    'merge-without-locks',
    "a merge target takes over the source's locks",
    edit(
      'core/flaredb/region/replica.ts',
      '    for (const lock of locks) this.locks.put(lock)\n    const adminResult',
      '    const adminResult',
    ),
  ),
  mutant(
    'merge-forgets-sessions',
    "a merge target takes over the source's session results",
    edit(
      'core/flaredb/region/replica.ts',
      '    this.sessions.merge(sessions, meta.evictedSession)\n',
      '',
    ),
  ),
  mutant(
    'merge-keeps-evaluator',
    "a merge target gets a fresh timestamp and clears its caches before it serves the source's keys",
    edit(
      'actors/flaredb/region/peer.ts',
      "      case 'merged':\n        this.#stopServing()\n",
      "      case 'merged':\n",
    ),
  ),
  mutant(
    'merge-deletes-source-rows',
    'destroying a merged source keeps its rows for the target',
    edit(
      'actors/flaredb/region/destroy.ts',
      'const dataRanges = merged ? [] : [',
      'const dataRanges = [',
    ),
  ),
  mutant(
    'merge-tombstone-ignored',
    "a merged source's tombstone records that its rows belong to the target",
    edit(
      'actors/flaredb/region/actor.ts',
      'resumeDestroy(context,',
      'void ((c, t) => destroyPeer(c, t, () => {}))(context,',
    ),
  ),
  mutant(
    'merge-peer-without-source',
    "a store that has destroyed a merge's source creates no peer of the target from before the merge",
    edit('actors/flaredb/store/actor.ts', '      this.#requireMerged(source)\n', ''),
  ),
  // The placement driver, the leader and apply each check this, so all checks must be removed.
  mutant(
    'merge-ignores-epoch',
    'a target absorbs only a source that was sealed for its current epoch',
    edit('core/flaredb/region/replica.ts', ' || !sameEpoch(descriptor.epoch, entry.epoch))', ')'),
    edit(
      'core/flaredb/region/replica.ts',
      'return validateMerge(entry.source, descriptor) === undefined',
      'return true',
    ),
    edit(
      'core/flaredb/region/replica.ts',
      '    if (!sameEpoch(meta.mergeTarget.epoch, this.descriptor.epoch)) return STALE_EPOCH\n',
      '',
    ),
    edit(
      'actors/flaredb/region/merges.ts',
      'const problem = validateMerge(source, descriptor)',
      'const problem = undefined',
    ),
    edit(
      'core/flaredb/placement/merge.ts',
      'if (isNewerEpoch(target.descriptor.epoch, mergeTarget.epoch)) {',
      'if (status.timedOut) {',
    ),
    edit(
      'core/flaredb/placement/merge.ts',
      "recipient: 'target', epoch: mergeTarget.epoch }",
      "recipient: 'target', epoch: target.descriptor.epoch }",
    ),
  ),
  mutant(
    'merge-snapshot-beside-source',
    'a snapshot of a merge target also replaces the local source',
    edit(
      'actors/flaredb/region/snapshots.ts',
      'const source = staged?.mergedSource && readSealedSource(context, staged.mergedSource)',
      'const source = undefined',
    ),
  ),
  mutant(
    'session-forgotten-at-split',
    'a split copies the session results to its children',
    edit(
      'core/flaredb/region/replica.ts',
      'sessions: this.sessions.records(), configuration',
      'sessions: [], configuration',
    ),
  ),
  mutant(
    'cleared-peer-never-ends',
    'a peer that restarts after deleting its last rows is still destroyed',
    edit('actors/flaredb/region/destroy.ts', '    finish()\n    return', '    return'),
  ),
]

export const FEED = [
  mutant(
    'resolved-passes-locks',
    'the resolved timestamp stays below the earliest commit timestamp of every lock',
    edit(
      'core/flaredb/region/read/changes.ts',
      'if (lock.minCommitTs <= resolved) resolved',
      'if (lock.minCommitTs <= resolved && lock.minCommitTs === 0n) resolved',
    ),
  ),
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
  mutant(
    'merge-waits-long-for-follower',
    'the loss of a follower during a merge stops the source for only a few seconds',
    edit(
      'actors/flaredb/placement-driver/merges.ts',
      'SEAL_TIMEOUT_MS = 2000',
      'SEAL_TIMEOUT_MS = 10_000',
    ),
  ),
]
