/** Encodes and decodes HTTP/2 frames. Numbers in comments are sections of RFC 9113. */

import type { Bytes } from '../../base/bytes.ts'

export const FRAME_HEADER_BYTES = 9
/** The default SETTINGS_MAX_FRAME_SIZE, used in both directions. */
export const MAX_FRAME_BYTES = 16_384
export const MAX_WINDOW = 2 ** 31 - 1
export const PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const Flag = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 32 } as const

export const Setting = { enablePush: 2, maxStreams: 3, initialWindow: 4, maxFrame: 5 } as const

export const ErrorCode = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const

/** A protocol violation that ends the connection with this error code (5.4.1). */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError'
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

/** Writes a frame header. Returns the offset of the payload. */
export function writeFrameHeader(
  target: Buffer,
  offset: number,
  length: number,
  type: number,
  flags: number,
  stream: number,
): number {
  target[offset] = length >>> 16
  target[offset + 1] = length >>> 8
  target[offset + 2] = length
  target[offset + 3] = type
  target[offset + 4] = flags
  target.writeUInt32BE(stream, offset + 5)
  return offset + FRAME_HEADER_BYTES
}

export function frame(type: number, flags: number, stream: number, payload: Bytes): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length)
  bytes.set(payload, writeFrameHeader(bytes, 0, payload.length, type, flags, stream))
  return bytes
}

export function settingsFrame(settings: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.allocUnsafe(settings.length * 6)
  for (const [i, [name, value]] of settings.entries()) {
    payload.writeUInt16BE(name, i * 6)
    payload.writeUInt32BE(value, i * 6 + 2)
  }
  return frame(FrameType.settings, 0, 0, payload)
}

/**
 * Returns identifiers and values in order. Throws `ConnectionError` for a value out of range
 * (6.5.2).
 */
export function parseSettings(payload: Buffer): [name: number, value: number][] {
  return Array.from({ length: payload.length / 6 }, (_, i) => {
    const name = payload.readUInt16BE(i * 6)
    const value = payload.readUInt32BE(i * 6 + 2)
    const badPush = name === Setting.enablePush && value > 1
    const badFrame = name === Setting.maxFrame && (value < MAX_FRAME_BYTES || value > 0xffffff)
    if (badPush || badFrame) throw new ConnectionError(ErrorCode.protocol, 'setting out of range')
    return [name, value]
  })
}

/** Encodes headers, data and trailers into one buffer. Each must fit in one frame. */
export function responseFrames(
  stream: number,
  headers: Bytes,
  data: Bytes,
  trailers: Bytes,
): Buffer {
  const buffer = Buffer.allocUnsafe(
    3 * FRAME_HEADER_BYTES + headers.length + data.length + trailers.length,
  )
  const { endHeaders, endStream } = Flag
  let offset = writeFrameHeader(buffer, 0, headers.length, FrameType.headers, endHeaders, stream)
  buffer.set(headers, offset)
  offset = writeFrameHeader(buffer, offset + headers.length, data.length, FrameType.data, 0, stream)
  buffer.set(data, offset)
  const last = endHeaders | endStream
  offset = writeFrameHeader(
    buffer,
    offset + data.length,
    trailers.length,
    FrameType.headers,
    last,
    stream,
  )
  buffer.set(trailers, offset)
  return buffer
}

export const resetFrame = (stream: number, code: number): Buffer =>
  frame(FrameType.reset, 0, stream, uint32(code))

export const windowUpdateFrame = (stream: number, increment: number): Buffer =>
  frame(FrameType.windowUpdate, 0, stream, uint32(increment))

export const goawayFrame = (lastStream: number, code: number, text = ''): Buffer =>
  frame(
    FrameType.goaway,
    0,
    0,
    Buffer.concat([uint32(lastStream), uint32(code), Buffer.from(text)]),
  )

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(value)
  return bytes
}

export interface Frame {
  readonly type: number
  readonly flags: number
  readonly stream: number
  /** Without padding. A view of the chunk that was read. */
  readonly payload: Buffer
  /** Including padding, as flow control counts it. */
  readonly length: number
}

const EMPTY = Buffer.alloc(0)
const MAX_BLOCK_BYTES = 64 * 1024
/** The limit of CONTINUATION frames in one field block. */
const MAX_CONTINUATIONS = 64
/** The frame types that have a fixed payload length. */
const FIXED_LENGTHS: Readonly<Record<number, number>> = {
  [FrameType.priority]: 5,
  [FrameType.reset]: 4,
  [FrameType.ping]: 8,
  [FrameType.windowUpdate]: 4,
}
const CONNECTION_FRAMES = new Set<number>([FrameType.settings, FrameType.ping, FrameType.goaway])
const STREAM_FRAMES = new Set<number>([
  FrameType.data,
  FrameType.headers,
  FrameType.priority,
  FrameType.reset,
  FrameType.continuation,
])

/**
 * Splits a connection's bytes into frames, validates each frame on its own (sections 4 and 6),
 * strips padding and priority, and joins CONTINUATION frames. Throws `ConnectionError`.
 */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void
  #rest: Buffer = EMPTY
  #prefaceReceived = false
  #settingsReceived = false
  /** A field block that continues in the next frame. */
  #partialBlock: Frame | undefined
  #continuations = 0
  #failed = false

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame
  }

  /** The bytes of an incomplete frame or field block. */
  get heldBytes(): number {
    return this.#rest.length + (this.#partialBlock?.payload.length ?? 0)
  }

  /** Whether the preface, a frame or a field block is incomplete. */
  get isIncomplete(): boolean {
    return !this.#settingsReceived || this.#rest.length > 0 || this.#partialBlock !== undefined
  }

  /** Reads up to the end of one frame, and returns the rest of the chunk. Keeps no view of it. */
  read(chunk: Buffer): Buffer {
    if (this.#failed) return EMPTY
    const partial = this.#rest
    const size = this.#prefaceReceived ? frameSize(partial, chunk) : PREFACE.length
    const missing = size - partial.length
    const head = missing < chunk.length ? chunk.subarray(0, missing) : chunk
    this.#readAll(partial.length === 0 ? head : Buffer.concat([partial, head]))
    return head === chunk ? EMPTY : chunk.subarray(missing)
  }

  #readAll(bytes: Buffer): void {
    let offset = this.#prefaceReceived ? 0 : this.#readPreface(bytes)
    try {
      while (this.#prefaceReceived && bytes.length - offset >= FRAME_HEADER_BYTES) {
        const length = bytes.readUIntBE(offset, 3)
        if (length > MAX_FRAME_BYTES)
          throw new ConnectionError(ErrorCode.frameSize, 'frame too large')
        const end = offset + FRAME_HEADER_BYTES + length
        if (end > bytes.length) break
        this.#readFrame(bytes, offset, length)
        offset = end
      }
    } catch (error) {
      this.#failed = true
      throw error
    }
    this.#rest = offset === bytes.length ? EMPTY : Buffer.from(bytes.subarray(offset))
  }

  /** Checks the connection preface (3.4). Returns the number of bytes consumed. */
  #readPreface(bytes: Buffer): number {
    const known = Math.min(bytes.length, PREFACE.length)
    if (!bytes.subarray(0, known).equals(PREFACE.subarray(0, known))) {
      this.#failed = true
      throw new ConnectionError(ErrorCode.protocol, 'invalid connection preface')
    }
    this.#prefaceReceived = known === PREFACE.length
    return this.#prefaceReceived ? known : 0
  }

  #readFrame(bytes: Buffer, offset: number, length: number): void {
    const type = bytes[offset + 3] as number
    const flags = bytes[offset + 4] as number
    const stream = bytes.readUInt32BE(offset + 5) & 0x7fffffff
    const payload = bytes.subarray(
      offset + FRAME_HEADER_BYTES,
      offset + FRAME_HEADER_BYTES + length,
    )
    this.#check(type, flags, stream, length)
    const result = this.#stripPadding({ type, flags, stream, payload, length })
    if (type === FrameType.continuation) this.#onContinuation(result)
    else if (type === FrameType.headers && (flags & Flag.endHeaders) === 0) {
      this.#partialBlock = { ...result, payload: Buffer.from(result.payload) }
    } else this.#onFrame(result)
  }

  /** Sections 3.4 and 4.3, and the rules of section 6 on stream IDs and lengths. */
  #check(type: number, flags: number, stream: number, length: number): void {
    const isSettings = type === FrameType.settings && (flags & Flag.ack) === 0
    if (!this.#settingsReceived && !isSettings)
      throw protocolError('the first frame must be SETTINGS')
    this.#settingsReceived = true
    const continues = type === FrameType.continuation && this.#partialBlock?.stream === stream
    if (this.#partialBlock !== undefined ? !continues : type === FrameType.continuation) {
      throw protocolError('missing or unexpected CONTINUATION frame')
    }
    const misplaced = stream === 0 ? STREAM_FRAMES.has(type) : CONNECTION_FRAMES.has(type)
    if (misplaced || type === FrameType.pushPromise)
      throw protocolError(`frame of type ${type} is not allowed on stream ${stream}`)
    const settings = type === FrameType.settings
    const hasWrongLength = settings
      ? length % 6 !== 0 || ((flags & Flag.ack) !== 0 && length > 0)
      : length !== (FIXED_LENGTHS[type] ?? length)
    if (hasWrongLength)
      throw new ConnectionError(
        ErrorCode.frameSize,
        `invalid length ${length} for a frame of type ${type}`,
      )
  }

  /** Sections 6.1 and 6.2. */
  #stripPadding(frame: Frame): Frame {
    const { type, flags, payload } = frame
    if (type !== FrameType.data && type !== FrameType.headers) return frame
    const padded = (flags & Flag.padded) !== 0
    const priority = type === FrameType.headers && (flags & Flag.priority) !== 0
    if (!padded && !priority) return frame
    const from = (padded ? 1 : 0) + (priority ? 5 : 0)
    const to = payload.length - (padded ? (payload[0] ?? 0) : 0)
    if (to < from) throw protocolError('padding exceeds the payload')
    return { ...frame, payload: payload.subarray(from, to) }
  }

  /** Section 6.10. */
  #onContinuation(next: Frame): void {
    const partial = this.#partialBlock as Frame
    const payload = Buffer.concat([partial.payload, next.payload])
    this.#continuations++
    if (payload.length > MAX_BLOCK_BYTES || this.#continuations > MAX_CONTINUATIONS)
      throw new ConnectionError(ErrorCode.enhanceYourCalm, 'field block too large')
    const result = { ...partial, payload, flags: partial.flags | next.flags }
    this.#partialBlock = result
    if ((next.flags & Flag.endHeaders) === 0) return
    this.#partialBlock = undefined
    this.#continuations = 0
    this.#onFrame(result)
  }
}

/**
 * The size, including its header, of a frame that spans two chunks. A lower bound while the length
 * is incomplete.
 */
function frameSize(partial: Buffer, next: Buffer): number {
  let length = 0
  for (let i = 0; i < 3; i++) length = length * 256 + (partial[i] ?? next[i - partial.length] ?? 0)
  return FRAME_HEADER_BYTES + length
}

const protocolError = (message: string): ConnectionError =>
  new ConnectionError(ErrorCode.protocol, message)
