/**
 * Hybrid logical clocks (Kulkarni et al., 2014), whose timestamps order the writes of an eventual
 * namespace.
 */

import { assert } from '../../../base/assert.ts'
import { GenerationCache } from '../../../base/generation-cache.ts'
import { COUNTERS, composeTs } from '../region/timestamps.ts'
import type { Timestamp } from '../region/types.ts'
import { BOUND_AHEAD_MS, MAX_CLOCK_SKEW_MS, RECENT_GENERATION_SIZE } from './limits.ts'
import type { HybridTimestamp } from './types.ts'

/** Sorts before every other timestamp. */

export const compareTimestamps = (a: HybridTimestamp, b: HybridTimestamp): number =>
  a.ms - b.ms || a.counter - b.counter || a.writer - b.writer

const maxTimestamp = (a: HybridTimestamp, b: HybridTimestamp): HybridTimestamp =>
  compareTimestamps(a, b) >= 0 ? a : b

/** The version that clients see: the timestamp without its writer. */
export const versionOf = ({ ms, counter }: HybridTimestamp): Timestamp => composeTs(ms, counter)

const COUNTER_MASK = 0xffffn

/** Returns the lowest timestamp with this version. */
export const timestampOfVersion = (version: Timestamp): HybridTimestamp => ({
  ms: Number(version >> 16n),
  counter: Number(version & COUNTER_MASK),
  writer: 0,
})

/** Hashes a store's incarnation to a 48-bit writer ID. */
export function writerOf(incarnation: string): number {
  let low = 0x811c9dc5
  let high = 0x2f0b4c47
  for (let i = 0; i < incarnation.length; i++) {
    const unit = incarnation.charCodeAt(i)
    low = Math.imul(low ^ unit, 0x01000193)
    high = Math.imul(high ^ unit, 0x5bd1e995)
    high ^= high >>> 13
  }
  return ((high ^ (high >>> 15)) & 0xffff) * 0x1_0000_0000 + (low >>> 0)
}

/**
 * Never issues a timestamp twice, even across restarts, provided that its bound is durable no later
 * than the rows that it covers. Callers must reject times that are too far ahead.
 */
export class HybridClock {
  readonly #writer: number
  #ms: number
  #counter = 0
  #boundMs: number

  /** `boundMs` is the persisted bound, which exceeds every timestamp on this replica. */
  constructor(writer: number, boundMs: number) {
    this.#writer = writer
    this.#ms = boundMs
    this.#boundMs = boundMs
  }

  get ms(): number {
    return this.#ms
  }

  /** The highest time issued or observed. */
  get now(): HybridTimestamp {
    return { ms: this.#ms, counter: this.#counter, writer: this.#writer }
  }

  /** Issues a timestamp above all that were issued or observed. */
  next(wallMs: number): HybridTimestamp {
    const physicalMs = Math.floor(wallMs)
    if (physicalMs > this.#ms) this.#set(physicalMs, 0)
    else if (this.#counter + 1 < COUNTERS) this.#counter += 1
    else this.#set(this.#ms + 1, 0)
    return this.now
  }

  /** Makes all later timestamps exceed this one. */
  observe({ ms, counter }: Pick<HybridTimestamp, 'ms' | 'counter'>): void {
    if (ms > this.#ms) this.#set(ms, counter)
    else if (ms === this.#ms && counter > this.#counter) this.#counter = counter
  }

  /**
   * Returns a new bound if the clock has reached the old one. Persist it with the rows it covers.
   */
  raiseBound(): number | undefined {
    if (this.#ms < this.#boundMs) return undefined
    this.#boundMs = this.#ms + BOUND_AHEAD_MS
    return this.#boundMs
  }

  get boundMs(): number {
    return this.#boundMs
  }

  #set(ms: number, counter: number): void {
    assert(ms < 2 ** 48, 'the physical time fits in 48 bits')
    this.#ms = ms
    this.#counter = counter
  }
}

/** Whether a time is too far ahead of cluster time to be accepted. */
export const isTooFarAhead = (ms: number, wallMs: number): boolean =>
  ms > wallMs + MAX_CLOCK_SKEW_MS

/**
 * Caches the timestamps of recently written keys, so that most replicated rows can be merged
 * without a disk read. Pin it while a disk read must be checked against later writes.
 */
export class RecentTimestamps<
  T extends HybridTimestamp = HybridTimestamp,
> extends GenerationCache<T> {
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
