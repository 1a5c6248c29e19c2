/** Automatic compaction. The leader proposes it, by number of revisions and by age. */

import type { Timer } from '../../../runtime/index.ts'
import { SYSTEM } from '../system/group.ts'
import type { Replica } from './replica.ts'

/** The system group's history is only needed to read one revision page by page. */
const SYSTEM_KEEP_REVISIONS = 10_000
/** History is up to a tenth older than `keepMs`. */
const SAMPLES_PER_PERIOD = 10

export class Retention {
  readonly #replica: Replica
  readonly #timer: Timer
  /** The revisions of the last period, oldest first. Followers keep them too, as they may lead next. */
  readonly #samples: number[] = []

  constructor(replica: Replica) {
    this.#replica = replica
    this.#timer = replica.context.createTimer(() => this.#enforceAge())
    if (replica.group !== SYSTEM && replica.options.limits.keepMs > 0) this.#timer.start(0)
  }

  /** Compacts half of the history once it is twice the limit. */
  enforceCount(): void {
    const { group, kv, options } = this.#replica
    const keep = group === SYSTEM ? SYSTEM_KEEP_REVISIONS : options.limits.keepRevisions
    if (keep > 0 && kv.revision - kv.compactRevision >= 2 * keep) this.#compact(kv.revision - keep)
  }

  #enforceAge(): void {
    const { kv, options } = this.#replica
    this.#timer.start(options.limits.keepMs / SAMPLES_PER_PERIOD)
    this.#samples.push(kv.revision)
    if (this.#samples.length > SAMPLES_PER_PERIOD) this.#compact(this.#samples.shift() as number)
  }

  /** A duplicate proposal is harmless. */
  #compact(revision: number): void {
    const { context, raftPeer, kv } = this.#replica
    if (!raftPeer.isLeader || revision <= kv.compactRevision) return
    if (this.#replica.propose({ op: 'compact', revision })) context.mark('history.auto-compacted')
  }
}
