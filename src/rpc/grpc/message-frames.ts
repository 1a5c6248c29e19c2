/**
 * gRPC's framing: each message behind a compression flag and its length in four bytes. Texts and codes of
 * refusals are grpc-go's, which clients of etcd know.
 */

import { gunzipSync } from 'node:zlib'
import type { Bytes } from '../../base/bytes.ts'
import { takeRoom } from './message-rooms.ts'
import { Code, Status } from './status.ts'

export const PREFIX_BYTES = 5
const NOTHING = Buffer.alloc(0)
/** Room is made for so many times the bytes that have come, at most: a length is only what a client claims. */
const TRUST = 8

/** Cuts a stream of chunks into messages. It keeps no view of a chunk, and never writes over a message. */
export class MessageDeframer {
  readonly #maxBytes: number
  readonly #encoding: string
  #room: Buffer = NOTHING
  /** What has come and was not given out lies between these. */
  #from = 0
  #to = 0

  constructor(maxBytes: number, encoding: string | undefined) {
    this.#maxBytes = maxBytes
    this.#encoding = encoding ?? 'identity'
  }

  /** After a chunk, `next` gives its messages. */
  add(chunk: Bytes): void {
    if (this.#to + chunk.length > this.#room.length) this.#makeRoom(chunk as Buffer)
    this.#room.set(chunk, this.#to)
    this.#to += chunk.length
  }

  /** The next message, undefined when more bytes are needed, or why this call must end. */
  next(): Bytes | Status | undefined {
    const begin = this.#from + PREFIX_BYTES
    if (begin > this.#to) return undefined
    const flag = this.#room[this.#from] as number
    if (flag > 1) {
      return new Status(Code.INTERNAL, `grpc: received unexpected payload format ${flag}`)
    }
    const length = this.#room.readUInt32BE(this.#from + 1)
    if (length > this.#maxBytes) return this.#tooLarge(length)
    if (begin + length > this.#to) return undefined
    this.#from = begin + length
    const body = this.#room.subarray(begin, this.#from)
    if (!this.partial) this.#moveTo(NOTHING)
    return flag === 0 ? body : this.#decompress(body)
  }

  /** True when a message has begun and not ended. */
  get partial(): boolean {
    return this.#from < this.#to
  }

  /** For all of the message that has begun, so that most are copied once. */
  #makeRoom(chunk: Buffer): void {
    const held = this.#to - this.#from
    const needed = held + chunk.length
    const begun = held === 0 ? chunk : this.#room.subarray(this.#from, this.#to)
    const told = begun.length < PREFIX_BYTES ? 0 : PREFIX_BYTES + begun.readUInt32BE(1)
    const isWithin = needed <= told && told <= PREFIX_BYTES + this.#maxBytes
    this.#moveTo(takeRoom(isWithin ? Math.min(told, TRUST * needed) : needed + held))
  }

  #moveTo(room: Buffer): void {
    this.#to = this.partial ? this.#room.copy(room, 0, this.#from, this.#to) : 0
    this.#from = 0
    this.#room = room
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
      return this.#undecompressed(error)
    }
  }

  #undecompressed(error: unknown): Status {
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
