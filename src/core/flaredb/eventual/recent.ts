/**
 * Stamps of the keys written last, so that what comes in need not be compared with the disk: two generations of
 * bounded size, and a floor that lies above the stamps of all keys they do not hold.
 */

import { RECENT_KEPT } from './limits.ts'
import { laterStamp, NO_STAMP } from './stamp.ts'
import type { Stamp } from './types.ts'

export class RecentStamps {
  #floor: Stamp
  #young = new Map<string, Stamp>()
  #old = new Map<string, Stamp>()
  #youngest = NO_STAMP
  #oldest = NO_STAMP
  #held = 0

  constructor(floor: Stamp) {
    this.#floor = floor
  }

  /** A key that is not known has no stamp above this. */
  get floor(): Stamp {
    return this.#floor
  }

  /** Keys that it was never told of have stamps up to this. */
  raise(floor: Stamp): void {
    this.#floor = laterStamp(this.#floor, floor)
  }

  get(key: string): Stamp | undefined {
    return this.#young.get(key) ?? this.#old.get(key)
  }

  put(key: string, stamp: Stamp): void {
    this.#young.set(key, stamp)
    this.#youngest = laterStamp(this.#youngest, stamp)
    if (this.#held === 0 && this.#young.size >= RECENT_KEPT) this.#turn()
  }

  /** Nothing is forgotten until as many releases: somebody reads, and will compare what it read with what came since. */
  hold(): void {
    this.#held += 1
  }

  release(): void {
    this.#held -= 1
  }

  /** Gives the memory back. */
  forget(): void {
    if (this.#held > 0) return
    this.#turn()
    this.#turn()
  }

  #turn(): void {
    this.#floor = laterStamp(this.#floor, this.#oldest)
    this.#old = this.#young
    this.#oldest = this.#youngest
    this.#young = new Map()
    this.#youngest = NO_STAMP
  }
}
