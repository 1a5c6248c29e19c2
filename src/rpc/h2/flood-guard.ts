/**
 * Counts frames of a peer that ask for work and bring nothing: resets, settings, priorities, data without bytes,
 * windows a little wider. A burst is allowed, then so many a second, and some for each frame of data that the
 * peer was sent; more is an attack.
 */

const BURST = 10_000
const PER_SECOND = 1_000
/** A reader may widen two windows for each frame of data. */
const PER_DATA = 2

export class FloodGuard {
  #tokens = BURST
  #lastMs = 0

  /** False: one too many. */
  allows(nowMs: number): boolean {
    const earned = ((nowMs - this.#lastMs) / 1000) * PER_SECOND
    this.#tokens = Math.min(BURST, this.#tokens + earned) - 1
    this.#lastMs = nowMs
    return this.#tokens >= 0
  }

  dataSent(): void {
    this.#tokens += PER_DATA
  }
}
