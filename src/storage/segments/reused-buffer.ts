import type { Bytes } from '../../base/bytes.ts'

/** Larger writes are rare, and get a buffer of their own. */
const MAX_REUSED_BYTES = 8 * 1024 * 1024

/** One buffer for consecutive writes to a file, which spares the garbage collector. */
export class ReusedBuffer {
  #buffer: Bytes = new Uint8Array(0)

  /** The bytes are not cleared, and are valid until the next call. */
  take(length: number): Bytes {
    if (length > MAX_REUSED_BYTES) return new Uint8Array(length)
    if (length > this.#buffer.length) {
      this.#buffer = new Uint8Array(Math.min(2 * length, MAX_REUSED_BYTES))
    }
    return this.#buffer.subarray(0, length)
  }
}
