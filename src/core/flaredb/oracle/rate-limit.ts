/**
 * Limits how fast the oracle issues timestamps. Each 65536 of them use up one millisecond, so without a limit callers
 * could move the oracle ahead of the wall clock, and with it lock expiry and the safe point. It measures monotonic time,
 * so it also works while the wall clock is behind the oracle.
 */

import { COUNTERS } from '../region/timestamps.ts'
import { MAX_TIMESTAMPS_PER_REQUEST } from './allocator.ts'

/** Half of real time, so that an oracle that is ahead falls back even under full load. */
const PER_MS = COUNTERS / 2
/** 32 ms of oracle time. */
const BURST = 2 * MAX_TIMESTAMPS_PER_REQUEST

export class TimestampRateLimit {
  /** When the timestamps issued so far will have drained from the leaky bucket. */
  #drainedAtMs = Number.NEGATIVE_INFINITY

  allows(count: number, nowMs: number): boolean {
    return this.#drainTimeWith(count, nowMs) <= nowMs + BURST / PER_MS
  }

  record(count: number, nowMs: number): void {
    this.#drainedAtMs = this.#drainTimeWith(count, nowMs)
  }

  #drainTimeWith(count: number, nowMs: number): number {
    return Math.max(this.#drainedAtMs, nowMs) + count / PER_MS
  }
}
