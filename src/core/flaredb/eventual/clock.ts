/**
 * A replica's hybrid logical clock. It gives stamps above everything that it was shown and above everything it gave, and
 * follows the node's date as far as that goes ahead.
 *
 * Promises: no stamp twice, as long as `bound` is on disk no later than what bears the stamps below it and a new life
 * begins at the bound. Leaves to others: refusing what lies too far ahead (`ahead`) before it is shown.
 */

import { assert } from '../../../base/assert.ts'
import { COUNTERS } from '../region/timestamps.ts'
import { BOUND_AHEAD_MS, FUTURE_MS_MAX } from './limits.ts'
import type { Stamp } from './types.ts'

export class HybridClock {
  readonly #writer: number
  #ms: number
  #counter = 0
  #boundMs: number

  /** All stamps here lie below `boundMs`. */
  constructor(writer: number, boundMs: number) {
    this.#writer = writer
    this.#ms = boundMs
    this.#boundMs = boundMs
  }

  get ms(): number {
    return this.#ms
  }

  /** The highest given or shown, as far as writers know. */
  get now(): Stamp {
    return { ms: this.#ms, counter: this.#counter, writer: this.#writer }
  }

  /** A stamp above all so far. */
  next(wallMs: number): Stamp {
    const dateMs = Math.floor(wallMs)
    if (dateMs > this.#ms) this.#set(dateMs, 0)
    else if (this.#counter + 1 < COUNTERS) this.#counter += 1
    else this.#set(this.#ms + 1, 0)
    return this.now
  }

  /** What it gives from now on is higher. */
  show({ ms, counter }: Pick<Stamp, 'ms' | 'counter'>): void {
    if (ms > this.#ms) this.#set(ms, counter)
    else if (ms === this.#ms && counter > this.#counter) this.#counter = counter
  }

  /** The bound that must be on disk with what was stamped or shown last, if it is another one than before. */
  raise(): number | undefined {
    if (this.#ms < this.#boundMs) return undefined
    this.#boundMs = this.#ms + BOUND_AHEAD_MS
    return this.#boundMs
  }

  get boundMs(): number {
    return this.#boundMs
  }

  #set(ms: number, counter: number): void {
    assert(ms < 2 ** 48, 'milliseconds have 48 bits')
    this.#ms = ms
    this.#counter = counter
  }
}

/** Whether a stamp lies too far ahead of a node's date to be believed. */
export const ahead = (ms: number, wallMs: number): boolean => ms > wallMs + FUTURE_MS_MAX
