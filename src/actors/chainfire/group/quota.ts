/**
 * Enforces the quota. When a write would exceed it, the leader proposes the NOSPACE alarm first, so
 * that the write fails on every member. Only the leader's size counts: a follower whose physical
 * compaction is late must not stop the cluster.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { canGrow, hasAlarm } from '../../../core/chainfire/kv/alarms.ts'
import { commandOf, decodeCommands } from '../command.ts'
import { SYSTEM } from '../system/group.ts'
import type { Replica } from './replica.ts'

/** The limit as a multiple of the quota, while a physical compaction is about to free space. */
const COMPACTING_FACTOR = 2

/** Whether the NOSPACE alarm rejects any command of this encoded command or batch. */
export const needsSpace = (command: Bytes): boolean => decodeCommands(command).some(canGrow)

export class Quota {
  /** 0 if there is none. */
  readonly bytes: number
  readonly #replica: Replica
  /** The position of the last alarm that this member proposed. */
  #proposed = { term: 0, index: 0 }

  constructor(replica: Replica) {
    this.#replica = replica
    this.bytes = replica.group === SYSTEM ? 0 : replica.options.limits.quotaBytes
  }

  /** Call it on the leader, just before it proposes an entry with this data. */
  beforeProposal(data: Bytes): void {
    const replica = this.#replica
    const { raftPeer, kv, self } = replica
    // Every step of an import starts a compaction, which frees next to nothing.
    const isFreeing = kv.finishedCompactRevision < kv.compactRevision && !kv.isImporting
    const factor = isFreeing ? COMPACTING_FACTOR : 1
    if (this.bytes === 0 || replica.usedBytes + data.length <= factor * this.bytes) return
    const isPending =
      this.#proposed.term === raftPeer.term && this.#proposed.index > kv.appliedIndex
    if (isPending || hasAlarm(kv.alarms, 'NOSPACE') || !needsSpace(commandOf(data))) return
    const alarm = { type: 'NOSPACE', member: replica.memberIdOf(self) ?? 0n } as const
    if (!replica.propose({ op: 'alarm', action: 'activate', alarm })) return
    this.#proposed = { term: raftPeer.term, index: raftPeer.raft.status().lastIndex }
  }
}
