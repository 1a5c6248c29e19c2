/** Tracks until when leased timestamps may be in use. Times are on the oracle's monotonic clock. */
export class TimestampLeases {
  readonly #leaseMs: number
  #endMs = Number.NEGATIVE_INFINITY
  #suspendedUntilMs = Number.NEGATIVE_INFINITY

  constructor(leaseMs: number) {
    this.#leaseMs = leaseMs
  }

  /** The previous leader may just have granted a lease. */
  startTerm(nowMs: number): void {
    this.#endMs = nowMs + this.#leaseMs
  }

  /** Returns the duration of a new lease, which is 0 while leasing is suspended. */
  grant(nowMs: number): number {
    if (nowMs < this.#suspendedUntilMs) return 0
    this.#endMs = nowMs + this.#leaseMs
    return this.#leaseMs
  }

  /** Returns the time until the last lease ends, and grants none until well after that. */
  drain(nowMs: number): number {
    if (nowMs >= this.#endMs) return 0
    this.#suspendedUntilMs = this.#endMs + this.#leaseMs
    return Math.ceil(this.#endMs - nowMs)
  }
}
