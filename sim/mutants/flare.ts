/** Mutants of FlareDB's regions, transactions, timestamp oracle and placement driver. */

import { edit, mutant } from './mutant.ts'

/**
 * A mutant must be caught by what clients see, so this removes the assertion that compares the scan
 * cache with the disk.
 */
export const WITHOUT_SCAN_CHECK = edit(
  'actors/flaredb/region/reads.ts',
  "stored.op !== 'scan' ||",
  'true ||',
)

export const FLARE = [
  mutant(
    'drop-does-not-fence',
    'once a drop is acknowledged, no region of the namespace serves',
    edit(
      'actors/flaredb/placement-driver/drops.ts',
      'if (unconfirmed.length === 0 ||',
      'if (unconfirmed.length >= 0 ||',
    ),
  ),
  mutant(
    'isolated-node-trusts-its-clock',
    'a node with a wrong date does not move cluster time after it was cut off for long',
    edit(
      'core/flaredb/clock/cluster-time.ts',
      'if (fresh.length >= majority)',
      'if (fresh.length >= 0)',
    ),
  ),
  mutant(
    'slow-date-samples-ignored',
    'a node that starts with a wrong date does not move cluster time, even if its links are slow',
    edit(
      'actors/flaredb/clock/actor.ts',
      'MAX_DISCARDED_SAMPLES = 4',
      'MAX_DISCARDED_SAMPLES = Infinity',
    ),
  ),
  mutant(
    'removed-store-comes-back',
    'the store of a node that has left the cluster stays gone',
    edit('actors/flaredb/placement-driver/admin.ts', 'this.#hasLeft(name)', "name === ''"),
  ),
  mutant(
    'abandoned-write-pipelined',
    'a late copy of a write that its client has given up does not follow a newer write into the log',
    edit('core/flaredb/region/evaluate/pipelining.ts', ' || sequence < open.ackedBelow', ''),
  ),
  mutant(
    'scan-cache-settled-by-rollback',
    'a page that ends on a rollback record does not cache that key as absent',
    edit(
      'core/flaredb/region/read/scan-cache.ts',
      'rows.findLast(isPutOrDelete)',
      'rows.findLast((row) => isPutOrDelete(row) || true)',
    ),
    WITHOUT_SCAN_CHECK,
  ),
  mutant(
    'backup-reads-latest',
    'a backup reads all pages of strong namespaces at one timestamp',
    edit(
      'api/flaredb/router/backup-reader.ts',
      "mode === 'strong' ? timestamp : undefined",
      'timestamp < 0n ? timestamp : undefined',
    ),
  ),
  mutant(
    'backup-hides-missing-range',
    'a backup names the keys that it lacks',
    edit(
      'api/flaredb/router/backup-reader.ts',
      "addDefect('missing', 'no replica could be read')",
      '',
    ),
  ),
  mutant(
    'stale-epoch-served',
    'a region rejects requests with a stale epoch',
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
  mutant(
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
  mutant(
    'read-timestamp-not-recorded',
    'nothing commits at or below a timestamp that was already read',
    edit('core/flaredb/region/evaluator.ts', '    this.#clock.observeRead(readTs)\n', ''),
  ),
  mutant(
    'read-passes-the-log',
    'a read waits for proposed writes at or below its timestamp',
    edit(
      'core/flaredb/region/evaluator.ts',
      'wait: ahead || (lowest !== undefined && lowest <= readTs)',
      'wait: ahead',
    ),
  ),
  mutant(
    'timestamp-before-locks',
    'a latest-value read takes its timestamp when it checks locks, not when it arrives',
    edit(
      'actors/flaredb/region/reads.ts',
      'const request = { query, epoch, caller, deadlineMs }',
      'const request = { query, epoch, caller, deadlineMs, ...this.#leadership.evaluator.beginRead(query) }',
    ),
    edit(
      'actors/flaredb/region/reads.ts',
      'const { readTs, wait } = evaluator.beginRead(query)',
      'evaluator.beginRead(query)\n    const { readTs, wait } = request',
    ),
  ),
  mutant(
    'leader-serves-early',
    'a new leader serves only after applying all entries of earlier terms',
    edit(
      'actors/flaredb/region/leadership.ts',
      'if (state.appliedTerm !== term || ',
      'if (state.appliedTerm > term || ',
    ),
  ),
  mutant(
    'window-not-persisted',
    'a new oracle starts above every timestamp issued before',
    edit(
      'core/flaredb/oracle/allocator.ts',
      'next: composeTs(startMs, 0), endMs',
      'next: composeTs(0, 0), endMs',
    ),
    // The wait for the end of the window would hide the bug.
    edit(
      'core/flaredb/oracle/allocator.ts',
      'return wallMs < startMs && startMs',
      'return wallMs < 0 && startMs',
    ),
  ),
  mutant(
    'oracle-does-not-confirm',
    'the oracle confirms its leadership before it responds',
    edit(
      'actors/flaredb/timestamp-oracle/actor.ts',
      'this.#leadershipCheck.add(requests)',
      'this.#onChecked(requests, this.#term)',
    ),
  ),
  mutant(
    'leader-lease-never-ends',
    "a region's leader serves reads without ReadIndex only until its lease ends",
    edit(
      'actors/raft-peer/leader-lease.ts',
      'isCurrent && nowMs < round.startMs + LEASE_MS',
      'isCurrent',
    ),
  ),
  mutant(
    'leader-lease-survives-transfer',
    'a leader that has sent TimeoutNow no longer uses its lease',
    edit('actors/raft-peer/leader-lease.ts', ' || term === this.#transferTerm', ''),
  ),
  mutant(
    'leader-lease-forgotten',
    'a restarted peer does not vote while a leader may still rely on its promise',
    edit('actors/raft-peer/leader-lease.ts', 'forgottenMs + PROMISE_MS', 'forgottenMs'),
  ),
  mutant(
    'leader-lease-promise-broken',
    'a follower grants no pre-vote or vote while it has promised not to',
    edit('actors/raft-peer/leader-lease.ts', 'return !this.hasPromised(nowMs)', 'return true'),
  ),
  mutant(
    'leader-lease-outlasts-promise',
    'a lease ends before the promises on which it rests',
    edit('actors/raft-peer/leader-lease.ts', '0.75 * PROMISE_MS', '1.5 * PROMISE_MS'),
  ),
  mutant(
    'version-cache-filled-late',
    'a reader does not cache the versions that it read before a write was applied',
    edit('core/flaredb/region/evaluate/version-cache.ts', 'this.get(key) === before && ', ''),
  ),
  mutant(
    'tombstone-ignored',
    'a destroyed peer is never recreated',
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
  mutant(
    'child-starts-too-early',
    "a split child starts only after its parent's writes are durable",
    edit(
      'actors/flaredb/region/split-children.ts',
      'context.whenAllDurable(() => this.#register(descriptor, children))',
      'this.#register(descriptor, children)',
    ),
  ),
  mutant(
    'live-lock-resolved',
    'the locks of a live transaction are not resolved',
    edit(
      'api/flaredb/router/lock-resolver.ts',
      "status.value.op !== 'txn-status' || status.value.status === 'alive'",
      "status.value.op !== 'txn-status'",
    ),
  ),
  mutant(
    'reservation-ignored',
    'a retried transaction gets its turn on its keys, so none starves',
    edit(
      'core/flaredb/region/evaluate/lock-waits.ts',
      'return reservation.owner !== priority',
      'return false',
    ),
  ),
  mutant(
    'reservations-out-of-order',
    'regions are reserved in key order, so reservations cannot deadlock',
    edit('api/flaredb/router/reserver.ts', 'keys.toSorted(compareTxnKeys)', 'keys'),
  ),
  mutant(
    'late-prewrite-accepted',
    'a prewrite that arrives after its rollback is rejected',
    edit(
      'core/flaredb/region/evaluate/transaction.ts',
      '  if (rows.some((row) => isRollbackOf(row, startTs))) return rolledBack({ key }, startTs)\n',
      '',
    ),
  ),
  mutant(
    'lost-update-accepted',
    "a write after a transaction's start timestamp causes a conflict",
    edit(
      'core/flaredb/region/evaluate/transaction.ts',
      'row.commitTs > startTs && row.kind',
      'row.commitTs > startTs && row.commitTs < startTs && row.kind',
    ),
  ),
  mutant(
    'commit-without-lock',
    'a commit without a lock is rejected unless it already succeeded',
    edit(
      'core/flaredb/region/evaluate/transaction.ts',
      "if (status === undefined || status === 'rolled-back') return rolledBack({ key }, startTs)",
      "if (status === 'rolled-back') return undefined\n  if (status === undefined) return rolledBack({ key }, startTs)",
    ),
  ),
  mutant(
    'commit-below-reader',
    'a transaction commits above the timestamps of readers that pushed its lock',
    edit(
      'core/flaredb/region/evaluate/transaction.ts',
      'if (commitTs >= minCommitTs) return undefined',
      'if (commitTs > 0n || minCommitTs > 0n) return undefined',
    ),
  ),
  mutant(
    'deletes-not-remembered',
    "a leader's cache has the latest version of each key that it wrote",
    edit(
      'core/flaredb/region/evaluate/version-cache.ts',
      "if (write.row === 'version') this",
      "if (write.row === 'version' && write.version.kind !== 'delete') this",
    ),
  ),
  mutant(
    'snapshot-misses-locks',
    "a snapshot contains all of a region's data",
    edit(
      'actors/flaredb/region/snapshots.ts',
      'ranges: dataRanges(descriptor)',
      'ranges: dataRanges(descriptor).slice(0, 1)',
    ),
  ),
  mutant(
    'read-passes-locks',
    'a read does not bypass a lock that may commit at or below its timestamp',
    edit(
      'core/flaredb/region/read/readers.ts',
      'minCommitTs <= readTs && !pushed.has(startTs)',
      'minCommitTs < 0n && !pushed.has(startTs)',
    ),
  ),
  mutant(
    'oracle-leaves-its-window',
    'timestamps stay below the end of the persisted window',
    edit(
      'core/flaredb/oracle/allocator.ts',
      '    if (next > composeTs(window.endMs, 0)) return undefined\n',
      '',
    ),
  ),
  mutant(
    'rows-behind-their-index',
    "an entry's writes are persisted atomically with its applied index",
    edit(
      'actors/flaredb/region/applier.ts',
      '    for (const op of replicaOps(keys, state.takeChanges())) ops.push(op)\n    context.writeLazily(ops)\n',
      '    const late = this.late ?? []\n    this.late = ops\n    context.writeLazily([...late, ...replicaOps(keys, state.takeChanges())])\n',
    ),
  ),
  mutant(
    'deleted-value-returns',
    'garbage collection removes a delete together with the last version that it hides',
    edit(
      'core/flaredb/region/read/gc-scan.ts',
      '    this.#seenNewest = true\n    if (!isVisible(row, physicalMs(this.#safePoint))) this.#pendingDelete = row\n',
      '    if (isVisible(row, physicalMs(this.#safePoint))) this.#seenNewest = true\n    if (!this.#seenNewest) this.#pendingDelete = row\n',
    ),
  ),
  mutant(
    'secondaries-before-the-primary',
    'secondary keys commit only after the primary',
    edit(
      'core/flaredb/txn/coordinator.ts',
      '    const keys = primaryFirst(batch, this.#primary.key)\n',
      '    const keys = primaryFirst(batch, this.#primary.key)\n    for (const rest of this.#locked) if (rest !== batch) this.#commitSecondaries(rest, commitTs)\n',
    ),
  ),
  mutant(
    'lost-leadership-reported-as-rejection',
    'a proposal is indeterminate if leadership is lost',
    edit(
      'core/flaredb/region/evaluator.ts',
      'proposal === undefined && resumeIndex === 0',
      'resumeIndex === 0',
    ),
  ),
  mutant(
    'latches-do-not-block',
    'commands on the same key are evaluated serially',
    edit(
      'core/flaredb/region/evaluate/latches.ts',
      'return task.blocked === 0',
      'return task.blocked >= 0',
    ),
  ),
  mutant(
    'conditional-write-pipelined',
    'a compare-and-swap waits until the earlier writes of its key are applied',
    edit(
      'core/flaredb/region/evaluate/pipelining.ts',
      ' || command.ops.some(({ expect }) => expect !== undefined)',
      '',
    ),
  ),
  mutant(
    'retry-pipelined',
    'a retry that follows its first attempt into the log is applied once',
    edit('core/flaredb/region/evaluate/pipelining.ts', 'open.sequences.has(sequence) || ', ''),
  ),
  mutant(
    'pipelined-timestamps-repeat',
    'each pipelined write commits above the one before it',
    edit('core/flaredb/region/evaluator.ts', 'laterTs(atLeast, abovePipeline)', 'atLeast'),
    edit('core/flaredb/region/evaluate/latches.ts', 'commitTs > latch.pipelineTs', 'true'),
  ),
  mutant(
    'scan-cache-misses-writes',
    'the scan cache follows the applied writes',
    edit('actors/flaredb/region/peer.ts', 'this.#reads.scanCache.onApplied(writes)', ''),
    WITHOUT_SCAN_CHECK,
  ),
  mutant(
    'scan-cache-filled-late',
    'a page enters the scan cache with the writes that were applied while it was read',
    edit('core/flaredb/region/read/scan-cache.ts', 'fill.writes.push([key, write])', ''),
    WITHOUT_SCAN_CHECK,
  ),
  mutant(
    'scan-cache-hides-old-versions',
    'a scan of an old snapshot reads a key that has changed since then from disk',
    edit(
      'core/flaredb/region/read/scan-cache.ts',
      'if (row.commitTs > readTs || ',
      'if (row.commitTs > readTs) return true\n      if (',
    ),
    WITHOUT_SCAN_CHECK,
  ),
  mutant(
    'ids-allocated-twice',
    'a new placement driver allocates ids above all earlier ones',
    edit(
      'core/flaredb/placement/id-allocator.ts',
      'this.#next = cluster.ids.next\n',
      'this.#next = Math.max(1, cluster.ids.next - 1000)\n',
    ),
  ),
  mutant(
    'driver-epoch-not-compared',
    "a placement driver's writes are fenced by its epoch",
    edit('actors/flaredb/placement-driver/persistence.ts', 'write([fence], ops,', 'write([], ops,'),
  ),
  mutant(
    'peer-created-before-commit',
    'a store creates a peer only after its addition is committed',
    edit(
      'actors/flaredb/region/membership.ts',
      'const knownPeer = peerOf(descriptor, peer)',
      'const knownPeer = this.#replica.findPeer(peer)',
    ),
  ),
  mutant(
    'session-write-not-deduplicated',
    'a retried session write is applied once',
    edit(
      'core/flaredb/region/evaluate/write.ts',
      'if (duplicate !== undefined) return',
      'if (duplicate !== undefined && ops.length === 0) return',
    ),
  ),
  mutant(
    'snapshot-misses-sessions',
    'a snapshot includes the session results',
    edit('actors/flaredb/region/snapshots.ts', 'state.sessions.records()', '[]'),
  ),
  mutant(
    'parent-keeps-locks',
    'a split moves locks along with their keys',
    edit(
      'core/flaredb/region/replica.ts',
      '    for (const child of parts.children) this.locks.removeRange(child)\n',
      '',
    ),
  ),
  mutant(
    'newest-for-old-readers',
    'a point read returns only versions that are visible at its timestamp',
    edit(
      'core/flaredb/region/evaluator.ts',
      'state === undefined || state.newestTs > readTs',
      'state === undefined',
    ),
  ),
  mutant(
    'time-stands-still',
    'cluster time keeps advancing after a wall clock that was ahead is corrected',
    edit(
      'core/flaredb/clock/cluster-time.ts',
      'Math.max(medianMs, this.floorMs(nowMs))',
      'medianMs',
    ),
  ),
  mutant(
    'page-limit-ignored',
    'an input receives one bounded page of a scan',
    edit('runtime/context.ts', 'range, bounded, (error', 'range, limit, (error'),
  ),
  mutant(
    'scan-reply-unbounded',
    'a region replies to a scan with one bounded page',
    edit('actors/flaredb/region/reads.ts', 'Math.min(query.limit, maxRows)', 'query.limit'),
  ),
  mutant(
    'range-deleted-at-once',
    'a range delete writes a bounded number of rows per entry',
    edit('actors/flaredb/region/commands.ts', 'Math.min(command.limit, maxRows)', 'command.limit'),
  ),
  mutant(
    'store-not-drained',
    'a member leaves the roster only after its replicas have moved',
    edit('core/membership/plan.ts', "ownStoreOf(observed, member)?.state === 'gone'", 'true'),
  ),
  mutant(
    'scan-passes-first-lock',
    'a scan stops before the nearest of several locks',
    edit(
      'core/flaredb/region/read/readers.ts',
      'found.at(-1) : found[0]',
      'found[0] : found.at(-1)',
    ),
  ),
  mutant(
    'retry-hides-lost-reply',
    'a write whose reply was lost stays undetermined if its retry fails',
    edit(
      'api/flaredb/router/writer.ts',
      'anyMaybeApplied(items) ? this.#undetermined : failure',
      'failure',
    ),
  ),
  mutant(
    'split-reported-early',
    "a store attributes a child's keys to the parent until the child is registered",
    edit(
      'actors/flaredb/region/heartbeat.ts',
      'if (splitUnregistered || mergeUnregistered) return',
      'if (mergeUnregistered) return',
    ),
  ),
  mutant(
    'region-pages-unbounded',
    'a list of regions fits in a message, however long their boundaries are',
    edit('core/flaredb/region/pages.ts', ' || bytes > MAX_KEY_BYTES_PER_PAGE', ''),
  ),
]
