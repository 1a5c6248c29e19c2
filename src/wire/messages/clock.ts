/** Messages by which the shards of a cluster agree on cluster time. Dates are milliseconds since 1970. */

import { count, struct } from '../schema.ts'
import type { MessageShapes } from './shapes.ts'

/** Asks the main shard of a node for its date. */
export interface ClockPoll {
  readonly kind: 'clock.poll'
  /** The sender's monotonic time, echoed in the reply. */
  readonly sentMs: number
  readonly floorMs: number
}

export interface ClockSample {
  readonly kind: 'clock.sample'
  readonly sentMs: number
  /** The node's own filtered date, not its cluster time. */
  readonly dateMs: number
  readonly floorMs: number
}

/** From the timestamp oracle to the clock of its shard: this time has been used. */
export interface ClockFloor {
  readonly kind: 'clock.floor'
  readonly floorMs: number
}

export type ClockMessage = ClockPoll | ClockSample | ClockFloor

const delivery = { lane: 'system', refusal: 'drop' } as const

export const CLOCK_MESSAGES: MessageShapes = {
  'clock.poll': { tag: 145, delivery, schema: struct({ sentMs: count, floorMs: count }) },
  'clock.sample': {
    tag: 146,
    delivery,
    schema: struct({ sentMs: count, dateMs: count, floorMs: count }),
  },
  'clock.floor': { tag: 147, delivery, schema: struct({ floorMs: count }) },
}
