/**
 * Filters short-lived steps out of the system clock, like the stepout rule of NTP (RFC 5905,
 * section 11.3). The result advances with the monotonic clock and follows a step only if it
 * persists.
 */

/** How long the system clock must keep a new offset before it is followed. */
export const STEP_AFTER_MS = 600_000
/** A change up to this size is a correction, and is followed at once. */
const TOLERANCE_MS = 250

export class StepFilter {
  readonly #stepAfterMs: number
  /** Wall-clock time minus monotonic time. */
  #offsetMs: number | undefined
  #pending: { readonly offsetMs: number; readonly sinceMs: number } | undefined

  constructor(stepAfterMs: number = STEP_AFTER_MS) {
    this.#stepAfterMs = stepAfterMs
  }

  /** Returns the filtered wall-clock time. The first reading of the system clock is trusted. */
  read(systemMs: number, nowMs: number): number {
    const offsetMs = systemMs - nowMs
    const isNear = (otherMs: number): boolean => Math.abs(offsetMs - otherMs) <= TOLERANCE_MS
    if (this.#offsetMs !== undefined && !isNear(this.#offsetMs)) {
      if (this.#pending === undefined || !isNear(this.#pending.offsetMs)) {
        this.#pending = { offsetMs, sinceMs: nowMs }
      }
      if (nowMs - this.#pending.sinceMs < this.#stepAfterMs) return nowMs + this.#offsetMs
    }
    this.#offsetMs = offsetMs
    this.#pending = undefined
    return systemMs
  }
}
