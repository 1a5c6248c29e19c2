/**
 * Converts a call's length-prefixed response messages to JSON, one piece at a time. A large message
 * is taken apart into its fields, so that neither it nor its text is ever in memory as a whole.
 */

import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'
import { WireType } from '@bufbuild/protobuf/wire'
import { assert } from '../../base/assert.ts'
import type { Bytes } from '../../base/bytes.ts'
import { VarintReader } from '../../base/varint.ts'
import { PREFIX_BYTES } from '../grpc/framing.ts'
import { messageText } from './messages.ts'

/** A message up to this size is converted in one piece. */
const PIECE_BYTES = 8 * 1024
/** A tag and a 64-bit varint. */
const MAX_FIELD_HEADER_BYTES = 15

export const END_OF_MESSAGE = Symbol('end of message')

/** Undefined means that more input is needed. */
type Pieces<Result = void> = Generator<string | undefined, Result>

export class ResponseText {
  readonly #input = new ByteQueue()
  readonly #pieces: Generator<string | typeof END_OF_MESSAGE | undefined, never>

  constructor(type: DescMessage) {
    this.#pieces = this.#messages(type)
  }

  /** The bytes are kept, not copied. */
  add(bytes: Bytes): void {
    this.#input.push(bytes)
  }

  /** Returns undefined if more input is needed. */
  next(): string | typeof END_OF_MESSAGE | undefined {
    return this.#pieces.next().value
  }

  *#messages(type: DescMessage): Generator<string | typeof END_OF_MESSAGE | undefined, never> {
    for (;;) {
      const prefix = yield* this.#take(PREFIX_BYTES)
      yield* this.#message(type, prefix.readUInt32BE(1))
      yield END_OF_MESSAGE
    }
  }

  *#message(type: DescMessage, length: number): Pieces {
    if (length <= PIECE_BYTES) yield messageText(type, yield* this.#take(length))
    else yield* this.#largeMessage(type, this.#input.position + length)
  }

  /** Lists and large fields come first. The encoders write the elements of a list together. */
  *#largeMessage(type: DescMessage, end: number): Pieces {
    const smallFields: Bytes[] = []
    let previous: DescField | undefined
    yield '{'
    while (this.#input.position < end) {
      const { number, headerBytes, length } = yield* this.#fieldHeader(end)
      const field = type.fields.find((candidate) => candidate.number === number)
      if (field === undefined || !isSeparate(field, length)) {
        smallFields.push(yield* this.#take(headerBytes + length))
        continue
      }
      yield field === previous ? ',' : `${after(previous)}${before(field)}`
      previous = field
      this.#input.skip(headerBytes)
      yield* this.#value(field, length)
    }
    const members = messageText(type, Buffer.concat(smallFields)).slice(1, -1)
    yield members === '' ? `${after(previous).slice(0, -1)}}` : `${after(previous)}${members}}`
  }

  *#value(field: DescField, length: number): Pieces {
    if (field.message !== undefined) yield* this.#message(field.message, length)
    else yield `"${(yield* this.#take(length)).toString('base64')}"`
  }

  /** Consumes nothing. A varint's value is part of its header. */
  *#fieldHeader(end: number): Pieces<{ number: number; headerBytes: number; length: number }> {
    const available = Math.min(MAX_FIELD_HEADER_BYTES, end - this.#input.position)
    while (this.#input.length < available) yield
    const reader = new VarintReader(this.#input.peek(available))
    const tag = reader.number()
    const wireType = tag & 7
    const isDelimited = wireType === WireType.LengthDelimited
    assert(isDelimited || wireType === WireType.Varint, 'a response has no fixed-size field')
    const value = reader.number()
    return { number: tag >>> 3, headerBytes: reader.offset, length: isDelimited ? value : 0 }
  }

  *#take(length: number): Pieces<Buffer> {
    while (this.#input.length < length) yield
    const bytes = this.#input.peek(length)
    this.#input.skip(length)
    return bytes
  }
}

function isSeparate(field: DescField, length: number): boolean {
  if (field.message === undefined && field.scalar !== ScalarType.BYTES) return false
  return field.fieldKind === 'list' || (field.fieldKind !== 'map' && length > PIECE_BYTES)
}

const before = ({ name, fieldKind }: DescField): string =>
  fieldKind === 'list' ? `"${name}":[` : `"${name}":`

/** Ends a member, with the comma for the next one. */
function after(field: DescField | undefined): string {
  if (field === undefined) return ''
  return field.fieldKind === 'list' ? '],' : ','
}

class ByteQueue {
  /** The bytes that are queued, and those that were skipped so far. */
  length = 0
  position = 0
  readonly #parts: Buffer[] = []
  /** Into the first part. */
  #offset = 0

  push({ buffer, byteOffset, length }: Bytes): void {
    if (length > 0) this.#parts.push(Buffer.from(buffer, byteOffset, length))
    this.length += length
  }

  /** Copies only if the bytes span several parts. */
  peek(length: number): Buffer {
    const first = this.#parts[0]?.subarray(this.#offset, this.#offset + length)
    if (first?.length === length) return first
    const bytes = Buffer.allocUnsafe(length)
    for (let i = 0, copied = 0; copied < length; i++) {
      copied += (this.#parts[i] as Buffer).copy(bytes, copied, i === 0 ? this.#offset : 0)
    }
    return bytes
  }

  skip(length: number): void {
    this.length -= length
    this.position += length
    this.#offset += length
    for (let part = this.#parts[0]; part && this.#offset >= part.length; part = this.#parts[0]) {
      this.#offset -= part.length
      this.#parts.shift()
    }
  }
}
