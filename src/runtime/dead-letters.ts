/** Undeliverable messages: the most recent ones, and totals by reason. */

import { Fifo } from '../base/fifo.ts'
import type { Address } from './protocol.ts'

export type DeadLetterReason =
  | 'no-actor'
  | 'overloaded'
  /** The destination node is not connected. */
  | 'unreachable'
  /** The request was already answered, timed out, or its actor has restarted. */
  | 'stale-reply'
  /** The sender crashed, and the receiver restarts with it. */
  | 'stale-generation'
  /** The receiver threw while handling it. */
  | 'threw'
  | 'failed'
  | 'stopped'
  /** It does not fit the receiver's protocol. */
  | 'malformed'

export interface DeadLetter {
  readonly reason: DeadLetterReason
  readonly kind: string
  readonly to: Address
  readonly from: Address
  /** Monotonic milliseconds. */
  readonly atMs: number
}

export class DeadLetters {
  readonly #capacity: number
  readonly #recent = new Fifo<DeadLetter>()
  readonly #counts: Partial<Record<DeadLetterReason, number>> = {}

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  add(letter: DeadLetter): void {
    this.#counts[letter.reason] = (this.#counts[letter.reason] ?? 0) + 1
    this.#recent.push(letter)
    if (this.#recent.size > this.#capacity) this.#recent.shift()
  }

  /** Oldest first. */
  recent(): readonly DeadLetter[] {
    return [...this.#recent]
  }

  counts(): Readonly<Partial<Record<DeadLetterReason, number>>> {
    return { ...this.#counts }
  }
}
