/**
 * Shares the matcher's memory among credentials, and a credential's part among its queues. Both levels use dynamic
 * thresholds (Choudhury and Hahne, 1998): a share is a fraction of what is still free, so a credential that has much leaves
 * room for those that have little.
 */

import { Holdings } from '../../../base/holdings.ts'

const TOTAL_BYTES = 64 * 1024 * 1024
/** A credential that is alone can fill half of the total, and a queue a fifth of that. */
const CREDENTIAL_BYTES = TOTAL_BYTES / 2
const QUEUE_BYTES = CREDENTIAL_BYTES / 4
/** The memory of a worker or a poll, and of each effect that it names. */
const [ENTRY_BYTES, EFFECT_BYTES] = [512, 128]

/** A worker or a poll. */
export interface Entry {
  /** Undefined with `access: open`, where all workers count as one credential. */
  readonly principal?: string | undefined
  readonly effects: readonly string[]
}

const bytesOf = ({ effects }: Entry): number => ENTRY_BYTES + EFFECT_BYTES * effects.length

export class MatcherMemory {
  readonly #credentials = new Holdings(TOTAL_BYTES, TOTAL_BYTES)
  /** The memory that each task queue holds, by credential. */
  readonly #queues = new Map<string, Holdings>()

  /** Tells whether there is space for a worker and its poll. */
  fits(queue: string, entry: Entry): boolean {
    const { principal = '' } = entry
    const bytes = 2 * bytesOf(entry)
    return this.#credentials.fits(principal, bytes) && this.#queuesOf(principal).fits(queue, bytes)
  }

  count(queue: string, entry: Entry, sign: 1 | -1): void {
    const { principal = '' } = entry
    const queues = this.#queuesOf(principal)
    queues.add(queue, sign * bytesOf(entry))
    this.#credentials.add(principal, sign * bytesOf(entry))
    if (this.#credentials.of(principal) === 0) this.#queues.delete(principal)
    else this.#queues.set(principal, queues)
  }

  #queuesOf(principal: string): Holdings {
    return this.#queues.get(principal) ?? new Holdings(QUEUE_BYTES, CREDENTIAL_BYTES)
  }
}
