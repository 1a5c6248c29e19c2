/** Call deadlines: parses `grpc-timeout` and expires many calls with one timer. */

import type { ServerClock } from '../clock.ts'

const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

/** Returns milliseconds, or undefined for a malformed value. */
export function parseTimeout(text: string): number | undefined {
  const match = /^(\d{1,8})([HMSmun])$/.exec(text)
  return match ? Number(match[1]) * (UNIT_MS[match[2] as string] as number) : undefined
}

interface Call {
  expired(): void
}

const TICK_MS = 50

/**
 * A timer wheel. Deadlines are rounded up to a tick, so a call costs a set entry instead of a
 * timer. The wheel turns only while there are deadlines.
 */
export class Deadlines {
  readonly #byTick = new Map<number, Set<Call>>()
  readonly clock: ServerClock
  #isTicking = false
  #lastTick = 0

  constructor(clock: ServerClock) {
    this.clock = clock
  }

  /** Returns the tick to pass to `cancel`. */
  set(call: Call, afterMs: number): number {
    const tick = Math.ceil((this.clock.monotonicMs() + afterMs) / TICK_MS) + 1
    let calls = this.#byTick.get(tick)
    if (!calls) {
      calls = new Set()
      this.#byTick.set(tick, calls)
    }
    calls.add(call)
    if (!this.#isTicking) this.#startTicking()
    return tick
  }

  cancel(call: Call, tick: number): void {
    const calls = this.#byTick.get(tick)
    if (!calls?.delete(call) || calls.size > 0) return
    this.#byTick.delete(tick)
  }

  #startTicking(): void {
    this.#lastTick = Math.floor(this.clock.monotonicMs() / TICK_MS)
    this.#isTicking = true
    this.clock.after(TICK_MS, () => this.#tick())
  }

  #tick(): void {
    const now = Math.floor(this.clock.monotonicMs() / TICK_MS)
    while (this.#lastTick < now) {
      this.#lastTick++
      const calls = this.#byTick.get(this.#lastTick)
      if (!calls) continue
      this.#byTick.delete(this.#lastTick)
      for (const call of calls) call.expired()
    }
    this.#isTicking = this.#byTick.size > 0
    if (this.#isTicking) this.clock.after(TICK_MS, () => this.#tick())
  }
}
