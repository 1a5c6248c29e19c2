/**
 * The clocks of one simulated node. The monotonic clock drifts but never goes back. The wall clock
 * is the monotonic clock plus a skew, and can jump in either direction.
 */

import type { Clock } from '../../../src/base/ports.ts'
import type { Scheduler } from './scheduler.ts'

/** Simulated wall clocks start on 1 November 2026. */
export const EPOCH_MS = 1_793_491_200_000
const MILLION = 1_000_000

interface ClockFault {
  /** How much too fast the monotonic clock runs, in parts per million. */
  readonly driftPpm: number
  /** How far the wall clock is ahead. */
  readonly skewMs: number
}

export class NodeClock implements Clock {
  readonly #scheduler: Scheduler
  #driftPpm: number
  #skewMs: number
  /** Virtual time and local time at which the current drift took effect. */
  #baseVirtualUs: number
  #baseLocalUs: number

  constructor(scheduler: Scheduler, fault: ClockFault, startUs: number) {
    this.#scheduler = scheduler
    this.#driftPpm = fault.driftPpm
    this.#skewMs = fault.skewMs
    this.#baseVirtualUs = scheduler.nowUs
    this.#baseLocalUs = startUs
  }

  monotonicMs(): number {
    return Math.floor(this.#localUs() / 1000)
  }

  wallMs(): number {
    return EPOCH_MS + this.monotonicMs() + this.#skewMs
  }

  /** Moves the wall clock without affecting the monotonic clock. */
  jump(byMs: number): void {
    this.#skewMs += byMs
  }

  /** Sets the monotonic clock, as the start of a process does, without affecting the wall clock. */
  restartMonotonic(atMs: number): void {
    const byMs = atMs - this.monotonicMs()
    this.#baseLocalUs += byMs * 1000
    this.#skewMs -= byMs
  }

  setDrift(ppm: number): void {
    this.#baseLocalUs = this.#localUs()
    this.#baseVirtualUs = this.#scheduler.nowUs
    this.#driftPpm = ppm
  }

  /** Returns the earliest virtual time at which `monotonicMs()` reaches `localMs`. */
  virtualTimeUs(localMs: number): number {
    const ahead = Math.ceil(localMs * 1000) - this.#baseLocalUs
    if (ahead <= 0) return this.#scheduler.nowUs
    const virtualAhead = Math.ceil((ahead * MILLION) / (MILLION + this.#driftPpm))
    return Math.max(this.#scheduler.nowUs, this.#baseVirtualUs + virtualAhead)
  }

  #localUs(): number {
    const elapsedUs = this.#scheduler.nowUs - this.#baseVirtualUs
    return this.#baseLocalUs + Math.floor((elapsedUs * (MILLION + this.#driftPpm)) / MILLION)
  }
}
