/** Longest gap between two readings that counts in full. The expirer reads at least every 500 ms. */
const GAP_MS = 750
/** Longest wait for a leadership confirmation that counts in full. */
const CONFIRM_MS = 500

/**
 * The time by which leases expire: monotonic time, minus the periods in which the leader could not
 * serve renewals. A lease holder is not charged for a paused process, a stalled disk or an
 * unreachable quorum.
 */
export class ServingTime {
  #servedMs = 0
  #lastMs: number | undefined
  #stopsAtMs = Number.POSITIVE_INFINITY

  /** Milliseconds served up to the monotonic time `nowMs`. Never decreases. */
  at(nowMs: number): number {
    const lastMs = this.#lastMs ?? nowMs
    this.#servedMs += Math.max(0, Math.min(nowMs, lastMs + GAP_MS, this.#stopsAtMs) - lastMs)
    this.#lastMs = nowMs
    return this.#servedMs
  }

  /** Renewals wait for a leadership confirmation from now on. */
  blocked(nowMs: number): void {
    this.#stopsAtMs = nowMs + CONFIRM_MS
  }

  /** The confirmation was answered or failed. */
  unblocked(nowMs: number): void {
    this.at(nowMs)
    this.#stopsAtMs = Number.POSITIVE_INFINITY
  }
}
