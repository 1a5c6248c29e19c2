/** One hash over any number of rows, whatever their order: what ranges are compared by. No defence against anybody. */

import type { RowMark } from './types.ts'

const TWO_32 = 0x1_0000_0000

export class MarkHash {
  #low = 0
  #high = 0
  rows = 0

  get value(): bigint {
    return (BigInt(this.#high) << 32n) | BigInt(this.#low)
  }

  /** A record's checksum covers key, stamp and value. */
  add({ stamp, checksum }: Pick<RowMark, 'stamp' | 'checksum'>): void {
    const { ms, counter, writer } = stamp
    const low = mix(checksum ^ Math.imul(counter + 1, 0x9e3779b1))
    const high = mix(low ^ (ms >>> 0) ^ Math.imul(writer >>> 0, 0x85ebca6b))
    const sum = this.#low + low
    this.#low = sum >>> 0
    this.#high = (this.#high + high + (sum >= TWO_32 ? 1 : 0)) >>> 0
    this.rows += 1
  }
}

function mix(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
