/**
 * Calls that took long, one line each: which, how long, what it met; never keys or values. So many lines a
 * second and thread, and the next one says how many were left out.
 */

import type { Log } from '../../base/ports/log.ts'
import type { EndedCall } from './call-context.ts'

const LINES_A_SECOND = 10

export class SlowLog {
  readonly #log: Log
  readonly #thresholdMs: number
  #second = 0
  #lines = 0
  #unlogged = 0

  /** 0: nothing is slow. */
  constructor(log: Log, thresholdMs: number) {
    this.#log = log
    this.#thresholdMs = thresholdMs === 0 ? Number.POSITIVE_INFINITY : thresholdMs
  }

  /** `nowMs` by any clock that only goes forward. */
  ended({ method, code, tookMs, story }: EndedCall, nowMs: number): void {
    if (tookMs < this.#thresholdMs) return
    if (!this.#takesOne(nowMs)) {
      this.#unlogged += 1
      return
    }
    const unlogged = this.#unlogged === 0 ? undefined : this.#unlogged
    this.#unlogged = 0
    const call = `${method.service}/${method.name}`
    const fields = { call, ms: Math.round(tookMs), code, ...story?.fields(), unlogged }
    this.#log.warn(fields, 'a slow call')
  }

  #takesOne(nowMs: number): boolean {
    const second = Math.floor(nowMs / 1000)
    if (second !== this.#second) {
      this.#second = second
      this.#lines = 0
    }
    this.#lines += 1
    return this.#lines <= LINES_A_SECOND
  }
}
