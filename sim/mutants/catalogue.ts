/** Bugs planted in Chainfire and what both share; those of FlareDB stand in flare.ts and merge.ts. */

import { EVENTUAL_MUTANTS } from './eventual.ts'
import { FEED_MUTANTS } from './feed.ts'
import { FLARE_MUTANTS } from './flare.ts'
import { IAM_MUTANTS } from './iam.ts'
import { MERGE_MUTANTS } from './merge.ts'
import { MODE_MUTANTS } from './mode.ts'
import { edit, type Mutant } from './mutant.ts'
import { STALL_MUTANTS } from './stalls.ts'

/** Removes the check in the handshake, which would hide a bug in the Raft group's own checks. */
const EMPTY_MEMBER_JOINS = edit(
  'core/membership/admission.ts',
  'expected !== undefined && expected !== self.incarnation',
  'false',
)

const CHAINFIRE_MUTANTS: readonly Mutant[] = [
  {
    name: 'vote-not-persisted',
    breaks: 'a vote is on disk before it is told',
    edits: [
      edit(
        'storage/raftlog.ts',
        'putUint64(payload, 8, state.vote ?? (NO_VOTE as PeerId))',
        'putUint64(payload, 8, NO_VOTE as PeerId)',
      ),
    ],
  },
  {
    name: 'ack-before-sync',
    breaks: 'a follower acknowledges entries once they are on its disk',
    edits: [
      edit(
        'core/raft/flush.ts',
        "core.send(leader, { kind: 'append-answer', ...answer })",
        "core.sendNow(leader, { kind: 'append-answer', ...answer })",
      ),
    ],
  },
  {
    name: 'leader-counts-unsynced',
    breaks: 'a leader counts its own entry once it is on its disk',
    edits: [
      edit(
        'core/raft/flush.ts',
        'peer === core.self ? core.durability.persisted :',
        'peer === core.self ? core.log.lastIndex :',
      ),
    ],
  },
  {
    name: 'commit-of-older-term',
    breaks: 'only entries of the own term are committed by counting',
    edits: [
      edit(
        'core/raft/flush.ts',
        'if (index > core.commit && core.log.matches(index, core.term))',
        'if (index > core.commit)',
      ),
    ],
  },
  {
    name: 'stale-read',
    breaks: 'a linearizable read waits until a quorum has confirmed the leader',
    edits: [edit('core/raft/flush.ts', 'reads.confirmed(round)', 'reads.confirmed(reads.latest)')],
  },
  {
    name: 'read-before-apply',
    breaks: 'a read waits until its index is applied here',
    edits: [
      edit(
        'actors/raft-host/host.ts',
        'this.#reads.onApplied(this.raft.core.applied)',
        'this.#reads.onApplied(Number.MAX_SAFE_INTEGER)',
      ),
    ],
  },
  {
    name: 'conflict-not-truncated',
    breaks: "a follower's conflicting entries give way to the leader's",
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
    breaks: 'any two quorums meet',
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
    breaks: 'what leaves in a turn waits for the batch of that turn',
    edits: [
      edit(
        'runtime/durability-queue.ts',
        'if (turn.sequence > this.#disk.durableUrgent) break\n',
        '',
      ),
    ],
  },
  {
    name: 'restart-before-landed',
    breaks: 'a new life begins once the writes of the one before are on disk',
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
    name: 'lease-not-renewed',
    breaks: 'a keep-alive that was answered extends its lease',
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
    breaks: 'after a change of leader every lease runs its full time again',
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
    breaks: 'a keep-alive is answered under a term that was confirmed since it came',
    edits: [
      edit(
        'actors/chainfire/group/reads.ts',
        'if (!host.isLeader) {\n      reply(0)\n',
        'if (true) {\n      reply(host.isLeader ? host.term : 0)\n',
      ),
    ],
  },
  {
    name: 'wiped-node-votes',
    breaks: 'a node that lost its disk is not heard under its old name',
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
    breaks: 'a write that may be in a log is never sent again',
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
    name: 'log-cut-too-far',
    breaks: 'the log is cut no further than what is applied',
    edits: [
      edit(
        'core/raft/snapshots.ts',
        'Math.min(applied, kept, notNeeded(core))',
        'Math.min(core.log.lastIndex - 1, notNeeded(core))',
      ),
    ],
  },
  {
    name: 'slice-not-seen',
    breaks: 'apply sees what earlier entries of its slice wrote',
    edits: [
      edit(
        'actors/chainfire/group/member.ts',
        'this.#values.reader(writes)',
        'this.#values.reader()',
      ),
    ],
  },
  {
    name: 'living-rows-dropped',
    breaks: 'a row goes when nothing in it lives',
    edits: [
      edit(
        'actors/chainfire/rows/revision-rows.ts',
        'dead = this.#dead[row] === this.#held[row]',
        'dead = (this.#dead[row] as number) > 0',
      ),
    ],
  },
  {
    name: 'followers-do-not-know',
    breaks: 'a wiped founder asks every quorum it may have promised something in',
    edits: [
      edit(
        'actors/chainfire/group/bootstrap.ts',
        'Math.min(others.length, founders - majority + 1)',
        'majority - 1',
      ),
      EMPTY_MEMBER_JOINS,
    ],
  },
  {
    name: 'foreign-cluster-linked',
    breaks: 'nodes of different clusters are never linked',
    edits: [edit('core/membership/admission.ts', 'ours.id === cluster.id', 'true')],
  },
  {
    name: 'outdated-directory-linked',
    breaks: 'an outdated copy of a data directory is not linked',
    edits: [edit('core/membership/admission.ts', 'starts.has(last.start)', 'true')],
  },
  {
    name: 'catch-up-skips-one',
    breaks: 'a watcher that catches up misses nothing',
    edits: [
      edit(
        'actors/chainfire/group/history.ts',
        'if (main < from || main > to) continue',
        'if (main <= from || main > to) continue',
      ),
    ],
  },
]

export const MUTANTS: readonly Mutant[] = [
  ...CHAINFIRE_MUTANTS,
  ...FLARE_MUTANTS,
  ...MERGE_MUTANTS,
  ...EVENTUAL_MUTANTS,
  ...MODE_MUTANTS,
  ...FEED_MUTANTS,
  ...IAM_MUTANTS,
  ...STALL_MUTANTS,
]
