/** Sequential reading and writing of big-endian binary fields. */

import { getUint32 } from './bytes.ts'
import { type Bytes } from '../base/bytes.ts'
import { MalformedMessage } from '../base/schema.ts'
import { getBigUint64 } from '../base/uint64.ts'

const TWO_32 = 0x1_0000_0000

/** Throws `MalformedMessage` if the input is truncated or a value is out of range. */
export class ByteReader {
  readonly #bytes: Bytes
  #offset: number

  constructor(bytes: Bytes, from = 0) {
    this.#bytes = bytes
    this.#offset = from
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset
  }

  byte(): number {
    return this.#bytes[this.#take(1)] as number
  }

  uint32(): number {
    return getUint32(this.#bytes, this.#take(4))
  }

  /** An integer below 2^53. */
  varint(): number {
    let value = 0
    for (let unit = 1; ; unit *= 128) {
      const byte = this.byte()
      value += (byte & 127) * unit
      if (!Number.isSafeInteger(value)) throw new MalformedMessage('', 'a number within 2^53')
      if (byte < 128) return value
    }
  }

  /** An integer below 2^53. */
  count(): number {
    const value = this.uint32() * TWO_32 + this.uint32()
    if (!Number.isSafeInteger(value)) throw new MalformedMessage('', 'a count within 2^53')
    return value
  }

  uint64(): bigint {
    return getBigUint64(this.#bytes, this.#take(8))
  }

  /** Returns a view of the next `length` bytes. */
  bytes(length: number): Bytes {
    const offset = this.#take(length)
    return this.#bytes.subarray(offset, offset + length)
  }

  /** Returns a view of a field that has a 32-bit length prefix. */
  sized(): Bytes {
    return this.bytes(this.uint32())
  }

  rest(): Bytes {
    return this.bytes(this.remaining)
  }

  end(): void {
    if (this.remaining > 0) throw new MalformedMessage('', `${this.remaining} bytes shorter`)
  }

  #take(length: number): number {
    if (length > this.remaining) throw new MalformedMessage('', `${length - this.remaining} bytes longer`)
    const offset = this.#offset
    this.#offset += length
    return offset
  }
}
