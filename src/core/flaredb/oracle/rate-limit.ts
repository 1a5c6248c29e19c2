/**
 * Limits how fast the oracle issues timestamps. Each 65536 of them use up one millisecond, so without a limit callers
 * could move the oracle ahead of the wall clock, and with it lock expiry and the safe point. It measures monotonic time,
 * so it also works while the wall clock is behind the oracle.
 */

import { COUNTERS } from '../region/timestamps.ts'
import { MAX_STAMPS } from './oracle.ts'

/** Half of real time, so that an oracle that is ahead falls back even under full load. */
const PER_MS = COUNTERS / 2
/** 32 ms of oracle time. */
const BURST = 2 * MAX_STAMPS

export class TimestampRateLimit {
  /** When everything issued so far is paid for. */
  #paidAtMs = Number.NEGATIVE_INFINITY

  allows(count: number, nowMs: number): boolean {
    return this.#after(count, nowMs) <= nowMs + BURST / PER_MS
  }

  issued(count: number, nowMs: number): void {
    this.#paidAtMs = this.#after(count, nowMs)
  }

  #after(count: number, nowMs: number): number {
    return Math.max(this.#paidAtMs, nowMs) + count / PER_MS
  }
}
