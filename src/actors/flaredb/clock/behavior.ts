/**
 * Keeps its shard's `context.wallMs` at cluster time (`src/core/clock/cluster-time.ts`). Once a second it
 * polls the main shard of its own node and of every initial member, and exchanges the floor with them.
 */

import type { NodeName } from '../../../base/ids.ts'
import { ClusterTime } from '../../../core/clock/cluster-time.ts'
import { StepFilter } from '../../../core/clock/step-filter.ts'
import type { Actor, ActorKind, Context, Input } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import type { ClockMessage, ClockPoll, ClockSample } from '../../../wire/messages/clock.ts'
import type { TreeOptions } from '../../options.ts'
import { CLOCK, type ClockOptions } from '../options.ts'

const POLL_MS = 1000
/** Until a majority has answered. */
const FIRST_POLL_MS = 100
/** A slower reply says too little about when its date was read. */
const ROUND_TRIP_MS_MAX = 500
/** A system date further than this from cluster time is logged. */
const WARN_MS = 5000

export interface ClockInspection {
  /** Cluster time minus the shard's monotonic time. */
  readonly originMs: number
  readonly verified: boolean
}

export function clockKind(options: TreeOptions, clock: ClockOptions): ActorKind {
  return { kind: CLOCK, create: () => new ClockActor(options, clock) }
}

class ClockActor implements Actor {
  readonly #founders: readonly NodeName[]
  readonly #polled: readonly Address[]
  readonly #ownDate: StepFilter
  readonly #time: ClusterTime
  #verified = false
  #warned = false
  #originMs = 0

  constructor({ node, founders }: TreeOptions, { stepAfterMs, sampleLifeMs }: ClockOptions) {
    this.#founders = founders
    this.#polled = [...new Set([node, ...founders])].map((name) => address(name, CLOCK, '0'))
    this.#ownDate = new StepFilter(stepAfterMs)
    this.#time = new ClusterTime(this.#polled.length, sampleLifeMs)
  }

  receive(input: Input, context: Context): void {
    if (input.type === 'message') this.#message(input.message as ClockMessage, input.from, context)
    else if (input.type === 'start' || input.type === 'timer') this.#poll(context)
  }

  inspect(): ClockInspection {
    return { originMs: this.#originMs, verified: this.#verified }
  }

  #poll(context: Context): void {
    const { nowMs } = context
    const poll: ClockPoll = {
      kind: 'clock.poll',
      sentMs: nowMs,
      floorMs: this.#time.floorMs(nowMs),
    }
    for (const to of this.#polled) context.sendNow(to, poll)
    context.setTimer('poll', this.#verified ? POLL_MS : FIRST_POLL_MS)
    this.#adjust(context)
    if (context.self.key === '0' && this.#verified) this.#report(context)
  }

  #message(message: ClockMessage, from: Address, context: Context): void {
    const { nowMs, systemMs } = context
    this.#time.raiseFloor(message.floorMs, nowMs)
    if (message.kind === 'clock.poll') {
      const dateMs = Math.max(0, this.#ownDate.read(systemMs, nowMs))
      const floorMs = this.#time.floorMs(nowMs)
      const sample: ClockSample = { kind: 'clock.sample', sentMs: message.sentMs, dateMs, floorMs }
      context.sendNow(from, sample)
    } else if (message.kind === 'clock.sample') {
      const tripMs = nowMs - message.sentMs
      if (tripMs < 0 || tripMs > ROUND_TRIP_MS_MAX) return
      this.#time.sample(from.node, message.dateMs + (tripMs >> 1), nowMs)
    }
    this.#adjust(context)
  }

  #adjust(context: Context): void {
    const heard = this.#founders.filter((name) => this.#time.hasSample(name))
    this.#verified ||= heard.length * 2 > this.#founders.length
    const wallMs = this.#time.read(context.nowMs) ?? context.wallMs
    this.#originMs = wallMs - context.nowMs
    context.setWallMs(wallMs, this.#verified)
  }

  #report({ systemMs, wallMs, meter, log }: Context): void {
    const offsetMs = systemMs - wallMs
    meter.gauge('plasma_clock_offset_seconds', offsetMs / 1000)
    const wrong = Math.abs(offsetMs) > WARN_MS
    if (wrong === this.#warned) return
    this.#warned = wrong
    if (wrong) log.warn({ offsetMs }, 'system date differs from cluster time; check NTP')
    else log.info({ offsetMs }, 'system date agrees with cluster time again')
  }
}
