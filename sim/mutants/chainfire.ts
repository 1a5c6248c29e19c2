/** Mutants of Raft, the runtime, storage and Chainfire. */

import { edit, mutant } from './mutant.ts'

/** Removes the check in the handshake, which would hide a bug in the Raft group's own checks. */
const EMPTY_MEMBER_JOINS = edit(
  'core/membership/admission.ts',
  'else if (!listed)',
  'else if (false)',
)

const QUEUES = 'api/chainfire/locks/queues.ts'

const STORE = 'api/chainfire/auth/store.ts'

export const CHAINFIRE = [
  mutant(
    'vote-not-persisted',
    'a vote is durable before it is sent',
    edit(
      'storage/raft-state.ts',
      'putUint64(payload, 8, state.vote ?? (NO_VOTE as PeerId))',
      'putUint64(payload, 8, NO_VOTE as PeerId)',
    ),
  ),
  mutant(
    'ack-before-sync',
    'a follower acknowledges entries only after they are durable',
    edit(
      'core/raft/machine.ts',
      "core.send(leader, { kind: 'append-response', ...response })",
      "core.sendNow(leader, { kind: 'append-response', ...response })",
    ),
  ),
  mutant(
    'leader-counts-unsynced',
    'a leader counts its own entry only after it is durable',
    edit(
      'core/raft/machine.ts',
      'peer === core.self ? core.unstable.persisted :',
      'peer === core.self ? core.log.lastIndex :',
    ),
  ),
  mutant(
    'commit-of-older-term',
    "only entries of the leader's term are committed by counting replicas",
    edit(
      'core/raft/machine.ts',
      'if (index > core.commit && core.log.matches(index, core.term))',
      'if (index > core.commit)',
    ),
  ),
  mutant(
    'moved-peer-stays-down',
    'a follower catches up after it returns with another number of shards',
    edit(
      'actors/failure-detector/actor.ts',
      "this.#tell(subscription.subscriber, node, 'restarted')",
      '',
    ),
    edit('actors/raft-peer/peer.ts', 'this.raft.core.down.has(received.from)', 'false'),
  ),
  mutant(
    'stale-read',
    'a linearizable read waits until a quorum has confirmed the leader',
    edit('core/raft/machine.ts', 'reads.confirmed(round)', 'reads.confirmed(reads.latest)'),
  ),
  mutant(
    'forwarded-read-unconfirmed',
    'a forwarded read skips the round only if its sender and the leader are a quorum',
    edit('core/raft/leader.ts', 'if (isConfirmed && core.commit', 'if (core.commit'),
  ),
  mutant(
    'forwarded-read-before-commit',
    "a new leader answers a follower's read only once it has committed an entry of its own term",
    edit('core/raft/leader.ts', 'if (isConfirmed && core.commit >= noopIndex)', 'if (isConfirmed)'),
  ),
  mutant(
    'read-before-apply',
    'a read waits until its index is applied locally',
    edit(
      'actors/raft-peer/peer.ts',
      'this.#reads.onApplied(this.raft.core.applied,',
      'this.#reads.onApplied(Number.MAX_SAFE_INTEGER,',
    ),
  ),
  mutant(
    'conflict-not-truncated',
    "a follower replaces entries that conflict with the leader's",
    edit(
      'core/raft/follower.ts',
      'if (entry.index <= log.lastIndex) core.truncateFrom(entry.index)',
      'if (entry.index <= log.lastIndex) continue',
    ),
  ),
  mutant(
    'half-is-a-majority',
    'any two quorums intersect',
    edit(
      'core/raft/quorum.ts',
      'Math.floor(voters / 2) + 1',
      'Math.max(1, Math.floor(voters / 2))',
    ),
  ),
  mutant(
    'joint-commit-by-one-half',
    'an entry of a joint configuration is committed by both majorities',
    edit(
      'core/raft/quorum.ts',
      'Math.min(incoming, majorityValue(configuration.outgoing, reached))',
      'incoming',
    ),
  ),
  mutant(
    'joint-vote-by-one-half',
    'a leader of a joint configuration needs both majorities',
    edit('core/raft/quorum.ts', 'tallyMajority(configuration.outgoing, voteOf)', 'incoming'),
  ),
  mutant(
    'held-message-released',
    "outgoing messages wait until their turn's writes are durable",
    edit(
      'runtime/durability-queue.ts',
      'if (turn.sequence > this.#disk.durableSynced) break\n',
      '',
    ),
  ),
  mutant(
    'restart-before-durable',
    'an actor restarts only after its writes are durable',
    edit(
      'runtime/supervisor.ts',
      'restart.cells.every((cell) => disk.isDurable(cell.lastWrite))',
      'true',
    ),
    // A peer's recovery waits too.
    edit(
      'actors/raft-peer/log-store.ts',
      'can be read.\n    disk.whenDurable(readLog)',
      'can be read.\n    readLog()',
    ),
    edit('actors/raft-peer/log-store.ts', 'bytes)) disk.whenDurable(readLog)', 'bytes)) readLog()'),
  ),
  mutant(
    'overlay-missed',
    'reads see queued and in-flight writes',
    edit(
      'runtime/overlay.ts',
      'return pending === undefined ? store.get(key) : pendingValue(pending)',
      'return store.get(key) ?? (pending && undefined)',
    ),
  ),
  mutant(
    'replaced-state-kept',
    'a snapshot is staged under an empty prefix',
    edit('actors/chainfire/state-keys.ts', 'ranges: stateRanges(spare)', 'ranges: []'),
  ),
  mutant(
    'lease-not-renewed',
    'an acknowledged keep-alive extends its lease',
    edit(
      'core/chainfire/lease/clock.ts',
      'Math.max(entry.deadline, nowMs + ttl * 1000)',
      'Math.max(entry.deadline, nowMs + ttl * 400)',
    ),
  ),
  mutant(
    'lease-clock-not-restarted',
    'a leader change restarts the TTL of every lease',
    edit(
      'core/chainfire/lease/clock.ts',
      'this.#extend(entry, nowMs + seconds * 1000 + this.#electionTimeoutMs)',
      'this.#extend(entry, nowMs)',
    ),
  ),
  mutant(
    'deposed-expirer-answers',
    'a keep-alive is acknowledged only after leadership is confirmed',
    edit(
      'actors/chainfire/group/reads.ts',
      'if (!raftPeer.isLeader) {\n      reply(0)\n',
      'if (true) {\n      reply(raftPeer.isLeader ? raftPeer.term : 0)\n',
    ),
  ),
  mutant(
    'wiped-node-votes',
    'a node that lost its disk cannot take part under its old identity',
    edit(
      'actors/roster-group/fencing.ts',
      'pinned !== undefined && pinned !== incarnation',
      'false',
    ),
    edit(
      'actors/chainfire/group/bootstrap.ts',
      'if (known) stopAfterDiskLoss(context, node)\n',
      '',
    ),
    EMPTY_MEMBER_JOINS,
  ),
  mutant(
    'forward-repeated',
    'a write that may be in a log is never resent',
    edit(
      'actors/chainfire/group/writes.ts',
      "this.#fail(write, timedOut ? this.#timeoutReason(write) : 'leader-changed')",
      "this.#onNotProposed([write], 'no-leader')",
    ),
    edit(
      'actors/chainfire/group/writes.ts',
      "if (sentTerm !== undefined && sentTerm < term) this.#fail(write, 'leader-changed')",
      'if (sentTerm !== undefined && sentTerm < term) this.#unsent.push(write)',
    ),
  ),
  mutant(
    'log-compacted-too-far',
    'log compaction never passes the applied index',
    edit(
      'core/raft/snapshots.ts',
      'Math.min(applied, keepsNothing ? applied : kept, compactionLimit(core))',
      'Math.min(core.log.lastIndex - 1, compactionLimit(core))',
    ),
  ),
  mutant(
    'batch-writes-not-seen',
    'applying an entry sees the writes of earlier entries in its batch',
    edit('actors/chainfire/group/applier.ts', 'values.reader(this.#unwritten)', 'values.reader()'),
    // The cache would hide the bug, unless one batch overflows it.
    edit('actors/chainfire/group/values.ts', 'this.#cache.put(version, kv)', 'void version'),
  ),
  mutant(
    'cache-pages-shared',
    'a page of the cache of large values belongs to one value',
    edit('actors/chainfire/group/paged-cache.ts', 'this.#pairs.delete(id)', ''),
  ),
  mutant(
    'unfinished-command-visible',
    'a read never sees part of a command',
    edit(
      'core/chainfire/kv/range.ts',
      'const slot = history.liveSlotAt(revision, subLimit)',
      'const slot = history.liveSlotAt(subLimit === ALL_SUBS ? revision + 1 : revision, subLimit)',
    ),
  ),
  mutant(
    'live-rows-dropped',
    'a row is deleted only when all its versions are compacted',
    edit(
      'actors/chainfire/rows.ts',
      'dead = this.#dead[row] === this.#total[row]',
      'dead = (this.#dead[row] as number) > 0',
    ),
  ),
  mutant(
    'bootstrap-check-too-narrow',
    'a wiped initial member checks with enough members to intersect every quorum',
    edit(
      'actors/chainfire/group/bootstrap.ts',
      'Math.min(otherMembers.length, groupSize - majority + 1)',
      'majority - 1',
    ),
    EMPTY_MEMBER_JOINS,
  ),
  mutant(
    'foreign-cluster-linked',
    'nodes of different clusters are never linked',
    edit('core/membership/admission.ts', 'ours === theirs', 'true'),
  ),
  mutant(
    'outdated-directory-linked',
    'an outdated copy of a data directory is not linked',
    edit('core/membership/admission.ts', '&& isMissingStart(start)', '&& false'),
  ),
  mutant(
    'watch-splits-revision',
    'the parts of a revision reach a watcher as one message',
    edit(
      'api/chainfire/watch-sender.ts',
      'if (response.partial && !response.fragment) this.#addPart(response)',
      'if (false) this.#addPart(response)',
    ),
  ),
  mutant(
    'watch-fragments-interleave',
    'no response comes between the fragments of another',
    edit('core/chainfire/watch/stream.ts', '(this.exclusive ?? watcher) === watcher', 'true'),
  ),
  mutant(
    'catch-up-skips-one',
    'a watcher that catches up misses no event',
    edit(
      'actors/chainfire/group/history.ts',
      'compareRevisions(revisionId, scan.from) < 0',
      'compareRevisions(revisionId, scan.from) <= 0',
    ),
  ),
  mutant(
    'stalled-leader-stays',
    'a leader whose disk stalls steps down',
    edit('core/raft/leader.ts', 'const STALL_TIMEOUTS = 2', 'const STALL_TIMEOUTS = 200'),
    // A stalled disk also counts as slow, which would make the leader hand over.
    edit('core/health/self-check.ts', 'const SLOW_WRITE_MS = 250', 'const SLOW_WRITE_MS = 250_000'),
  ),
  mutant(
    'idle-leader-stays',
    'a quiescent leader wakes when it loses its quorum',
    edit('core/raft/quiescence.ts', '!reachesQuorum(core, input.peer)', 'false'),
  ),
  mutant(
    'range-walked-at-once',
    "Chainfire's requests visit a bounded number of keys per input",
    edit('core/chainfire/kv/slices.ts', 'return this.#spent >= this.#units', 'return false'),
  ),
  mutant(
    'live-entries-not-moved',
    'the live entries of a segment are in a newer one before it is removed',
    edit(
      'storage/segments/segment-log.ts',
      'entries: this.#read(block), commit',
      'entries: this.#read(block).slice(0, 1), commit',
    ),
  ),
  mutant(
    'log-freed-before-base',
    'log entries are freed only after their effects and the new base are durable',
    edit(
      'actors/raft-peer/log-store.ts',
      'context.whenAllDurable(() =>\n        context.writeLog',
      'context.whenDurable(() =>\n        context.writeLog',
    ),
  ),
  mutant(
    'live-values-not-moved',
    'a file of large values is removed only after its live ones have moved',
    edit('storage/values/collector.ts', 'emptying.size > 0', 'false'),
  ),
  mutant(
    'resumed-watch-is-created-again',
    "a resumed watch does not report its new node's revision, which would look like progress",
    edit('client/chainfire/watch.ts', '        if (batch.created && isCreated) continue\n', ''),
  ),
  mutant(
    'watch-ends-with-login',
    "the client's watch goes on after a login that has timed out",
    edit('client/chainfire/watch.ts', " || outcome === 'not-done'", ''),
  ),
  mutant(
    'store-accepts-watch',
    'a node without a replica ends a watch, so that its client moves on',
    edit('api/chainfire/watch-service.ts', 'if (noReplica) {', 'if (noReplica && false) {'),
  ),
  mutant(
    'backup-not-pinned',
    'a compaction keeps the versions that a running backup needs',
    edit(
      'core/chainfire/kv/machine.ts',
      'const pinned = this.pin(revision)',
      'const pinned = { release() {} }',
    ),
  ),
  mutant(
    'backup-without-read-index',
    'a backup contains every write that was acknowledged before it started',
    edit(
      'actors/chainfire/group/backups.ts',
      'if (stale) {',
      'if (stale || this.#replica.raftPeer.intact) {',
    ),
  ),
  mutant(
    'backup-hides-stale-group',
    'a backup that was read without a quorum says so',
    edit('api/backup/group-section.ts', 'if (isStale) yield', 'if (isStale && keys < 0) yield'),
  ),
  mutant(
    'backup-of-later-leases',
    'a backup contains exactly the leases of its revision',
    edit('core/chainfire/kv/machine.ts', 'leases: captured.records', 'leases: this.leases()'),
  ),
  mutant(
    'waiter-ignores-own-key',
    'a waiter whose lease has ended does not win',
    edit(QUEUES, "isShared && predecessor ? 'withdrawn-by-other-call' : 'deleted'", 'found.header'),
  ),
  mutant(
    'waiter-wins-after-predecessor',
    'a waiter wins only after all older keys are gone',
    edit(
      QUEUES,
      "isShared ||= change?.event.type === 'put'",
      'if (!signal.aborted) return found.header',
    ),
  ),
  mutant(
    'canceled-waiter-stays',
    'a canceled call removes its key',
    edit(QUEUES, 'await this.#withdraw(entry)', ''),
  ),
  mutant(
    'watch-stays-on-isolated-node',
    "the client's watch leaves a node that is cut off",
    edit('client/chainfire/watch.ts', "{ hasleader: 'true' }", '{}'),
  ),
  mutant(
    'abandoned-call-withdraws',
    'a canceled call leaves the key to a later call with the same lease',
    edit(
      QUEUES,
      '#withdraw({ key, header, version }: Entry)',
      '#withdraw({ key, header, version, createRevision }: Entry)',
    ),
    edit(
      QUEUES,
      'removalOf(key, revision))',
      'ifCreatedAt({ key, createRevision }, removalOf(key, 0).success))',
    ),
  ),
  mutant(
    'recovery-keeps-history',
    'a forced recovery compacts the old revisions, so that no watcher misses the loss of writes',
    edit('node/new-cluster/group.ts', 'revision, compactRevision: revision }', 'revision }'),
  ),
  mutant(
    'late-call-withdraws-at-once',
    'a waiting call keeps its place if a canceled call with the same lease arrives after it',
    edit(QUEUES, 'version === 1 ?', 'version > 0 ?'),
  ),
  mutant(
    'imported-lease-expires',
    'the TTL of an imported lease starts when the import ends',
    edit('actors/chainfire/lease-expirer/actor.ts', ' && !this.#isImporting', ''),
  ),
  mutant(
    'imported-changes-dropped',
    'a restart keeps the imported changes of an incomplete revision',
    edit(
      'actors/chainfire/rows.ts',
      'compareRevisions(decodeRevisionKey(keys, key), endOfVersions(applied)) >= 0',
      'decodeRevisionKey(keys, key).main > applied.revision',
    ),
  ),
  mutant(
    'auth-change-returns-early',
    'no thread uses the old users and roles after a change has returned',
    edit(STORE, 'affectsAccess ? await', 'affectsAccess && false ? await'),
  ),
  mutant(
    'auth-write-not-confirmed',
    'a member that missed AuthEnable admits no write',
    edit(
      'api/chainfire/auth/cache.ts',
      "if (witness === 'replica') return this.#table",
      'return this.#table',
    ),
  ),
  mutant(
    'auth-marker-ignored',
    'a member that missed AuthEnable shows no later data',
    edit('api/chainfire/auth/gate.ts', 'marker.epoch <= epoch', 'marker.epoch >= 0'),
  ),
  mutant(
    'auth-new-replica-trusted',
    'a member that is catching up does not take authentication for disabled',
    edit('api/chainfire/auth/cache.ts', '#isMember = false', '#isMember = true'),
  ),
  mutant(
    'auth-deleted-role-held',
    'deleting a role takes it from its users',
    edit('core/chainfire/auth/changes.ts', 'without(user.roles, role.name)', 'user.roles'),
  ),
  mutant(
    'header-taken-after-read',
    'a get that misses the value cache reports the revision at which it began',
    edit(
      'actors/chainfire/group/lookups.ts',
      '{ header, pairs }',
      '{ header: this.#replica.header(), pairs }',
    ),
  ),
]

export const MAINTENANCE = [
  mutant(
    'nospace-ignored-in-txn',
    'NOSPACE rejects a transaction with a put',
    edit('core/chainfire/kv/alarms.ts', 'command.request.success.some(canGrow) || ', ''),
  ),
  mutant(
    'compacted-versions-hashed',
    'the hash does not depend on the progress of physical compaction',
    edit('core/chainfire/kv/data-hash.ts', ' || this.#isCompacted(version)', ''),
  ),
  mutant(
    'values-not-hashed',
    'a member whose data differs is detected',
    edit('core/chainfire/kv/data-hash.ts', 'else hashPair(this.#hash, kv)', ''),
  ),
]
