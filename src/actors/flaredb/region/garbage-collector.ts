/**
 * MVCC garbage collection, on the leader. When the safe point advances, the collector walks the
 * region, one page per tick, unless the last pass showed that there is nothing to drop yet.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { earlierTs, MAX_TS, NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { CommandResult, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Commands } from './commands.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'

const VERSIONS_PER_PAGE = 1000

interface Pass {
  readonly safePoint: Timestamp
  from: Bytes
  inFlight: boolean
  /** The replica's `changeCount` when the pass began. */
  readonly changeCount: number
  dueTs: Timestamp
}

export class GarbageCollector {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #commands: Commands
  #pass: Pass | undefined
  /**
   * The `changeCount` at the start of the last complete pass, which may have missed later writes.
   * Timestamps cannot tell: a secondary key can commit below the region's newest version.
   */
  #collectedCount = -1
  /** The safe point at which versions that this pass kept become obsolete, or expire. */
  #dueTs = NO_TS

  constructor(replica: Replica, leadership: Leadership, commands: Commands) {
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
  }

  get waiting(): boolean {
    return this.#pass !== undefined
  }

  onSafePoint(safePoint: Timestamp): void {
    const { state, descriptor, isEventual } = this.#replica
    // Regions that were never written stay quiescent. There may be thousands.
    if (isEventual || state.maxCommitTs === NO_TS) return
    if (this.#leadership.checkServing() !== undefined) return
    const { changeCount } = state
    if (changeCount === this.#collectedCount && safePoint < this.#dueTs) return
    this.#pass ??= { safePoint, from: descriptor.from, inFlight: false, changeCount, dueTs: MAX_TS }
  }

  tick(): void {
    const pass = this.#pass
    if (pass === undefined || pass.inFlight) return
    pass.inFlight = true
    const { safePoint, from } = pass
    const limit = Math.min(VERSIONS_PER_PAGE, this.#replica.flare.region.pageRows)
    this.#commands.submitInternal(
      { op: 'collect', safePoint, from, limit },
      {
        replyNow: (result) => {
          if (pass === this.#pass) this.#onPage(pass, result)
        },
        rejectNow: ({ reason }) => {
          if (pass !== this.#pass) return
          const retry = reason !== 'undetermined' && this.#leadership.checkServing() === undefined
          if (retry) pass.inFlight = false
          else this.stop()
        },
      },
    )
  }

  /** The next safe point starts a new pass. */
  stop(): void {
    this.#pass = undefined
  }

  #onPage(pass: Pass, result: CommandResult): void {
    pass.inFlight = false
    if (result.op !== 'collected') {
      this.stop()
      return
    }
    pass.dueTs = earlierTs(pass.dueTs, result.dueTs)
    if (result.next !== undefined) {
      pass.from = result.next
      return
    }
    this.stop()
    this.#collectedCount = pass.changeCount
    this.#dueTs = pass.dueTs
  }
}
