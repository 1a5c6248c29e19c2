/**
 * MVCC garbage collection, on the leader. When the safe point advances and the region was written
 * since the last pass, the collector walks the region, one page per tick.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { CommandResult, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Commands } from './commands.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'

const VERSIONS_PER_PAGE = 1000

interface Pass {
  readonly safePoint: Timestamp
  from: Bytes
  inFlight: boolean
}

export class GarbageCollector {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #commands: Commands
  #pass: Pass | undefined
  /** The applied index at the end of the last complete pass. */
  #collectedIndex = -1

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
    if (state.appliedIndex === this.#collectedIndex) return
    this.#pass ??= { safePoint, from: descriptor.from, inFlight: false }
  }

  tick(): void {
    const pass = this.#pass
    if (pass === undefined || pass.inFlight) return
    pass.inFlight = true
    const { safePoint, from } = pass
    this.#commands.submitInternal(
      { op: 'collect', safePoint, from, limit: VERSIONS_PER_PAGE },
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
    if (result.op !== 'collected') this.stop()
    else if (result.next !== undefined) pass.from = result.next
    else {
      this.stop()
      this.#collectedIndex = this.#replica.state.appliedIndex
    }
  }
}
