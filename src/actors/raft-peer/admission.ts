/**
 * Admission control for a slow or full disk. Bulk work is delayed first, then client writes are
 * refused. Raft's own writes are never refused.
 */

import type { Context } from '../../runtime/index.ts'
import type { StoreStats } from '../../storage/store.ts'

export interface DiskLimits {
  /** Below this much free space, only client writes that free space are admitted. */
  readonly minFreeBytes: number
  /** This much free space is left to Raft. Even deletions may not use it. */
  readonly reservedBytes: number
  /** The number of level 0 files in the store at which bulk work is delayed. */
  readonly bulkLevelZeroFiles: number
  /** The number of level 0 files in the store at which client writes are refused. */
  readonly clientLevelZeroFiles: number
}

/** The reserve of the groups that must write for data to be read or freed. */
export const MIN_RESERVED_BYTES = 4 * 1024 * 1024

const STATS_TTL_MS = 250

export class DiskAdmission {
  readonly #clock: Pick<Context, 'nowMs'>
  readonly #limits: DiskLimits
  readonly #readStats: () => StoreStats
  #stats: StoreStats | undefined
  #expiresMs = 0

  constructor(clock: Pick<Context, 'nowMs'>, limits: DiskLimits, readStats: () => StoreStats) {
    this.#clock = clock
    this.#limits = limits
    this.#readStats = readStats
  }

  /** Returns why a client's write is refused. `needsSpace` is only called if space is low. */
  checkWrite(needsSpace: () => boolean): 'overloaded' | 'no-space' | undefined {
    const { freeBytes, levelZeroFiles } = this.#currentStats()
    const { minFreeBytes, reservedBytes, clientLevelZeroFiles } = this.#limits
    if (levelZeroFiles >= clientLevelZeroFiles) return 'overloaded'
    if (freeBytes >= minFreeBytes) return undefined
    return freeBytes < reservedBytes || needsSpace() ? 'no-space' : undefined
  }

  /** Whether background work, such as staging a snapshot chunk, may write now. */
  admitsBulk(): boolean {
    return this.#currentStats().levelZeroFiles < this.#limits.bulkLevelZeroFiles
  }

  #currentStats(): StoreStats {
    const { nowMs } = this.#clock
    if (this.#stats === undefined || nowMs >= this.#expiresMs) {
      this.#stats = this.#readStats()
      this.#expiresMs = nowMs + STATS_TTL_MS
    }
    return this.#stats
  }
}
