/** Request statistics of a region, for heartbeats and for load-based splitting. */

import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import type { Context } from '../../../runtime/index.ts'

const SAMPLE_KEYS = 64
const WINDOW_MS = 1000
/** A region splits after this many consecutive windows above the threshold. */
const HOT_WINDOWS = 10

export class RegionLoad {
  /** Requests since the last heartbeat. */
  reads = 0
  writes = 0
  readonly #context: Context
  readonly #splitQps: number
  #sample: Bytes[] = []
  #windowRequests = 0
  #windowStartMs = 0
  #hotWindows = 0

  constructor(context: Context, splitQps: number) {
    this.#context = context
    this.#splitQps = splitQps
  }

  /** Adds a request's key to the current window's reservoir sample. */
  sampleKey(key: Bytes): void {
    this.#windowRequests += 1
    if (this.#sample.length < SAMPLE_KEYS) this.#sample.push(key)
    else {
      const slot = this.#context.random(this.#windowRequests)
      if (slot < SAMPLE_KEYS) this.#sample[slot] = key
    }
  }

  /** Call it on each tick. Returns a key that halves the load if the region has long been hot. */
  pollSplitKey(): Bytes | undefined {
    const { nowMs } = this.#context
    const elapsedMs = nowMs - this.#windowStartMs
    if (elapsedMs < WINDOW_MS) return undefined
    const hot = (this.#windowRequests * 1000) / elapsedMs >= this.#splitQps
    this.#hotWindows = hot ? this.#hotWindows + 1 : 0
    const splitKey = this.#hotWindows >= HOT_WINDOWS ? this.#medianKey() : undefined
    if (splitKey !== undefined) this.#hotWindows = 0
    this.#windowStartMs = nowMs
    this.#windowRequests = 0
    this.#sample = []
    return splitKey
  }

  /** Undefined if the lowest key takes half of the load, because a split would not help. */
  #medianKey(): Bytes | undefined {
    const keys = this.#sample.toSorted(compareBytes)
    const [first] = keys
    const median = keys[keys.length >> 1]
    if (first === undefined || median === undefined) return undefined
    return compareBytes(first, median) < 0 ? median.slice() : undefined
  }
}
