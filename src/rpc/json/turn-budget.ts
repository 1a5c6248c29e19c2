/** Limits how much JSON the calls of one thread convert before the event loop runs other work. */

/** About 10 ms of small keys. */
const TURN_BYTES = 256 * 1024
/** The cost of a conversion apart from its bytes. */
const OVERHEAD_BYTES = 64

export class TurnBudget {
  #freeBytes = TURN_BYTES
  #scheduled = false
  /** Oldest first. */
  readonly #waiting = new Set<() => void>()

  spend(bytes: number): void {
    this.#freeBytes -= bytes + OVERHEAD_BYTES
  }

  /** If the budget is spent, returns false and calls `resume` in a later turn. */
  allows(resume: () => void): boolean {
    if (this.#freeBytes > 0) return true
    this.#waiting.add(resume)
    this.#schedule()
    return false
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    setImmediate(() => this.#nextTurn())
  }

  #nextTurn(): void {
    this.#scheduled = false
    this.#freeBytes = TURN_BYTES
    for (const resume of this.#waiting) {
      if (this.#freeBytes <= 0) break
      this.#waiting.delete(resume)
      resume()
    }
    if (this.#waiting.size > 0) this.#schedule()
  }
}
