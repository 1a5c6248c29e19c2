/**
 * gRPC message framing: a compression flag and a four-byte length precede each message. Error codes
 * and messages match grpc-go's, which etcd clients expect.
 */

import { gunzipSync } from 'node:zlib'
import { acquireBuffer, MIN_POOLED_BYTES } from '../../base/buffer-pool.ts'
import type { Bytes } from '../../base/bytes.ts'
import { varintBytes } from '../../base/varint.ts'
import { Code, Status } from './status.ts'

export const PREFIX_BYTES = 5
const EMPTY = Buffer.alloc(0)
/**
 * The length prefix is untrusted, so a buffer is at most this many times the bytes received so far.
 */
const MAX_GROWTH = 8

/** Returns a copy of an encoded message with its prefix. */
export function frameOf(message: Bytes): Bytes {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length)
  frame[0] = 0
  frame.writeUInt32BE(message.length, 1)
  frame.set(message, PREFIX_BYTES)
  return frame
}

/**
 * Splits a stream of chunks into messages. It copies each chunk, and never overwrites a message
 * that it returned.
 */
export class MessageDeframer {
  readonly #maxBytes: number
  readonly #encoding: string
  #buffer: Buffer = EMPTY
  /** The range of the buffer that was received but not yet returned. */
  #from = 0
  #to = 0

  constructor(maxBytes: number, encoding: string | undefined) {
    this.#maxBytes = maxBytes
    this.#encoding = encoding ?? 'identity'
  }

  /** Appends a chunk. Call `next` afterwards. */
  add(chunk: Bytes): void {
    if (this.#to + chunk.length > this.#buffer.length) this.#grow(chunk as Buffer)
    this.#buffer.set(chunk, this.#to)
    this.#to += chunk.length
  }

  /**
   * Returns the next message, undefined if more bytes are needed, or a status that must end the
   * call.
   */
  next(): Bytes | Status | undefined {
    if (!this.hasNext) return undefined
    const begin = this.#from + PREFIX_BYTES
    const flag = this.#buffer[this.#from] as number
    if (flag > 1) {
      return new Status(Code.INTERNAL, `grpc: received unexpected payload format ${flag}`)
    }
    const length = this.#buffer.readUInt32BE(this.#from + 1)
    if (length > this.#maxBytes) return this.#tooLarge(length)
    this.#from = begin + length
    const body = this.#buffer.subarray(begin, this.#from)
    if (!this.partial) this.#moveTo(EMPTY)
    return flag === 0 ? body : this.#decompress(body)
  }

  /** Whether `next` has a result: the message is complete, or its prefix is invalid. */
  get hasNext(): boolean {
    const bodyBytes = this.#to - this.#from - PREFIX_BYTES
    if (bodyBytes < 0) return false
    const length = this.#buffer.readUInt32BE(this.#from + 1)
    return length <= bodyBytes || length > this.#maxBytes || Number(this.#buffer[this.#from]) > 1
  }

  /** The allocated memory. */
  get heldBytes(): number {
    return this.#buffer.length
  }

  /** Drops what is buffered. */
  clear(): void {
    this.#from = this.#to
    this.#moveTo(EMPTY)
  }

  /** Whether an incomplete message is buffered. */
  get partial(): boolean {
    return this.#from < this.#to
  }

  /**
   * Sizes the buffer for the entire current message if possible, so that most messages are copied
   * only once.
   */
  #grow(chunk: Buffer): void {
    const buffered = this.#to - this.#from
    const needed = buffered + chunk.length
    const head = buffered === 0 ? chunk : this.#buffer.subarray(this.#from, this.#to)
    const declared = head.length < PREFIX_BYTES ? 0 : PREFIX_BYTES + head.readUInt32BE(1)
    const isPlausible = needed <= declared && declared <= PREFIX_BYTES + this.#maxBytes
    const length = isPlausible ? Math.min(declared, MAX_GROWTH * needed) : needed + buffered
    if (length >= MIN_POOLED_BYTES)
      this.#moveTo(Buffer.from(acquireBuffer(length).buffer, 0, length))
    // The start of a message may stay for long, and would keep the whole of Node's pool.
    else if (needed !== declared) this.#moveTo(Buffer.allocUnsafeSlow(length))
    else this.#moveTo(Buffer.allocUnsafe(length))
  }

  #moveTo(buffer: Buffer): void {
    this.#to = this.partial ? this.#buffer.copy(buffer, 0, this.#from, this.#to) : 0
    this.#from = 0
    this.#buffer = buffer
  }

  #tooLarge(length: number): Status {
    return new Status(
      Code.RESOURCE_EXHAUSTED,
      `grpc: received message larger than max (${length} vs. ${this.#maxBytes})`,
    )
  }

  #decompress(body: Buffer): Bytes | Status {
    if (this.#encoding === 'identity') {
      return new Status(Code.INTERNAL, 'grpc: compressed flag set with identity or empty encoding')
    }
    try {
      return gunzipSync(body, { maxOutputLength: this.#maxBytes })
    } catch (error) {
      return this.#decompressionError(error)
    }
  }

  #decompressionError(error: unknown): Status {
    const code = error instanceof Error && 'code' in error ? error.code : undefined
    if (code === 'ERR_BUFFER_TOO_LARGE') {
      return new Status(
        Code.RESOURCE_EXHAUSTED,
        `grpc: received message after decompression larger than max (${this.#maxBytes + 1} vs. ${this.#maxBytes})`,
      )
    }
    return new Status(Code.INTERNAL, `grpc: failed to decompress the received message: ${error}`)
  }
}

const SCRATCH_BYTES = 64 * 1024
/** A scratch buffer that grew beyond this is dropped after the message. */
const MAX_SCRATCH_BYTES = 1 << 20
/** Frames up to this size come from Node's buffer pool. Larger ones would pin too much of it. */
const SMALL_FRAME_BYTES = 2048

/** Splits a 64-bit integer into halves. */
const int64View = new DataView(new ArrayBuffer(8))

/**
 * Encodes protobuf messages directly into gRPC frames, one at a time. The generated encoders accept
 * it in place of their own writer. It produces the same bytes about ten times as fast, because it
 * reuses one buffer.
 */
export class MessageWriter {
  #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  #offset = PREFIX_BYTES
  /** The offsets of unfinished nested messages, innermost last. */
  readonly #nested: number[] = []

  /** Starts a message, discarding anything left by an encoder that threw. */
  start(): this {
    this.#offset = PREFIX_BYTES
    this.#nested.length = 0
    return this
  }

  /** Returns a copy of the message with its length prefix. */
  frame(): Uint8Array {
    const end = this.#offset
    const scratch = this.#scratch
    scratch[0] = 0
    scratch.writeUInt32BE(end - PREFIX_BYTES, 1)
    const frame = end <= SMALL_FRAME_BYTES ? Buffer.allocUnsafe(end) : Buffer.allocUnsafeSlow(end)
    scratch.copy(frame, 0, 0, end)
    if (scratch.length > MAX_SCRATCH_BYTES) this.#scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
    return frame
  }

  /** Starts a nested message. `join` inserts its length. */
  fork(): this {
    this.#reserve(1)
    this.#nested.push(this.#offset)
    this.#offset++
    return this
  }

  join(): this {
    const start = this.#nested.pop() as number
    const length = this.#offset - start - 1
    const extra = varintBytes(length) - 1
    if (extra > 0) {
      this.#reserve(extra)
      this.#scratch.copyWithin(start + 1 + extra, start + 1, this.#offset)
    }
    this.#offset = start
    this.#varint(length)
    this.#offset += length
    return this
  }

  uint32(value: number): this {
    this.#reserve(5)
    this.#varint(value)
    return this
  }

  bool(value: boolean): this {
    return this.uint32(value ? 1 : 0)
  }

  int32(value: number): this {
    if (value >= 0) return this.uint32(value)
    return this.int64(BigInt(value))
  }

  sint32(value: number): this {
    return this.uint32((value << 1) ^ (value >> 31))
  }

  double(value: number): this {
    this.#reserve(8)
    this.#offset = this.#scratch.writeDoubleLE(value, this.#offset)
    return this
  }

  int64(value: bigint): this {
    return this.#varint64(value)
  }

  uint64(value: bigint): this {
    return this.#varint64(value)
  }

  bytes(value: Uint8Array): this {
    const { length } = value
    this.#reserve(5 + length)
    this.#varint(length)
    this.#scratch.set(value, this.#offset)
    this.#offset += length
    return this
  }

  /** Appends fields that are already encoded. */
  encoded(fields: Uint8Array): this {
    this.#reserve(fields.length)
    this.#scratch.set(fields, this.#offset)
    this.#offset += fields.length
    return this
  }

  string(value: string): this {
    const length = Buffer.byteLength(value)
    this.#reserve(5 + length)
    this.#varint(length)
    this.#scratch.write(value, this.#offset, 'utf8')
    this.#offset += length
    return this
  }

  /** Writes an unsigned 32-bit value. The caller has reserved the space. */
  #varint(value: number): void {
    const scratch = this.#scratch
    let rest = value >>> 0
    while (rest > 0x7f) {
      scratch[this.#offset++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    scratch[this.#offset++] = rest
  }

  #varint64(value: bigint): this {
    this.#reserve(10)
    int64View.setBigUint64(0, value)
    let hi = int64View.getUint32(0)
    let lo = int64View.getUint32(4)
    const scratch = this.#scratch
    while (hi > 0) {
      scratch[this.#offset++] = (lo & 0x7f) | 0x80
      lo = ((lo >>> 7) | (hi << 25)) >>> 0
      hi >>>= 7
    }
    this.#varint(lo)
    return this
  }

  #reserve(bytes: number): void {
    const needed = this.#offset + bytes
    if (needed <= this.#scratch.length) return
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.#scratch.length * 2))
    this.#scratch.copy(larger, 0, 0, this.#offset)
    this.#scratch = larger
  }
}
