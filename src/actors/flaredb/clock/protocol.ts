/**
 * Messages by which shards agree on cluster time. A clock runs on every shard with the shard number
 * as its key. `dateMs` and `floorMs` are Unix times in milliseconds.
 */

import { count } from '../../../base/schema.ts'
import { declareActor, message } from '../../../runtime/index.ts'

const system = { lane: 'system' } as const

export const clockProtocol = {
  /** Requests a `sample` from a node's main shard. `sentMs` is the sender's monotonic time. */
  poll: message({ sentMs: count, floorMs: count }, system),
  /** Echoes the poll's `sentMs`. `dateMs` is the node's own filtered date, not its cluster time. */
  sample: message({ sentMs: count, dateMs: count, floorMs: count }, system),
  /** From the timestamp oracle: this time has been used, so cluster time must not fall below it. */
  'raise-floor': message({ floorMs: count }, system),
}
export type ClockProtocol = typeof clockProtocol

export const clockActor = declareActor('clock', clockProtocol)
