/** The time that actors see during a turn, and the metrics of turns. */

import type { Clock } from '../base/ports.ts'
import type { Cell } from './cell.ts'
import { isUserThread } from './placement.ts'
import type { Platform } from './platform.ts'
import { formatAddress } from './protocol.ts'

/** The platform's clocks, read once per turn. See `Context` for the meaning of each. */
export class TurnClock {
  nowMs = 0
  wallMs = 0
  wallUnverified = false
  systemMs = 0
  readonly #clock: Clock
  /** The time that an actor has set, as an offset from monotonic time. */
  #wall: { readonly offsetMs: number; readonly verified: boolean } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  update(): void {
    this.nowMs = this.#clock.monotonicMs()
    this.systemMs = this.#clock.wallMs()
    this.wallMs = this.#wall === undefined ? this.systemMs : this.nowMs + this.#wall.offsetMs
    this.wallUnverified = this.#wall?.verified === false
  }

  setWallMs(wallMs: number, verified: boolean): void {
    this.#wall = { offsetMs: wallMs - this.nowMs, verified }
  }
}

/** Slow handlers make slow turns common on a user thread, where they delay only users' actors. */
const USER_WARNING_INTERVAL_US = 60_000_000

/** Counts turns and inputs, and logs a slow turn with its slowest actor. */
export class TurnMetrics {
  turns = 0
  inputs = 0
  readonly #platform: Platform
  readonly #slowUs: number
  #startUs = 0
  #slowest: Cell | undefined
  #slowestUs = 0
  #quietUntilUs = 0

  constructor(platform: Platform, slowTurnMs: number) {
    this.#platform = platform
    this.#slowUs = slowTurnMs * 1000
  }

  beginTurn(): void {
    this.turns++
    this.#startUs = this.#platform.stopwatchUs()
    this.#slowest = undefined
    this.#slowestUs = 0
  }

  recordInput(cell: Cell, us: number): void {
    const { stats } = cell
    stats.inputs++
    stats.busyUs += us
    if (us > stats.longestUs) stats.longestUs = us
    if (us <= this.#slowestUs) return
    this.#slowestUs = us
    this.#slowest = cell
  }

  endTurn(inputs: number): void {
    const { meter, log } = this.#platform
    const us = this.#platform.stopwatchUs() - this.#startUs
    this.inputs += inputs
    meter.count('plasma_turns_total')
    if (inputs > 0) meter.count('plasma_inputs_total', inputs)
    meter.observe('plasma_turn_seconds', us / 1e6)
    if (us <= this.#slowUs || this.#slowest === undefined) return
    if (this.#startUs < this.#quietUntilUs) return
    if (isUserThread(this.#platform)) this.#quietUntilUs = this.#startUs + USER_WARNING_INTERVAL_US
    const actor = formatAddress(this.#slowest.address)
    const turnMs = Math.round(us / 1000)
    const inputMs = Math.round(this.#slowestUs / 1000)
    log.warn({ actor, turnMs, inputMs, inputs }, 'slow turn')
  }
}
