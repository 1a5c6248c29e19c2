/** Bugs planted in FlareDB. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'flare',
})

export const FLARE_MUTANTS: readonly Mutant[] = [
  planted(
    'stale-epoch-served',
    'a region refuses what is asked under an epoch that is over (G4)',
    edit(
      'actors/flaredb/region/commands.ts',
      "return this.#replica.checkEpoch(epoch, 'data')",
      "return epoch.version < 0 ? this.#replica.checkEpoch(epoch, 'data') : undefined",
    ),
    edit(
      'actors/flaredb/region/commands.ts',
      "this.#leadership.checkServing() ?? this.#replica.checkEpoch(submit.epoch, 'data')",
      'this.#leadership.checkServing()',
    ),
  ),
  planted(
    'split-does-not-freeze',
    'while a split is in the log nothing else is proposed, and epochs are checked at apply',
    edit(
      'actors/flaredb/region/leadership.ts',
      'this.#evaluator?.freeze()',
      "if (entry.type !== 'split') this.#evaluator?.freeze()",
    ),
    edit(
      'core/flaredb/region/replica.ts',
      'if (entry.version !== meta.descriptor.epoch.version) return STALE_EPOCH',
      '',
    ),
  ),
  planted(
    'reads-leave-no-trace',
    'nothing is committed at or below a timestamp that was read at',
    edit('core/flaredb/region/evaluator.ts', '    this.#clock.observeRead(at)\n', ''),
  ),
  planted(
    'read-passes-the-log',
    'what is in the log and will commit at or below a reading timestamp is waited for',
    edit(
      'core/flaredb/region/evaluator.ts',
      'wait: ahead || (lowest !== undefined && lowest <= at)',
      'wait: ahead',
    ),
  ),
  planted(
    'timestamp-before-locks',
    'a read of the newest takes its timestamp as it looks at locks, not when it comes',
    edit(
      'actors/flaredb/region/reads.ts',
      'const request = { query, epoch, caller, deadlineMs }',
      'const request = { query, epoch, caller, deadlineMs, ...this.#leadership.evaluator.beginRead(query) }',
    ),
    edit(
      'actors/flaredb/region/reads.ts',
      'const { at, wait } = evaluator.beginRead(query)',
      'evaluator.beginRead(query)\n    const { at, wait } = request',
    ),
  ),
  planted(
    'leader-serves-early',
    'a new leader serves once all of earlier terms is applied',
    edit(
      'actors/flaredb/region/leadership.ts',
      'if (state.appliedTerm !== term || ',
      'if (state.appliedTerm > term || ',
    ),
  ),
  planted(
    'window-not-persisted',
    'a new oracle begins above all that any other gave',
    edit(
      'core/flaredb/oracle/oracle.ts',
      'next: composeTs(foundMs, 0), endMs',
      'next: composeTs(0, 0), endMs',
    ),
  ),
  planted(
    'oracle-does-not-confirm',
    'an oracle asks whether it still leads before it answers',
    edit(
      'actors/flaredb/timestamp-oracle/actor.ts',
      'this.#leadershipCheck.add(requests)',
      'this.#onChecked(requests, this.#term)',
    ),
  ),
  planted(
    'tombstone-ignored',
    'a peer that is gone never comes back',
    edit(
      'actors/flaredb/store/inventory.ts',
      'destroyed !== undefined && destroyed >= peer',
      'destroyed !== undefined && destroyed < 0',
    ),
    edit(
      'actors/flaredb/region/split-children.ts',
      'value !== undefined && readPeerMarker([key, value]).peer >= peer',
      'value !== undefined && readPeerMarker([key, value]).peer < 0',
    ),
  ),
  planted(
    'child-starts-too-early',
    'a child starts once all that its parent wrote has landed',
    edit(
      'actors/flaredb/region/split-children.ts',
      'context.whenAllDurable(() => this.#register(descriptor, children))',
      'this.#register(descriptor, children)',
    ),
  ),
  planted(
    'living-lock-resolved',
    'locks of a transaction that lives stay',
    edit(
      'api/flaredb/router/lock-resolver.ts',
      "status.value.op !== 'txn-is' || status.value.status === 'alive'",
      "status.value.op !== 'txn-is'",
    ),
  ),
  planted(
    'late-prewrite-accepted',
    'a first phase that comes after its rollback is refused',
    edit(
      'core/flaredb/region/evaluate/prewrite.ts',
      '  if (rows.some((row) => isRollbackOf(row, startTs))) return rolledBack({ key }, startTs)\n',
      '',
    ),
  ),
  planted(
    'lost-update-accepted',
    'who wrote a key since a transaction started makes it fail',
    edit(
      'core/flaredb/region/evaluate/prewrite.ts',
      'row.commitTs > startTs && row.kind',
      'row.commitTs > startTs && row.commitTs < startTs && row.kind',
    ),
  ),
  planted(
    'commit-without-lock',
    'a commit that finds no lock is refused, unless it was done before',
    edit(
      'core/flaredb/region/evaluate/finish.ts',
      "if (status !== undefined && status !== 'rolled-back') return undefined",
      'if (status !== undefined) return undefined',
    ),
  ),
  planted(
    'commit-below-reader',
    'a transaction commits above the readers that went by its lock',
    edit(
      'core/flaredb/region/evaluate/finish.ts',
      'if (commitTs >= minCommitTs) return undefined',
      'if (commitTs > 0n || minCommitTs > 0n) return undefined',
    ),
  ),
  planted(
    'deletes-not-remembered',
    'a leader knows the newest version of a key that it wrote',
    edit(
      'core/flaredb/region/evaluate/newest.ts',
      "if (write.row === 'version') this",
      "if (write.row === 'version' && write.version.kind !== 'delete') this",
    ),
  ),
  planted(
    'snapshot-misses-locks',
    'a snapshot brings all that a region holds',
    edit(
      'actors/flaredb/region/snapshots.ts',
      'ranges: dataRanges(descriptor)',
      'ranges: dataRanges(descriptor).slice(0, 1)',
    ),
  ),
  planted(
    'read-passes-locks',
    'a lock whose transaction may commit at or below a reading timestamp is not read past',
    edit(
      'core/flaredb/region/read/locks.ts',
      'minCommitTs <= at && !pushed.has(startTs)',
      'minCommitTs < 0n && !pushed.has(startTs)',
    ),
  ),
  planted(
    'oracle-leaves-its-window',
    'timestamps are given below the end of the window on disk',
    edit(
      'core/flaredb/oracle/oracle.ts',
      '    if (next > composeTs(reign.endMs, 0)) return undefined\n',
      '',
    ),
  ),
  planted(
    'rows-behind-their-index',
    'what an entry wrote goes to disk with the applied index that counts it',
    edit(
      'actors/flaredb/region/applier.ts',
      '    for (const op of replicaOps(keys, state.takeChanges())) ops.push(op)\n    context.writeLazily(ops)\n',
      '    const late = this.late ?? []\n    this.late = ops\n    context.writeLazily([...late, ...replicaOps(keys, state.takeChanges())])\n',
    ),
  ),
  planted(
    'deleted-value-returns',
    'a delete goes in the same entry as the last of what it hides',
    edit(
      'core/flaredb/region/read/collect-scan.ts',
      '    this.#seenNewest = true\n    if (!isVisible(row, physicalMs(this.#safePoint))) this.#pendingDelete = row\n',
      '    if (isVisible(row, physicalMs(this.#safePoint))) this.#seenNewest = true\n    else this.#pendingDelete = row\n',
    ),
  ),
  planted(
    'secondaries-before-the-primary',
    'nothing else of a transaction is committed before its primary is',
    edit(
      'core/flaredb/txn/commit.ts',
      '    const keys = primaryFirst(batch, this.#primary.key)\n',
      '    const keys = primaryFirst(batch, this.#primary.key)\n    for (const rest of this.#locked) if (rest !== batch) this.#commitSecondaries(rest, commitTs)\n',
    ),
  ),
  planted(
    'lost-leadership-called-refusal',
    'what is in the log when leadership is lost is of unknown fate',
    edit('core/flaredb/region/evaluator.ts', 'proposal === undefined && resumeIndex === 0', 'resumeIndex === 0'),
  ),
  planted(
    'latches-hold-nobody',
    'commands on one key are evaluated one after another',
    edit(
      'core/flaredb/region/evaluate/latches.ts',
      'return task.blocked === 0',
      'return task.blocked >= 0',
    ),
  ),
  planted(
    'ids-given-twice',
    'a driver begins behind all ids that earlier ones took',
    edit(
      'core/flaredb/placement/ids.ts',
      'this.#next = picture.ids.next\n',
      'this.#next = Math.max(1, picture.ids.next - 1000)\n',
    ),
  ),
  planted(
    'driver-epoch-not-compared',
    'what a driver writes holds only under its own epoch',
    edit('actors/flaredb/placement-driver/persistence.ts', 'write([fence], ops,', 'write([], ops,'),
  ),
  planted(
    'guest-before-its-leader-knows',
    'a store is told of a new peer only once that is a member for good',
    edit(
      'actors/flaredb/region/membership.ts',
      'const known = peerOf(descriptor, peer)',
      'const known = this.#replica.findPeer(peer)',
    ),
  ),
  planted(
    'marks-not-heeded',
    'of two arrivals of a marked write one is done',
    edit(
      'core/flaredb/region/evaluate/write.ts',
      'if (known !== undefined) {',
      'if (known !== undefined && ops.length === 0) {',
    ),
  ),
  planted(
    'snapshot-misses-sessions',
    'a snapshot brings what was answered to sessions',
    edit('actors/flaredb/region/snapshots.ts', 'state.sessions.records()', '[]'),
  ),
  planted(
    'parent-keeps-locks',
    'locks go with the keys that a split gives away',
    edit(
      'core/flaredb/region/replica.ts',
      '    for (const child of parts.children) this.locks.removeRange(child)\n',
      '',
    ),
  ),
  planted(
    'newest-for-old-readers',
    'a row that is read by name is visible at the timestamp that is read at',
    edit(
      'core/flaredb/region/evaluator.ts',
      'state !== undefined && state.newestTs <= at ? state.live',
      'state !== undefined ? state.live',
    ),
  ),
]
