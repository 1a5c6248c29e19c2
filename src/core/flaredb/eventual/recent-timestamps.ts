/**
 * Caches the timestamps of recently written keys, so that most replicated rows can be merged
 * without a disk read. It has two generations of bounded size.
 */

import { MIN_TIMESTAMP, maxTimestamp } from './hybrid-clock.ts'
import { RECENT_GENERATION_SIZE } from './limits.ts'
import type { HybridTimestamp } from './types.ts'

export class RecentTimestamps {
  #floor: HybridTimestamp
  #young = new Map<string, HybridTimestamp>()
  #old = new Map<string, HybridTimestamp>()
  #youngMax = MIN_TIMESTAMP
  #oldMax = MIN_TIMESTAMP
  #pins = 0

  constructor(floor: HybridTimestamp) {
    this.#floor = floor
  }

  /** An upper bound on the timestamps of all keys that are not cached. */
  get floor(): HybridTimestamp {
    return this.#floor
  }

  /** Accounts for rows that were added without `put`, with timestamps up to `floor`. */
  raiseFloor(floor: HybridTimestamp): void {
    this.#floor = maxTimestamp(this.#floor, floor)
  }

  get(key: string): HybridTimestamp | undefined {
    return this.#young.get(key) ?? this.#old.get(key)
  }

  put(key: string, timestamp: HybridTimestamp): void {
    this.#young.set(key, timestamp)
    this.#youngMax = maxTimestamp(this.#youngMax, timestamp)
    if (this.#pins === 0 && this.#young.size >= RECENT_GENERATION_SIZE) this.#rotate()
  }

  /** Prevents eviction until `release`, so that a disk read can be checked against later writes. */
  pin(): void {
    this.#pins += 1
  }

  release(): void {
    this.#pins -= 1
  }

  #rotate(): void {
    this.#floor = maxTimestamp(this.#floor, this.#oldMax)
    this.#old = this.#young
    this.#oldMax = this.#youngMax
    this.#young = new Map()
    this.#youngMax = MIN_TIMESTAMP
  }
}
