/**
 * Counter-based random numbers: the n-th value of a stream is `hash(seed, stream, entity, n)`.
 * Streams are independent, so removing one fault from a schedule does not change the values in
 * other streams.
 */

import { assert } from '../../../src/base/assert.ts'
import type { Random } from '../../../src/base/ports.ts'
import { hashText, mixWords } from './hash.ts'

/** The source of all random streams of a run. */
export class Randomness {
  readonly seed: number

  constructor(seed: number) {
    assert(Number.isSafeInteger(seed) && seed >= 0, 'the seed must be a non-negative integer')
    this.seed = seed
  }

  /**
   * Creates the stream for a purpose (`net`, `disk`) and an entity (`n1`). The same labels always
   * produce the same sequence from its start.
   */
  stream(stream: string, entity: string): RandomStream {
    const low = this.seed >>> 0
    const high = Math.floor(this.seed / 0x1_0000_0000) >>> 0
    return new RandomStream(
      mixWords(mixWords(low, high), mixWords(hashText(stream), hashText(entity))),
    )
  }
}

export class RandomStream implements Random {
  readonly #key: number
  #n = 0

  constructor(key: number) {
    this.#key = key
  }

  /** Returns 32 random bits. */
  uint32(): number {
    const n = this.#n++
    return mixWords(mixWords(this.#key, n), this.#key ^ 0x9e3779b9)
  }

  below(bound: number): number {
    assert(bound >= 1 && bound <= 0x1_0000_0000, 'the bound must be between 1 and 2^32')
    return Math.floor((this.uint32() / 0x1_0000_0000) * bound)
  }

  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1)
  }

  /** Returns true with a probability of `share` per million. */
  perMillion(share: number): boolean {
    return this.below(1_000_000) < share
  }

  pick<T>(list: readonly T[]): T {
    assert(list.length > 0, 'cannot pick from an empty list')
    return list[this.below(list.length)] as T
  }

  /** Returns a non-empty subset in list order. Each element is kept with probability 1/2. */
  subset<T>(list: readonly T[]): T[] {
    const kept = list.filter(() => this.below(2) === 0)
    return kept.length > 0 ? kept : [this.pick(list)]
  }

  /**
   * Returns a long-tailed integer: usually in the lowest sixteenth of the range, and anywhere in it
   * one time in 16.
   */
  longTailed(low: number, high: number): number {
    const typicalRange = Math.max(1, Math.floor((high - low) / 16))
    return low + (this.below(16) === 0 ? this.below(high - low + 1) : this.below(typicalRange))
  }
}
