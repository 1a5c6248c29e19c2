/**
 * History that nobody asks for any more: the leader has revisions compacted by itself once there are twice as many as
 * are to be kept, half of them at a time. Clients may compact more.
 */

import type { Context } from '../../../runtime/actor.ts'
import { encodeCommand, entryData } from '../../../wire/command.ts'
import { SYSTEM } from '../../flaredb/options.ts'
import type { Replica } from './replica.ts'

/** Nobody reads the history of the cluster's own records, but page by page of one state. */
const SYSTEM_KEPT = 10_000
/** Nobody waits for it. */
const SEQUENCE = 0

export class Retention {
  readonly #replica: Replica
  readonly #kept: number

  constructor(replica: Replica) {
    this.#replica = replica
    this.#kept = replica.group === SYSTEM ? SYSTEM_KEPT : replica.options.limits.keepRevisions
  }

  /** Now and then. Asked for twice, it is refused the second time. */
  look(context: Context): void {
    const { leads, kv, raft, self } = this.#replica
    if (!leads || this.#kept === 0 || kv.revision - kv.compactRevision < 2 * this.#kept) return
    const command = encodeCommand({ op: 'compact', revision: kv.revision - this.#kept })
    const origin = { peer: self, life: context.life, sequence: SEQUENCE }
    if (raft.propose(entryData(origin, command)).ok) context.mark('history.forgotten')
  }
}
