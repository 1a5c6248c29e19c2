/**
 * One HTTP/2 connection: frames in, streams of them, frames out. Whatever the peer does against the
 * protocol ends this connection with the code that RFC 9113 names, and nothing else. Numbers are its sections.
 */

import type { Socket } from 'node:net'
import type { Bytes } from '../../base/bytes.ts'
import { NumberMap } from '../../base/number-map.ts'
import { SocketPeer } from '../peer.ts'
import type { DoorOptions, Fields, Gone, OpenStream } from '../transport.ts'
import { ClosedStreams } from './closed-streams.ts'
import { FloodGuard } from './flood-guard.ts'
import { type Frame, FrameReader } from './frame-reader.ts'
import { type Carrier, FrameStream, STREAM_WINDOW } from './frame-stream.ts'
import {
  answerFrames,
  ConnectionError,
  ErrorCode,
  Flag,
  FRAME_MAX,
  FrameType,
  frame,
  goawayFrame,
  resetFrame,
  Setting,
  settingsFrame,
  settingsIn,
  WINDOW_MAX,
  windowFrame,
} from './frames.ts'
import { HeaderReader } from './header-reader.ts'
import { Outbox } from './outbox.ts'
import { Pulse } from './pulse.ts'
import { isRequest, isTrailers } from './request-fields.ts'

const FIRST_WINDOW = 65_535
const CONNECTION_WINDOW = 4 << 20
/** Sent at once of one byte string, so that a long one does not fill the socket's queue. */
const CHUNK_MAX = 256 * 1024
const NOTHING = Buffer.alloc(0)
/** How long a peer that broke the protocol may take to hear of it. */
const GOODBYE_MS = 1_000

export class Connection implements Carrier {
  readonly peer: SocketPeer
  readonly #socket: Socket
  readonly #options: DoorOptions
  readonly #open: OpenStream
  readonly #whenOver: () => void
  readonly #out: Outbox
  readonly #reader: FrameReader
  readonly #fields = new HeaderReader()
  readonly #streams = new NumberMap<FrameStream>()
  readonly #pulse: Pulse
  readonly #floods = new FloodGuard()
  readonly #closed = new ClosedStreams()
  #goodbye: NodeJS.Timeout | undefined
  #lastStream = 0
  #sendWindow = FIRST_WINDOW
  #streamWindow = FIRST_WINDOW
  #uncredited = 0
  #closing = false
  #over = false

  /** Takes the socket over, with whatever was read from it put back. */
  constructor(socket: Socket, options: DoorOptions, open: OpenStream, whenOver: () => void) {
    this.#whenOver = whenOver
    this.#socket = socket
    this.peer = new SocketPeer(socket)
    this.#options = options
    this.#open = open
    this.#out = new Outbox(socket, () => this.#flushAll())
    this.#reader = new FrameReader((frame) => this.#take(frame))
    this.#pulse = new Pulse({
      options,
      put: (frame) => this.#out.put(frame),
      lost: () => this.cut(),
    })
    socket.on('end', () => socket.end())
    socket.on('error', () => {})
    socket.on('close', () => this.#lost())
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.resume()
    this.#greet()
  }

  get writable(): boolean {
    return this.#out.writable
  }

  /** Takes no new streams; ends when those under way have (6.8). */
  close(): void {
    this.#closing = true
    this.#out.put(goawayFrame(this.#lastStream, ErrorCode.none))
    this.#endIfIdle()
  }

  /** At once: it counts no more when this returns. */
  cut(): void {
    this.#socket.destroy()
    this.#lost()
  }

  headers(stream: number, block: Bytes, end: boolean): void {
    let flags: number = end ? Flag.endStream : 0
    let type: number = FrameType.headers
    let from = 0
    do {
      const part = block.subarray(from, from + FRAME_MAX)
      from += part.length
      if (from === block.length) flags |= Flag.endHeaders
      this.#out.put(frame(type, flags, stream, part))
      type = FrameType.continuation
      flags = 0
    } while (from < block.length)
  }

  data(stream: number, bytes: Bytes, from: number, room: number): number {
    if (!this.#out.writable) return 0
    const length = Math.max(0, Math.min(bytes.length - from, room, this.#sendWindow, CHUNK_MAX))
    for (let sent = 0; sent < length; sent += FRAME_MAX) {
      const end = Math.min(sent + FRAME_MAX, length)
      const whole = end - sent === bytes.length
      this.#out.putData(stream, whole ? bytes : bytes.subarray(from + sent, from + end))
    }
    this.#sendWindow -= length
    // As etcd's server has it: each piece that goes out makes the pings around it welcome.
    if (length > 0) {
      this.sent()
      this.#floods.dataSent()
    }
    return length
  }

  /** A whole answer in one piece; false if it does not fit the window or the frames. */
  answer(stream: number, headers: Bytes, bytes: Bytes, trailers: Bytes): boolean {
    const fits = bytes.length <= this.#sendWindow && bytes.length <= FRAME_MAX
    if (!fits || headers.length + trailers.length > FRAME_MAX) return false
    this.#sendWindow -= bytes.length
    this.#floods.dataSent()
    this.#out.put(answerFrames(stream, headers, bytes, trailers))
    return true
  }

  credit(stream: number, bytes: number): void {
    this.#out.put(windowFrame(stream, bytes))
  }

  ended(stream: FrameStream): void {
    // A peer still sending is told that nobody reads (8.1).
    if (!stream.requestEnded) this.#out.put(resetFrame(stream.id, ErrorCode.none))
    this.#forget(stream, !stream.requestEnded)
  }

  reset(stream: FrameStream, code: number): void {
    if (!this.#streams.has(stream.id)) return
    this.#out.put(resetFrame(stream.id, code))
    this.#forget(stream, true)
  }

  sent(): void {
    this.#pulse.sent()
  }

  #greet(): void {
    this.#out.put(
      settingsFrame([
        [Setting.maxStreams, this.#options.maxConcurrentStreams],
        [Setting.initialWindow, STREAM_WINDOW],
      ]),
    )
    this.#out.put(windowFrame(0, CONNECTION_WINDOW - FIRST_WINDOW))
  }

  #read(chunk: Buffer): void {
    try {
      this.#reader.read(chunk)
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error
      this.#fail(error.code, error.message)
    }
  }

  #take(frame: Frame): void {
    switch (frame.type) {
      case FrameType.data:
        this.#data(frame)
        return
      case FrameType.headers:
        this.#headers(frame)
        return
      case FrameType.reset:
        this.#reset(frame)
        return
      case FrameType.settings:
        this.#mayFlood()
        if ((frame.flags & Flag.ack) === 0) this.#settings(frame.payload)
        return
      case FrameType.ping:
        this.#pulse.take(frame.flags, frame.payload, this.#streams.size > 0)
        return
      case FrameType.window:
        this.#mayFlood()
        this.#widen(frame)
        return
      default:
        this.#mayFlood()
    }
  }

  /** 6.1, and for the windows 6.9.1. */
  #data({ stream: id, flags, payload, length }: Frame): void {
    this.#uncredited += length
    if (this.#uncredited > CONNECTION_WINDOW) {
      throw new ConnectionError(ErrorCode.flowControl, 'beyond the window')
    }
    if (this.#uncredited * 2 >= CONNECTION_WINDOW) {
      this.#out.put(windowFrame(0, this.#uncredited))
      this.#uncredited = 0
    }
    this.#mustHaveBegun(id)
    const end = (flags & Flag.endStream) !== 0
    if (payload.length === 0 && !end) this.#mayFlood()
    const stream = this.#streams.get(id)
    if (stream === undefined) {
      if (!this.#closed.resetHere(id)) this.#refuse(id, ErrorCode.streamClosed)
    } else if (stream.requestEnded) this.#broken(stream, ErrorCode.streamClosed)
    else if (!stream.isAsLongAsTold(payload.length, end)) this.#broken(stream, ErrorCode.protocol)
    else {
      stream.arrived(payload, length)
      if (end) stream.finished()
    }
  }

  #headers({ stream: id, flags, payload }: Frame): void {
    const fields = this.#fields.read(payload)
    const end = (flags & Flag.endStream) !== 0
    const known = this.#streams.get(id)
    if (known !== undefined) this.#trailers(known, fields, end)
    else if (id % 2 === 0)
      throw new ConnectionError(ErrorCode.protocol, 'a stream of the wrong side')
    else if (id <= this.#lastStream) this.#belated(id)
    else this.#begin(id, fields, end)
  }

  /** 5.1.1, 5.1.2. */
  #begin(id: number, fields: Fields | undefined, end: boolean): void {
    this.#lastStream = id
    const crowded = this.#streams.size >= this.#options.maxConcurrentStreams
    if (this.#closing || crowded) {
      this.#refuse(id, ErrorCode.refused)
      return
    }
    if (fields === undefined || !isRequest(fields)) {
      this.#refuse(id, ErrorCode.protocol)
      return
    }
    const stream = new FrameStream(id, fields, this, this.#streamWindow)
    if (!stream.isAsLongAsTold(0, end)) {
      this.#refuse(id, ErrorCode.protocol)
      return
    }
    this.#streams.set(id, stream)
    stream.requestEnded = end
    stream.receiver = this.#open(stream)
    if (end) stream.finished()
  }

  /** A second block of a stream (8.1). */
  #trailers(stream: FrameStream, fields: Fields | undefined, end: boolean): void {
    if (stream.requestEnded) this.#broken(stream, ErrorCode.streamClosed)
    else if (
      !end ||
      fields === undefined ||
      !isTrailers(fields) ||
      !stream.isAsLongAsTold(0, true)
    ) {
      this.#broken(stream, ErrorCode.protocol)
    } else stream.finished()
  }

  /** A block of a stream that is over (5.1), or that was left out (5.1.1). */
  #belated(id: number): void {
    if (this.#closed.resetHere(id)) return
    const code = this.#closed.has(id) ? ErrorCode.streamClosed : ErrorCode.protocol
    throw new ConnectionError(code, `stream ${id} is over`)
  }

  #reset({ stream: id }: Frame): void {
    this.#mustHaveBegun(id)
    this.#mayFlood()
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    this.#forget(stream, false)
    stream.gone('reset-by-peer')
  }

  #settings(payload: Buffer): void {
    for (const [name, value] of settingsIn(payload)) {
      if (name === Setting.initialWindow) this.#setWindow(value)
    }
    this.#out.put(frame(FrameType.settings, Flag.ack, 0, NOTHING))
  }

  /** 6.9.2. */
  #setWindow(value: number): void {
    const change = value - this.#streamWindow
    this.#streamWindow = value
    for (const stream of this.#streams.values()) {
      if (value > WINDOW_MAX || !stream.widen(change)) throw tooWide()
    }
    if (value > WINDOW_MAX) throw tooWide()
    this.#flushAll()
  }

  /** 6.9. */
  #widen({ stream: id, payload }: Frame): void {
    const by = payload.readUInt32BE(0) & WINDOW_MAX
    if (id === 0) {
      this.#sendWindow += by
      if (by === 0) throw new ConnectionError(ErrorCode.protocol, 'a window widened by nothing')
      if (this.#sendWindow > WINDOW_MAX) throw tooWide()
      this.#flushAll()
      return
    }
    this.#mustHaveBegun(id)
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    if (by === 0) this.#broken(stream, ErrorCode.protocol)
    else if (stream.widen(by)) stream.flush()
    else this.#broken(stream, ErrorCode.flowControl)
  }

  #flushAll(): void {
    // The oldest first: else one that others always overtake might never be answered.
    for (const stream of this.#streams.values().sort((a, b) => a.id - b.id)) stream.flush()
  }

  #mustHaveBegun(id: number): void {
    if (id > this.#lastStream || id % 2 === 0) {
      throw new ConnectionError(ErrorCode.protocol, `stream ${id} has not begun`)
    }
  }

  /** The peer broke the rules of one stream (5.4.2). */
  #broken(stream: FrameStream, code: number): void {
    this.#refuse(stream.id, code)
    this.#streams.delete(stream.id)
    stream.gone('reset-by-peer')
    this.#endIfIdle()
  }

  /** Resets a stream that nobody here has. */
  #refuse(id: number, code: number): void {
    this.#mayFlood()
    this.#out.put(resetFrame(id, code))
    this.#closed.add(id, true)
  }

  /** The peer had this end do something for nothing. */
  #mayFlood(): void {
    if (this.#floods.allows(performance.now())) return
    throw new ConnectionError(ErrorCode.calmDown, 'too many frames that bring nothing')
  }

  #forget(stream: FrameStream, resetHere: boolean): void {
    this.#streams.delete(stream.id)
    this.#closed.add(stream.id, resetHere)
    this.#endIfIdle()
  }

  #endIfIdle(): void {
    if (!this.#closing || this.#streams.size > 0) return
    this.#out.flush()
    this.#socket.end()
  }

  #fail(code: number, text: string): void {
    this.#out.put(goawayFrame(this.#lastStream, code, text))
    this.#out.flush()
    this.#socket.end()
    // What is still coming is taken and dropped: bytes that nobody read would make TCP drop the goodbye.
    this.#goodbye = setTimeout(() => this.cut(), GOODBYE_MS).unref()
  }

  #lost(): void {
    if (this.#over) return
    this.#over = true
    this.#pulse.stop()
    clearTimeout(this.#goodbye)
    const why: Gone = this.#closing ? 'closing' : 'connection-lost'
    const streams = this.#streams.values()
    this.#streams.clear()
    for (const stream of streams) stream.gone(why)
    this.#whenOver()
  }
}

const tooWide = (): ConnectionError =>
  new ConnectionError(ErrorCode.flowControl, 'a window too wide')
