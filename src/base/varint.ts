/** Base-128 varints, as in Protocol Buffers. */

import { assert } from './assert.ts'
import type { Bytes } from './bytes.ts'

const TWO_32 = 0x1_0000_0000
const scratch = new DataView(new ArrayBuffer(8))

/** The encoded size of an unsigned 32-bit integer. */
export function varintBytes(value: number): number {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x20_0000) return 3
  return value < 0x1000_0000 ? 4 : 5
}

export function varint64Bytes(value: bigint): number {
  scratch.setBigUint64(0, value)
  const high = scratch.getUint32(0)
  if (high === 0) return varintBytes(scratch.getUint32(4))
  return high < 8 ? 5 : 5 + varintBytes(high >>> 3)
}

/** Writes an unsigned 32-bit integer and returns the position after it. */
export function putVarint(target: Bytes, offset: number, value: number): number {
  let rest = value >>> 0
  let end = offset
  while (rest > 0x7f) {
    target[end++] = (rest & 0x7f) | 0x80
    rest >>>= 7
  }
  target[end++] = rest
  return end
}

export function putVarint64(target: Bytes, offset: number, value: bigint): number {
  scratch.setBigUint64(0, value)
  let high = scratch.getUint32(0)
  let low = scratch.getUint32(4)
  let end = offset
  while (high > 0) {
    target[end++] = (low & 0x7f) | 0x80
    low = ((low >>> 7) | (high << 25)) >>> 0
    high >>>= 7
  }
  return putVarint(target, end, low)
}

/** Reads varints and byte fields from trusted input. Truncated input fails an assertion. */
export class VarintReader {
  readonly #bytes: Bytes
  offset = 0

  constructor(bytes: Bytes) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.offset
  }

  /** Reads an integer below 2^53. */
  number(): number {
    let value = 0
    for (let weight = 1; ; weight *= 0x80) {
      const byte = this.#next()
      value += (byte & 0x7f) * weight
      if (byte < 0x80) return value
    }
  }

  bigint(): bigint {
    let low = 0
    let high = 0
    // The fifth byte has bits of both 32-bit halves.
    for (let shift = 0; ; shift += 7) {
      const byte = this.#next()
      const bits = byte & 0x7f
      if (shift < 28) low += bits << shift
      else if (shift === 28) {
        low += (bits & 0x0f) * 0x1000_0000
        high += bits >>> 4
      } else high += bits * 2 ** (shift - 32)
      if (byte >= 0x80) continue
      scratch.setUint32(0, high % TWO_32)
      scratch.setUint32(4, low)
      return scratch.getBigUint64(0)
    }
  }

  /** Returns a view of the next `length` bytes. */
  bytes(length: number): Bytes {
    assert(length <= this.remaining, 'the field ends within the input')
    const view = this.#bytes.subarray(this.offset, this.offset + length)
    this.offset += length
    return view
  }

  #next(): number {
    assert(this.remaining > 0, 'the varint ends within the input')
    return this.#bytes[this.offset++] as number
  }
}
