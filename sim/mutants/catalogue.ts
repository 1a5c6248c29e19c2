/** The list of all mutants, and the mutants of Raft, the runtime and Chainfire. */

import { BACKUP_MUTANTS } from './backup.ts'
import { DURABLE_MUTANTS } from './durable.ts'
import { ETCD_AUTH_MUTANTS } from './etcd-auth.ts'
import { EVENTUAL_MUTANTS } from './eventual.ts'
import { FEED_MUTANTS } from './feed.ts'
import { FLARE_MUTANTS } from './flare.ts'
import { IAM_MUTANTS } from './iam.ts'
import { IMPORT_MUTANTS } from './import.ts'
import { LOCK_MUTANTS } from './locks.ts'
import { MAINTENANCE_MUTANTS } from './maintenance.ts'
import { MEMBERSHIP_MUTANTS } from './membership.ts'
import { MERGE_MUTANTS } from './merge.ts'
import { MODE_MUTANTS } from './mode.ts'
import { edit, type Mutant } from './mutant.ts'
import { SLICE_MUTANTS } from './slices.ts'
import { STALL_MUTANTS } from './stalls.ts'
import { STORAGE_MUTANTS } from './storage.ts'

/** Removes the check in the handshake, which would hide a bug in the Raft group's own checks. */
const EMPTY_MEMBER_JOINS = edit(
  'core/membership/admission.ts',
  'else if (!listed)',
  'else if (false)',
)

const CHAINFIRE_MUTANTS: readonly Mutant[] = [
  {
    name: 'vote-not-persisted',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a vote is durable before it is sent',
    edits: [
      edit(
        'storage/raft-log.ts',
        'putUint64(payload, 8, state.vote ?? (NO_VOTE as PeerId))',
        'putUint64(payload, 8, NO_VOTE as PeerId)',
      ),
    ],
  },
  {
    name: 'ack-before-sync',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a follower acknowledges entries only after they are durable',
    edits: [
      edit(
        'core/raft/machine.ts',
        "core.send(leader, { kind: 'append-response', ...response })",
        "core.sendNow(leader, { kind: 'append-response', ...response })",
      ),
    ],
  },
  {
    name: 'leader-counts-unsynced',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a leader counts its own entry only after it is durable',
    edits: [
      edit(
        'core/raft/machine.ts',
        'peer === core.self ? core.unstable.persisted :',
        'peer === core.self ? core.log.lastIndex :',
      ),
    ],
  },
  {
    name: 'commit-of-older-term',
    breaks: "only entries of the leader's term are committed by counting replicas",
    edits: [
      edit(
        'core/raft/machine.ts',
        'if (index > core.commit && core.log.matches(index, core.term))',
        'if (index > core.commit)',
      ),
    ],
  },
  {
    name: 'stale-read',
    breaks: 'a linearizable read waits until a quorum has confirmed the leader',
    edits: [
      edit('core/raft/machine.ts', 'reads.confirmed(round)', 'reads.confirmed(reads.latest)'),
    ],
  },
  {
    name: 'read-before-apply',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a read waits until its index is applied locally',
    edits: [
      edit(
        'actors/raft-peer/peer.ts',
        'this.#reads.onApplied(this.raft.core.applied)',
        'this.#reads.onApplied(Number.MAX_SAFE_INTEGER)',
      ),
    ],
  },
  {
    name: 'conflict-not-truncated',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: "a follower replaces entries that conflict with the leader's",
    edits: [
      edit(
        'core/raft/follower.ts',
        'if (entry.index <= log.lastIndex) core.truncateFrom(entry.index)',
        'if (entry.index <= log.lastIndex) continue',
      ),
    ],
  },
  {
    name: 'half-is-a-majority',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'any two quorums intersect',
    edits: [
      edit(
        'core/raft/quorum.ts',
        'Math.floor(voters / 2) + 1',
        'Math.max(1, Math.floor(voters / 2))',
      ),
    ],
  },
  {
    name: 'held-message-released',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: "outgoing messages wait until their turn's writes are durable",
    edits: [
      edit(
        'runtime/durability-queue.ts',
        'if (turn.sequence > this.#disk.durableSynced) break\n',
        '',
      ),
    ],
  },
  {
    name: 'restart-before-durable',
    breaks: 'an actor restarts only after its writes are durable',
    edits: [
      edit(
        'runtime/supervisor.ts',
        'restart.cells.every((cell) => disk.isDurable(cell.lastWrite))',
        'true',
      ),
    ],
  },
  {
    name: 'overlay-missed',
    breaks: 'reads see queued and in-flight writes',
    edits: [
      edit(
        'runtime/overlay.ts',
        'return pending === undefined ? store.get(key) : pendingValue(pending)',
        'return store.get(key) ?? (pending && undefined)',
      ),
    ],
  },
  {
    name: 'replaced-state-kept',
    breaks: 'a snapshot is staged under an empty prefix',
    edits: [edit('actors/chainfire/state-keys.ts', 'ranges: stateRanges(spare)', 'ranges: []')],
  },
  {
    name: 'lease-not-renewed',
    breaks: 'an acknowledged keep-alive extends its lease',
    edits: [
      edit(
        'core/chainfire/lease/clock.ts',
        'Math.max(entry.deadline, nowMs + ttl * 1000)',
        'Math.max(entry.deadline, nowMs + ttl * 400)',
      ),
    ],
  },
  {
    name: 'lease-clock-not-restarted',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a leader change restarts the TTL of every lease',
    edits: [
      edit(
        'core/chainfire/lease/clock.ts',
        'this.#extend(entry, nowMs + seconds * 1000 + this.#electionTimeoutMs)',
        'this.#extend(entry, nowMs)',
      ),
    ],
  },
  {
    name: 'deposed-expirer-answers',
    breaks: 'a keep-alive is acknowledged only after leadership is confirmed',
    edits: [
      edit(
        'actors/chainfire/group/reads.ts',
        'if (!raftPeer.isLeader) {\n      reply(0)\n',
        'if (true) {\n      reply(raftPeer.isLeader ? raftPeer.term : 0)\n',
      ),
    ],
  },
  {
    name: 'wiped-node-votes',
    breaks: 'a node that lost its disk cannot take part under its old identity',
    edits: [
      edit(
        'actors/chainfire/group/membership.ts',
        'pinned !== undefined && pinned !== incarnation',
        'false',
      ),
      edit(
        'actors/chainfire/group/bootstrap.ts',
        'if (known) stopAfterDiskLoss(context, node)\n',
        '',
      ),
      EMPTY_MEMBER_JOINS,
    ],
  },
  {
    name: 'forward-repeated',
    breaks: 'a write that may be in a log is never resent',
    edits: [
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
    ],
  },
  {
    name: 'log-compacted-too-far',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'log compaction never passes the applied index',
    edits: [
      edit(
        'core/raft/snapshots.ts',
        'Math.min(applied, kept, compactionLimit(core))',
        'Math.min(core.log.lastIndex - 1, compactionLimit(core))',
      ),
    ],
  },
  {
    name: 'batch-writes-not-seen',
    breaks: 'applying an entry sees the writes of earlier entries in its batch',
    edits: [
      edit(
        'actors/chainfire/group/applier.ts',
        'values.reader(this.#unwritten)',
        'values.reader()',
      ),
      // The cache would hide the bug, unless one batch overflows it.
      edit(
        'actors/chainfire/group/values.ts',
        '    this.#cache.put(version, kv)\n    if (previousRevision',
        '    if (previousRevision',
      ),
    ],
  },
  {
    name: 'unfinished-command-visible',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a read never sees part of a command',
    edits: [
      edit(
        'core/chainfire/kv/range.ts',
        'const slot = history.liveSlotAt(revision, subLimit)',
        'const slot = history.liveSlotAt(subLimit === ALL_SUBS ? revision + 1 : revision, subLimit)',
      ),
    ],
  },
  {
    name: 'live-rows-dropped',
    breaks: 'a row is deleted only when all its versions are compacted',
    edits: [
      edit(
        'actors/chainfire/rows.ts',
        'dead = this.#dead[row] === this.#total[row]',
        'dead = (this.#dead[row] as number) > 0',
      ),
    ],
  },
  {
    name: 'bootstrap-check-too-narrow',
    breaks: 'a wiped initial member checks with enough members to intersect every quorum',
    edits: [
      edit(
        'actors/chainfire/group/bootstrap.ts',
        'Math.min(otherMembers.length, groupSize - majority + 1)',
        'majority - 1',
      ),
      EMPTY_MEMBER_JOINS,
    ],
  },
  {
    name: 'foreign-cluster-linked',
    schedule: 'sim/mutants/schedules/misconfigured-nodes.yaml',
    breaks: 'nodes of different clusters are never linked',
    edits: [edit('core/membership/admission.ts', 'ours === theirs', 'true')],
  },
  {
    name: 'outdated-directory-linked',
    schedule: 'sim/mutants/schedules/misconfigured-nodes.yaml',
    breaks: 'an outdated copy of a data directory is not linked',
    edits: [edit('core/membership/admission.ts', 'starts.has(start)', 'true')],
  },
  {
    name: 'watch-splits-revision',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'the parts of a revision reach a watcher as one message',
    edits: [
      edit(
        'api/chainfire/watch-sender.ts',
        'if (response.partial && !response.fragment) this.#addPart(response)',
        'if (false) this.#addPart(response)',
      ),
    ],
  },
  {
    name: 'watch-fragments-interleave',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'no response comes between the fragments of another',
    edits: [
      edit('core/chainfire/watch/stream.ts', '(this.exclusive ?? watcher) === watcher', 'true'),
    ],
  },
  {
    name: 'catch-up-skips-one',
    schedule: 'sim/mutants/schedules/busy-group.yaml',
    breaks: 'a watcher that catches up misses no event',
    edits: [
      edit(
        'actors/chainfire/group/history.ts',
        'compareRevisions(revisionId, scan.from) < 0',
        'compareRevisions(revisionId, scan.from) <= 0',
      ),
    ],
  },
]

export const MUTANTS: readonly Mutant[] = [
  ...CHAINFIRE_MUTANTS,
  ...LOCK_MUTANTS,
  ...IMPORT_MUTANTS,
  ...MAINTENANCE_MUTANTS,
  ...MEMBERSHIP_MUTANTS,
  ...FLARE_MUTANTS,
  ...MERGE_MUTANTS,
  ...EVENTUAL_MUTANTS,
  ...MODE_MUTANTS,
  ...FEED_MUTANTS,
  ...IAM_MUTANTS,
  ...ETCD_AUTH_MUTANTS,
  ...DURABLE_MUTANTS,
  ...STALL_MUTANTS,
  ...SLICE_MUTANTS,
  ...STORAGE_MUTANTS,
  ...BACKUP_MUTANTS,
]
