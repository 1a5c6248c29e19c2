/**
 * A 53-bit running hash that detects diverging replicas. Its value fits in a number, from which
 * hashing can resume after a restart. It is not cryptographic.
 */

import type { Bytes } from './bytes.ts'

const HIGH_BITS = 21
const HIGH_MASK = (1 << HIGH_BITS) - 1
const TWO_32 = 0x1_0000_0000
const STRIDE = 16
/** From this length on, a `DataView` is faster than reading single bytes. */
const MIN_VIEW_BYTES = 512

export class RollingHash {
  #low: number
  #high: number

  constructor(value = 0) {
    this.#low = (value % TWO_32) | 0
    this.#high = Math.floor(value / TWO_32)
  }

  get value(): number {
    return this.#high * TWO_32 + (this.#low >>> 0)
  }

  /** Adds a safe integer. */
  number(value: number): void {
    this.#mix(value | 0)
    if (value > 0x7fffffff) this.#mix(Math.floor(value / TWO_32))
  }

  /** Adds a signed 64-bit integer. */
  id(value: bigint): void {
    this.#mix(value === 0n ? 0 : Number(BigInt.asIntN(32, value)))
    if (value === 0n) return
    this.#mix(Number(BigInt.asIntN(32, value >> 32n)))
  }

  bytes(bytes: Bytes): void {
    let hash = bytes.length | 0
    const alignedEnd = bytes.length & ~3
    let offset = bytes.length < MIN_VIEW_BYTES ? 0 : this.#hashStrides(bytes)
    for (; offset < alignedEnd; offset += 4) {
      const word =
        (bytes[offset] as number) |
        ((bytes[offset + 1] as number) << 8) |
        ((bytes[offset + 2] as number) << 16) |
        ((bytes[offset + 3] as number) << 24)
      hash = scramble(hash ^ word)
    }
    for (; offset < bytes.length; offset++)
      hash = Math.imul(hash ^ (bytes[offset] as number), 0x01000193)
    this.#mix(hash)
  }

  /**
   * Hashes four independent lanes, which the CPU can pipeline. Returns the number of bytes
   * consumed.
   */
  #hashStrides(bytes: Bytes): number {
    const end = bytes.length - (bytes.length % STRIDE)
    const view = new DataView(bytes.buffer, bytes.byteOffset, end)
    let [a, b, c, d] = [0, 0, 0, 0]
    for (let offset = 0; offset < end; offset += STRIDE) {
      a = scramble(a ^ view.getInt32(offset, true))
      b = scramble(b ^ view.getInt32(offset + 4, true))
      c = scramble(c ^ view.getInt32(offset + 8, true))
      d = scramble(d ^ view.getInt32(offset + 12, true))
    }
    for (const word of [a, b, c, d]) this.#mix(word)
    return end
  }

  #mix(word: number): void {
    let low = Math.imul(this.#low ^ word, 0x9e3779b1 | 0)
    low ^= low >>> 15
    this.#high = (Math.imul(this.#high + low, 0x85ebca6b | 0) >>> 7) & HIGH_MASK
    this.#low = low
  }
}

function scramble(word: number): number {
  const hash = Math.imul(word, 0x5bd1e995)
  return hash ^ (hash >>> 15)
}
