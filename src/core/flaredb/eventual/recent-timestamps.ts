/**
 * Caches the timestamps of recently written keys, so that most replicated rows can be merged
 * without a disk read. Pin it while a disk read must be checked against later writes.
 */

import { GenerationCache } from '../../../base/generation-cache.ts'
import { maxTimestamp } from './hybrid-clock.ts'
import { RECENT_GENERATION_SIZE } from './limits.ts'
import type { HybridTimestamp } from './types.ts'

export class RecentTimestamps extends GenerationCache<HybridTimestamp> {
  #floor: HybridTimestamp

  constructor(floor: HybridTimestamp) {
    super(RECENT_GENERATION_SIZE, (evicted) => this.raiseFloor(evicted))
    this.#floor = floor
  }

  /** An upper bound on the timestamps of all keys that are not cached. */
  get floor(): HybridTimestamp {
    return this.#floor
  }

  /** Accounts for rows that are not cached, with timestamps up to `floor`. */
  raiseFloor(floor: HybridTimestamp): void {
    this.#floor = maxTimestamp(this.#floor, floor)
  }
}
