import { putUint32 } from './bytes.ts'
import { assert } from '../base/assert.ts'
import { type Bytes, putUint64 } from '../base/bytes.ts'
import { putBigUint64 } from '../base/uint64.ts'

/** Writes into a buffer that the caller has sized in advance. */
export class ByteWriter {
  readonly #bytes: Bytes
  #at: number

  constructor(bytes: Bytes, from = 0) {
    this.#bytes = bytes
    this.#at = from
  }

  /** The position of the next field. */
  get offset(): number {
    return this.#at
  }

  /** A view of the bytes written so far. */
  get written(): Bytes {
    return this.#bytes.subarray(0, this.#at)
  }

  /** Reserves `length` bytes for the caller to fill in, and returns their position. */
  skip(length: number): number {
    const offset = this.#at
    this.#at += length
    return offset
  }

  byte(value: number): void {
    this.#bytes[this.#at++] = value
  }

  uint32(value: number): void {
    putUint32(this.#bytes, this.#at, value)
    this.#at += 4
  }

  /** An integer below 2^53, as a base-128 varint. */
  varint(value: number): void {
    let rest = value
    for (; rest > 127; rest = Math.floor(rest / 128)) this.#bytes[this.#at++] = (rest % 128) + 128
    this.#bytes[this.#at++] = rest
  }

  /** An integer below 2^53, in eight bytes. */
  count(value: number): void {
    putUint64(this.#bytes, this.#at, value)
    this.#at += 8
  }

  uint64(value: bigint): void {
    putBigUint64(this.#bytes, this.#at, value)
    this.#at += 8
  }

  bytes(value: Bytes): void {
    this.#bytes.set(value, this.#at)
    this.#at += value.length
  }

  /** Writes a 32-bit length prefix, then the bytes. */
  sized(value: Bytes): void {
    this.uint32(value.length)
    this.bytes(value)
  }

  /** Returns the buffer, which must be full. */
  end(): Bytes {
    assert(this.#at === this.#bytes.length, 'the encoded size equals the computed size')
    return this.#bytes
  }
}
