/**
 * A block of timestamps that a region's leader has leased from the oracle, so that a write need not wait
 * for it. Such a timestamp can be below that of an earlier write in another region. A backup therefore
 * waits until no lease is in use.
 */

import { type Timestamp, timestamp } from '../../../core/flaredb/region/types.ts'
import type { Replica } from './replica.ts'

const BLOCK_SIZE = 2048
/** The rest of a lease is a margin for a clock that is slower than the oracle's. */
const USABLE_FRACTION = 0.8
const RENEW_AFTER_FRACTION = 0.25

interface Block {
  readonly first: Timestamp
  readonly requestedMs: number
  readonly leaseMs: number
  used: number
}

export class TimestampLease {
  readonly #replica: Replica
  #block: Block | undefined
  #requests = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /**
   * Returns a leased timestamp above `maxTs`, if there is one. A leader's `maxTs` starts above the blocks
   * that it held in earlier terms.
   */
  take(maxTs: Timestamp): Timestamp | undefined {
    const block = this.#block
    if (block === undefined) return undefined
    const { first, requestedMs, leaseMs, used } = block
    const next = timestamp(first + BigInt(used))
    const elapsedMs = this.#replica.context.nowMs - requestedMs
    if (elapsedMs >= leaseMs * USABLE_FRACTION || used === BLOCK_SIZE || next <= maxTs)
      return undefined
    block.used += 1
    const spent = Math.max(elapsedMs / leaseMs, used / BLOCK_SIZE)
    if (spent > RENEW_AFTER_FRACTION && this.#requests === 0) this.renew(0, () => {})
    return next
  }

  /** Gets `count` new timestamps for the caller, followed by a new block. */
  renew(count: number, onResult: (first: Timestamp | undefined) => void): void {
    const requestedMs = this.#replica.context.nowMs
    const onReply = (first: Timestamp | undefined, leaseMs: number): void => {
      this.#requests -= 1
      if (first !== undefined)
        this.#block = { first: timestamp(first + BigInt(count)), requestedMs, leaseMs, used: 0 }
      onResult(first)
    }
    this.#requests += 1
    this.#replica.requestTimestamps(count + BLOCK_SIZE, onReply, 'lease')
  }
}
