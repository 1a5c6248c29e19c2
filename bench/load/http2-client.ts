/**
 * A minimal HTTP/2 client (RFC 9113, prior knowledge) for gRPC load generation, much cheaper than
 * the servers it measures. Frames queued in one event loop iteration share one write. Any
 * connection error fails the run.
 */

import { connect, type Socket } from 'node:net'
import { NumberMap } from '../../src/base/number-map.ts'

const FRAME_HEADER_BYTES = 9
/** Size of the gRPC message prefix. */
const PREFIX_BYTES = 5
const FRAME_MAX = 16_384
const INITIAL_WINDOW = 65_535
/** Connection and stream window, large enough that the server never blocks on flow control. */
const RECEIVE_WINDOW = 2 ** 30
const WINDOW_UPDATE_BYTES = 2 ** 29

const Type = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goaway: 7, window: 8 } as const
const Flag = { endStream: 0x1, ack: 0x1, endHeaders: 0x4, padded: 0x8 } as const
const Setting = { tableSize: 1, push: 2, window: 4 } as const

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

export interface GrpcResponse {
  /** The message without its prefix, if `wantsBody` was set. */
  readonly body: Buffer
  readonly bodyBytes: number
  readonly trailers: Buffer
}

interface Stream {
  readonly done: (response: GrpcResponse) => void
  /** Receives each message of a streaming call. The buffer is valid only during the callback. */
  readonly onMessage?: (message: Buffer) => void
  readonly wantsBody: boolean
  parts: Buffer[]
  bodyBytes: number
  window: number
}

interface Frame {
  readonly type: number
  readonly flags: number
  readonly stream: number
  readonly payload: Buffer
}

interface Outgoing {
  readonly stream: number
  readonly frame: Buffer
  /** Whether to end the stream after this message. */
  readonly last: boolean
  from: number
}

export class Http2Client {
  readonly #socket: Socket
  readonly #streams = new NumberMap<Stream>()
  readonly #blocked: Outgoing[] = []
  #rest: Buffer = Buffer.alloc(0)
  #next = 1
  #window = INITIAL_WINDOW
  #streamWindow = INITIAL_WINDOW
  #receivedBytes = 0
  /** Frames to write at the end of this event loop iteration. */
  #unsent: Frame[] = []
  #unsentBytes = 0
  #writeBuffer: Buffer = Buffer.alloc(0)

  private constructor(socket: Socket, fail: (error: Error) => void) {
    this.#socket = socket
    socket.setNoDelay(true)
    socket.on('data', (chunk) => {
      try {
        this.#read(chunk)
      } catch (error) {
        fail(error as Error)
      }
    })
    socket.on('error', fail)
    socket.on('close', () => fail(new Error('the server closed a connection')))
    socket.write(PREFACE)
    this.#send(
      Type.settings,
      0,
      0,
      settings([Setting.tableSize, 0], [Setting.push, 0], [Setting.window, RECEIVE_WINDOW]),
    )
    this.#send(Type.window, 0, 0, uint32(RECEIVE_WINDOW - INITIAL_WINDOW))
  }

  static open(endpoint: string, fail: (error: Error) => void): Promise<Http2Client> {
    const offset = endpoint.lastIndexOf(':')
    return new Promise((resolve, reject) => {
      const socket = connect(Number(endpoint.slice(offset + 1)), endpoint.slice(0, offset))
      socket.once('error', reject)
      socket.once('connect', () => resolve(new Http2Client(socket, fail)))
    })
  }

  /**
   * Makes a unary call. `head` comes from `headerBlock`. `body` is a prefixed gRPC message and must
   * not change until it is sent.
   */
  call(
    head: Buffer,
    body: Buffer,
    wantsBody: boolean,
    done: (response: GrpcResponse) => void,
  ): void {
    const stream = this.#open(head, { done, wantsBody })
    this.#put({ stream, frame: body, last: true, from: 0 })
  }

  /**
   * Opens a bidirectional stream and returns a function that sends on it. The run fails if the
   * server ends the stream.
   */
  openStream(head: Buffer, onMessage: (message: Buffer) => void): (frame: Buffer) => void {
    const done = ({ trailers }: GrpcResponse): void => {
      throw new Error(`the server ended a stream: ${trailers.toString('latin1').slice(0, 200)}`)
    }
    const stream = this.#open(head, { done, onMessage, wantsBody: false })
    return (frame) => this.#put({ stream, frame, last: false, from: 0 })
  }

  close(): void {
    this.#socket.removeAllListeners('close')
    this.#socket.destroy()
  }

  #open(head: Buffer, parts: Pick<Stream, 'done' | 'onMessage' | 'wantsBody'>): number {
    const stream = this.#next
    this.#next += 2
    this.#streams.set(stream, { ...parts, parts: [], bodyBytes: 0, window: this.#streamWindow })
    this.#send(Type.headers, Flag.endHeaders, stream, head)
    return stream
  }

  #put(outgoing: Outgoing): void {
    if (this.#blocked.length > 0 || !this.#sendData(outgoing)) this.#blocked.push(outgoing)
  }

  /** Returns false if flow control blocks the remainder. */
  #sendData(outgoing: Outgoing): boolean {
    const { stream, frame, last } = outgoing
    const state = this.#streams.get(stream)
    if (state === undefined) return true
    while (outgoing.from < frame.length) {
      const capacity = Math.min(FRAME_MAX, this.#window, state.window)
      if (capacity <= 0) return false
      const part = frame.subarray(outgoing.from, outgoing.from + capacity)
      outgoing.from += part.length
      this.#window -= part.length
      state.window -= part.length
      const ends = last && outgoing.from === frame.length
      this.#send(Type.data, ends ? Flag.endStream : 0, stream, part)
    }
    return true
  }

  #flushBlocked(): void {
    while (this.#blocked.length > 0) {
      if (!this.#sendData(this.#blocked[0] as Outgoing)) return
      this.#blocked.shift()
    }
  }

  #send(type: number, flags: number, stream: number, payload: Buffer): void {
    if (this.#unsent.length === 0) setImmediate(() => this.#flush())
    this.#unsent.push({ type, flags, stream, payload })
    this.#unsentBytes += FRAME_HEADER_BYTES + payload.length
  }

  #flush(): void {
    // Reuse the buffer: allocation would dominate the cost of large values.
    const isFree =
      this.#socket.writableLength === 0 && this.#unsentBytes <= this.#writeBuffer.length
    if (!isFree) this.#writeBuffer = Buffer.allocUnsafe(this.#unsentBytes)
    const bytes = this.#writeBuffer.subarray(0, this.#unsentBytes)
    let offset = 0
    for (const frame of this.#unsent) offset = writeFrame(bytes, offset, frame)
    this.#unsent = []
    this.#unsentBytes = 0
    this.#socket.write(bytes)
  }

  #read(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let offset = 0
    while (bytes.length - offset >= FRAME_HEADER_BYTES) {
      const length = bytes.readUIntBE(offset, 3)
      const end = offset + FRAME_HEADER_BYTES + length
      if (end > bytes.length) break
      const stream = bytes.readUInt32BE(offset + 5) & 0x7fff_ffff
      const payload = bytes.subarray(offset + FRAME_HEADER_BYTES, end)
      this.#frame(bytes[offset + 3] as number, bytes[offset + 4] as number, stream, payload)
      offset = end
    }
    this.#rest = bytes.subarray(offset)
  }

  #frame(type: number, flags: number, stream: number, payload: Buffer): void {
    switch (type) {
      case Type.data:
        this.#data(flags, stream, payload)
        return
      case Type.headers:
        if ((flags & Flag.endStream) !== 0) this.#end(stream, payload)
        return
      case Type.settings:
        if ((flags & Flag.ack) === 0) this.#settings(payload)
        return
      case Type.ping:
        if ((flags & Flag.ack) === 0) this.#send(Type.ping, Flag.ack, 0, payload)
        return
      case Type.window:
        this.#credit(stream, payload.readUInt32BE(0))
        return
      case Type.reset:
        throw new Error(`the server reset a stream with code ${payload.readUInt32BE(0)}`)
      case Type.goaway:
        throw new Error(`the server sent GOAWAY with code ${payload.readUInt32BE(4)}`)
    }
  }

  #data(flags: number, id: number, payload: Buffer): void {
    const stream = this.#streams.get(id)
    this.#receivedBytes += payload.length
    if (this.#receivedBytes >= WINDOW_UPDATE_BYTES) {
      this.#send(Type.window, 0, 0, uint32(this.#receivedBytes))
      this.#receivedBytes = 0
    }
    if (stream === undefined) return
    stream.bodyBytes += payload.length
    // No copy is needed, because the socket does not reuse chunks.
    if (stream.onMessage !== undefined) deliverMessages(stream, stream.onMessage, payload)
    else if (stream.wantsBody) stream.parts.push(payload)
    if ((flags & Flag.endStream) !== 0) this.#end(id, Buffer.alloc(0))
  }

  #end(id: number, trailers: Buffer): void {
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    this.#streams.delete(id)
    const { parts, bodyBytes } = stream
    const body = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
    stream.done({ body: body.subarray(PREFIX_BYTES), bodyBytes, trailers })
  }

  #settings(payload: Buffer): void {
    for (let offset = 0; offset + 6 <= payload.length; offset += 6) {
      if (payload.readUInt16BE(offset) !== Setting.window) continue
      const window = payload.readUInt32BE(offset + 2)
      for (const stream of this.#streams.values()) stream.window += window - this.#streamWindow
      this.#streamWindow = window
    }
    this.#send(Type.settings, Flag.ack, 0, Buffer.alloc(0))
    this.#flushBlocked()
  }

  #credit(id: number, bytes: number): void {
    if (id === 0) this.#window += bytes
    else {
      const stream = this.#streams.get(id)
      if (stream !== undefined) stream.window += bytes
    }
    this.#flushBlocked()
  }
}

/** Delivers all complete messages and buffers the remainder. */
function deliverMessages(
  stream: Stream,
  onMessage: (message: Buffer) => void,
  payload: Buffer,
): void {
  const [rest] = stream.parts
  const bytes = rest === undefined ? payload : Buffer.concat([rest, payload])
  let offset = 0
  while (bytes.length - offset >= PREFIX_BYTES) {
    const end = offset + PREFIX_BYTES + bytes.readUInt32BE(offset + 1)
    if (end > bytes.length) break
    onMessage(bytes.subarray(offset + PREFIX_BYTES, end))
    offset = end
  }
  stream.parts = offset === bytes.length ? [] : [bytes.subarray(offset)]
}

/** Encodes the headers of a gRPC call with HPACK, without the dynamic table. */
export function headerBlock(path: string, token?: string): Buffer {
  const method = [0x83, 0x86]
  const named = (index: readonly number[], value: string): number[] => [
    ...index,
    ...lengthOf(value),
    ...Buffer.from(value),
  ]
  return Buffer.from([
    ...method,
    ...named([0x04], path),
    ...named([0x01], 'bench'),
    ...named([0x0f, 0x10], 'application/grpc'),
    ...named([0x00, 2, ...Buffer.from('te')], 'trailers'),
    ...(token === undefined ? [] : named([0x0f, 0x08], `Bearer ${token}`)),
  ])
}

/** Encodes a string length with the Huffman flag clear (RFC 7541, section 5.1). */
function lengthOf({ length }: string): number[] {
  if (length < 0x7f) return [length]
  const octets = [0x7f]
  let rest = length - 0x7f
  for (; rest >= 0x80; rest >>>= 7) octets.push((rest & 0x7f) | 0x80)
  return [...octets, rest]
}

/** Returns the offset after the frame. */
function writeFrame(bytes: Buffer, offset: number, frame: Frame): number {
  const { length } = frame.payload
  bytes.writeUInt32BE(length * 256 + frame.type, offset)
  bytes[offset + 4] = frame.flags
  bytes.writeUInt32BE(frame.stream, offset + 5)
  bytes.set(frame.payload, offset + FRAME_HEADER_BYTES)
  return offset + FRAME_HEADER_BYTES + length
}

function settings(...pairs: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.alloc(6 * pairs.length)
  for (const [i, [name, value]] of pairs.entries()) {
    payload.writeUInt16BE(name, 6 * i)
    payload.writeUInt32BE(value, 6 * i + 2)
  }
  return payload
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}
