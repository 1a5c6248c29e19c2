/**
 * MVCC garbage collection, on the leader. When the safe point advances, the collector walks the
 * region, one page per tick, unless the last pass showed that there is nothing to drop yet. A large
 * region also waits until enough was written, so that the work grows with the writes and not with
 * the data.
 *
 * A split only estimates the sizes of its parts. A pass that no write has disturbed corrects that,
 * or a region that has emptied might never merge, and a namespace could exceed its quota for good.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { VERSION_0_6 } from '../../../base/versions.ts'
import { earlierTs, MAX_TS, NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { CommandResult, Size, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Commands } from './commands.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'
import { isLarge } from './scan-slots.ts'

const VERSIONS_PER_PAGE = 1000
/**
 * A large region is collected once the safe point has passed new rows that are this share of it.
 */
const MIN_WRITTEN_SHARE = 1 / 8
/** Or after this long. */
const MAX_INTERVAL_MS = 60 * 60_000

interface Pass {
  readonly safePoint: Timestamp
  from: Bytes
  inFlight: boolean
  /** The replica's `changeCount` when the pass began. */
  readonly changeCount: number
  /** The collector's `#settledRows` when the pass began. */
  readonly settledRows: number
  dueTs: Timestamp
  /** Undefined unless it has counted all versions so far. */
  kept: Size | undefined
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
  /** The replica's `writtenRows` and newest commit at an earlier safe point. */
  #mark: { readonly rows: number; readonly commitTs: Timestamp } | undefined
  /** How many of the written rows are known to be below the safe point. */
  #settledRows = 0
  #lastPass: { readonly settledRows: number; readonly endMs: number }

  constructor(replica: Replica, leadership: Leadership, commands: Commands) {
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
    // The first pass does not wait, or a region whose leaders keep restarting would never be
    // collected.
    this.#lastPass = { settledRows: Number.NEGATIVE_INFINITY, endMs: replica.context.nowMs }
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
    if (!this.#isWorthwhile(safePoint)) return
    const counts = { changeCount, settledRows: this.#settledRows }
    this.#pass ??= {
      safePoint,
      from: descriptor.from,
      inFlight: false,
      ...counts,
      dueTs: MAX_TS,
      kept: { rows: 0, bytes: 0 },
    }
  }

  #isWorthwhile(safePoint: Timestamp): boolean {
    const { state, context } = this.#replica
    const latest = { rows: state.writtenRows, commitTs: state.maxCommitTs }
    this.#mark ??= latest
    // In an idle region, the safe point may have passed the latest write too.
    for (const mark of [this.#mark, latest].filter(({ commitTs }) => commitTs <= safePoint)) {
      this.#settledRows = mark.rows
      this.#mark = latest
    }
    if (!isLarge(state.size) || context.nowMs >= this.#lastPass.endMs + MAX_INTERVAL_MS) return true
    return this.#settledRows - this.#lastPass.settledRows >= MIN_WRITTEN_SHARE * state.size.rows
  }

  tick(): void {
    const pass = this.#pass
    if (pass === undefined || pass.inFlight) return
    // Every replica has to store the deletions, and clients' writes come first.
    if (this.#replica.raftPeer.admission.groupDebt > 0) return
    if (!this.#replica.scanSlots.collect.use(this.#replica, this.#replica.context.nowMs)) return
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
    const { kept } = result
    pass.kept &&= kept && { rows: pass.kept.rows + kept.rows, bytes: pass.kept.bytes + kept.bytes }
    if (result.next !== undefined) {
      pass.from = result.next
      return
    }
    this.stop()
    this.#collectedCount = pass.changeCount
    this.#dueTs = pass.dueTs
    this.#lastPass = { settledRows: pass.settledRows, endMs: this.#replica.context.nowMs }
    this.#correctSize(pass)
  }

  #correctSize({ kept, changeCount, safePoint }: Pass): void {
    const { state, descriptor } = this.#replica
    if (kept === undefined || changeCount !== state.changeCount) return
    const excess = beyond(state.size, kept)
    const shortfall = this.#replica.hasClusterVersion(VERSION_0_6)
      ? beyond(kept, state.size)
      : undefined
    if (excess === undefined && shortfall === undefined) return
    this.#commands.submitInternal({
      op: 'collect',
      safePoint,
      from: descriptor.from,
      limit: 1,
      excess: excess ?? { rows: 0, bytes: 0 },
      shortfall,
    })
  }
}

/** Returns by how much one size exceeds another, or undefined if it does not. */
function beyond(size: Size, other: Size): Size | undefined {
  const rows = Math.max(0, size.rows - other.rows)
  const bytes = Math.max(0, size.bytes - other.bytes)
  return rows + bytes > 0 ? { rows, bytes } : undefined
}
