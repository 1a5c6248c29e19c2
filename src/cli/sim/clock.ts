/** The time of a real run, in microseconds since its timeline started. */

import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

const MAX_TIMER_MS = 2 ** 31 - 1

export class Clock {
  readonly #startMs = performance.now()
  readonly #ended = new AbortController()

  constructor() {
    setMaxListeners(0, this.#ended.signal)
  }

  get nowUs(): number {
    return Math.round((performance.now() - this.#startMs) * 1000)
  }

  get hasEnded(): boolean {
    return this.#ended.signal.aborted
  }

  /** Resolves early when the timeline ends. */
  async wait(us: number): Promise<void> {
    const ms = Math.min(Math.max(0, us / 1000), MAX_TIMER_MS)
    await sleep(ms, undefined, { signal: this.#ended.signal }).catch(() => {})
  }

  /** Ends the timeline, and with it every lasting fault. */
  end(): void {
    this.#ended.abort()
  }
}

export const formatSeconds = (us: number): string => `${(us / 1e6).toFixed(3)}s`
