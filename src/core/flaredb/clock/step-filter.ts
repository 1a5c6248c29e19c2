/**
 * The system date without its short-lived steps, like the stepout rule of NTP (RFC 5905, section 11.3).
 * It advances with the monotonic clock and follows a step only once the step has lasted.
 */

/** How long the system date must keep a new offset before it is followed. */
export const STEP_AFTER_MS = 600_000
/** A change up to this size is a correction, and is followed at once. */
const TOLERANCE_MS = 250

export class StepFilter {
  readonly #stepAfterMs: number
  /** Date minus monotonic time. */
  #offsetMs: number | undefined
  #pending: { readonly offsetMs: number; readonly sinceMs: number } | undefined

  constructor(stepAfterMs: number = STEP_AFTER_MS) {
    this.#stepAfterMs = stepAfterMs
  }

  /** The filtered date, given the system date and the monotonic time. The first reading is trusted. */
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
