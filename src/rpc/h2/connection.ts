/**
 * The server side of an HTTP/2 connection. Protocol violations end the stream or the connection
 * with the error code that RFC 9113 specifies. Numbers in comments are its sections.
 */

import type { Socket } from 'node:net'
import type { Bytes } from '../../base/bytes.ts'
import { NumberMap } from '../../base/number-map.ts'
import { runPaced } from '../input-pacer.ts'
import type { Holder, MemoryAccount } from '../memory-budget.ts'
import {
  type AbortReason,
  connectionBytes,
  type HeaderFields,
  SocketPeer,
  type StreamHandler,
  type TransportOptions,
} from '../transport.ts'
import {
  ConnectionError,
  ErrorCode,
  Flag,
  type Frame,
  FrameReader,
  FrameType,
  frame,
  goawayFrame,
  MAX_FRAME_BYTES,
  MAX_WINDOW,
  parseSettings,
  resetFrame,
  responseFrames,
  Setting,
  settingsFrame,
  windowUpdateFrame,
} from './frames.ts'
import { HpackDecoder } from './hpack.ts'
import { Keepalive } from './keepalive.ts'
import { isRequest, isTrailers } from './request-fields.ts'
import { Http2Stream, STREAM_WINDOW, type StreamConnection } from './stream.ts'
import { WriteBuffer } from './write-buffer.ts'

const MAX_CLOSED_STREAMS = 128

/**
 * The most recently closed streams. Frames may still be in flight for a stream that the server
 * reset; on any other closed stream they are an error (5.1).
 */
class ClosedStreams {
  /** Stream IDs, negated if the server reset the stream. */
  readonly #ring = new Int32Array(MAX_CLOSED_STREAMS)
  #next = 0

  add(id: number, resetLocally: boolean): void {
    this.#ring[this.#next] = resetLocally ? -id : id
    this.#next = (this.#next + 1) % MAX_CLOSED_STREAMS
  }

  resetLocally(id: number): boolean {
    return this.#ring.includes(-id)
  }

  has(id: number): boolean {
    return this.#ring.includes(id)
  }
}

const FLOOD_BURST = 10_000
const FLOOD_TOKENS_PER_SECOND = 1_000
/** A peer may update both the stream and the connection window for each DATA frame. */
const FLOOD_TOKENS_PER_DATA_FRAME = 2

/**
 * A token bucket for frames that cause work without making progress: resets, settings, priorities,
 * empty DATA and window updates. It stops floods such as Rapid Reset (CVE-2023-44487).
 */
class FloodGuard {
  #tokens = FLOOD_BURST
  #lastMs = 0

  /** Takes a token. Returns false if there is none. */
  allows(nowMs: number): boolean {
    const earned = ((nowMs - this.#lastMs) / 1000) * FLOOD_TOKENS_PER_SECOND
    this.#tokens = Math.min(FLOOD_BURST, this.#tokens + earned) - 1
    this.#lastMs = nowMs
    return this.#tokens >= 0
  }

  dataSent(): void {
    this.#tokens += FLOOD_TOKENS_PER_DATA_FRAME
  }
}

const DEFAULT_WINDOW = 65_535
const CONNECTION_WINDOW = 4 << 20
/**
 * The most that one call queues from a buffer, so that a large message does not fill the socket's
 * queue.
 */
const MAX_CHUNK_BYTES = 256 * 1024
const EMPTY = Buffer.alloc(0)
/**
 * How long the connection stays open after a connection error, so that the peer can read the
 * GOAWAY.
 */
const LINGER_MS = 1_000

export class Connection implements StreamConnection, Holder {
  chargedBytes = 0
  uploadedBytes = 0
  readonly peer: SocketPeer
  readonly #socket: Socket
  readonly #options: TransportOptions
  readonly #onStream: StreamHandler
  readonly #onClosed: () => void
  readonly #out: WriteBuffer
  readonly #reader: FrameReader
  readonly #decoder = new HpackDecoder()
  readonly #streams = new NumberMap<Http2Stream>()
  readonly #keepalive: Keepalive
  readonly #floods = new FloodGuard()
  readonly #closedStreams = new ClosedStreams()
  /** The rest of the last chunk. The socket is paused while it waits for a later turn. */
  #unread: Buffer = EMPTY
  #lingerTimer: NodeJS.Timeout | undefined
  #lastStream = 0
  #sendWindow = DEFAULT_WINDOW
  #streamWindow = DEFAULT_WINDOW
  #unacknowledgedBytes = 0
  #closing = false
  #destroyed = false

  /** Takes over the socket. Bytes already read from it must have been put back. */
  constructor(
    socket: Socket,
    account: MemoryAccount | undefined,
    options: TransportOptions,
    onStream: StreamHandler,
    onClosed: () => void,
  ) {
    this.#onClosed = onClosed
    this.#socket = socket
    this.peer = new SocketPeer(socket, account)
    this.#options = options
    this.#onStream = onStream
    this.#out = new WriteBuffer(
      socket,
      () => this.#flushAll(),
      () => account?.update(this),
    )
    this.#reader = new FrameReader((frame) => this.#onFrame(frame))
    this.#keepalive = new Keepalive({
      options,
      put: (frame) => this.#out.put(frame),
      onTimeout: () => this.destroy(),
    })
    socket.on('end', () => socket.end())
    socket.on('error', () => {})
    socket.on('close', () => this.#onSocketClosed())
    socket.on('data', (chunk: Buffer) => {
      this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk])
      this.#read()
    })
    socket.resume()
    this.#sendPreface()
    account?.attach(this)
  }

  measure(): number {
    const socket = this.#socket
    const unread = this.#unread.buffer.byteLength + socket.readableLength
    const held = this.#reader.heldBytes + unread + socket.writableLength
    return connectionBytes(socket, this.peer.account) + held
  }

  progress(): number | undefined {
    return this.#reader.isIncomplete ? this.#socket.bytesRead : undefined
  }

  evict(): void {
    this.destroy()
  }

  streams(): Http2Stream[] {
    return this.#streams.values().sort((a, b) => b.id - a.id)
  }

  get writable(): boolean {
    return this.#out.writable
  }

  /** Shuts down gracefully: refuses new streams and closes when the open ones have ended (6.8). */
  close(): void {
    this.#closing = true
    this.#out.put(goawayFrame(this.#lastStream, ErrorCode.none))
    this.#endIfIdle()
  }

  /** Closes immediately. `onClosed` has been called when this returns. */
  destroy(): void {
    this.#socket.destroy()
    this.#onSocketClosed()
  }

  writeHeaders(stream: number, block: Bytes, end: boolean): void {
    let flags: number = end ? Flag.endStream : 0
    let type: number = FrameType.headers
    let from = 0
    do {
      const part = block.subarray(from, from + MAX_FRAME_BYTES)
      from += part.length
      if (from === block.length) flags |= Flag.endHeaders
      this.#out.put(frame(type, flags, stream, part))
      type = FrameType.continuation
      flags = 0
    } while (from < block.length)
  }

  writeData(stream: number, bytes: Bytes, from: number, streamWindow: number): number {
    if (!this.#out.writable) return 0
    const length = Math.max(
      0,
      Math.min(bytes.length - from, streamWindow, this.#sendWindow, MAX_CHUNK_BYTES),
    )
    for (let sent = 0; sent < length; sent += MAX_FRAME_BYTES) {
      const end = Math.min(sent + MAX_FRAME_BYTES, length)
      const isEntireBuffer = end - sent === bytes.length
      this.#out.putData(stream, isEntireBuffer ? bytes : bytes.subarray(from + sent, from + end))
    }
    this.#sendWindow -= length
    // As in etcd's server, every write of data resets the ping strikes.
    if (length > 0) {
      this.onSent()
      this.#floods.dataSent()
    }
    return length
  }

  /**
   * Sends a complete response in one buffer. Returns false if it exceeds the window or the frame
   * size.
   */
  writeResponse(stream: number, headers: Bytes, bytes: Bytes, trailers: Bytes): boolean {
    const fits = bytes.length <= this.#sendWindow && bytes.length <= MAX_FRAME_BYTES
    if (!fits || headers.length + trailers.length > MAX_FRAME_BYTES) return false
    this.#sendWindow -= bytes.length
    this.#floods.dataSent()
    this.#out.put(responseFrames(stream, headers, bytes, trailers))
    return true
  }

  writeWindowUpdate(stream: number, bytes: number): void {
    this.#out.put(windowUpdateFrame(stream, bytes))
  }

  onStreamEnded(stream: Http2Stream): void {
    // Stop a peer that is still sending its request (8.1).
    if (!stream.requestEnded) this.#out.put(resetFrame(stream.id, ErrorCode.none))
    this.#removeStream(stream, !stream.requestEnded)
  }

  reset(stream: Http2Stream, code: number): void {
    if (!this.#streams.has(stream.id)) return
    this.#out.put(resetFrame(stream.id, code))
    this.#removeStream(stream, true)
  }

  onSent(): void {
    this.#keepalive.onSent()
  }

  #sendPreface(): void {
    this.#out.put(
      settingsFrame([
        [Setting.maxStreams, this.#options.maxConcurrentStreams],
        [Setting.initialWindow, STREAM_WINDOW],
      ]),
    )
    this.#out.put(windowUpdateFrame(0, CONNECTION_WINDOW - DEFAULT_WINDOW))
  }

  readonly #read = (): void => {
    while (this.#unread.length > 0) {
      if (!runPaced(this.peer, this.#readFrame, this.#read)) break
    }
    if (this.#unread.length > 0) this.#socket.pause()
    else this.#socket.resume()
    this.peer.account?.update(this)
  }

  readonly #readFrame = (): void => {
    try {
      const rest = this.#reader.read(this.#unread)
      this.#unread = this.#destroyed ? EMPTY : rest
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error
      this.#unread = EMPTY
      this.#fail(error.code, error.message)
    }
  }

  #onFrame(frame: Frame): void {
    switch (frame.type) {
      case FrameType.data:
        this.#onData(frame)
        return
      case FrameType.headers:
        this.#onHeaders(frame)
        return
      case FrameType.reset:
        this.#onReset(frame)
        return
      case FrameType.settings:
        this.#checkFlood()
        if ((frame.flags & Flag.ack) === 0) this.#onSettings(frame.payload)
        return
      case FrameType.ping:
        this.#keepalive.onPing(frame.flags, frame.payload, this.#streams.size > 0)
        return
      case FrameType.windowUpdate:
        this.#checkFlood()
        this.#onWindowUpdate(frame)
        return
      default:
        this.#checkFlood()
    }
  }

  /** Sections 6.1 and 6.9.1. */
  #onData({ stream: id, flags, payload, length }: Frame): void {
    if (payload.length >= MAX_FRAME_BYTES / 2) this.uploadedBytes += payload.length
    this.#unacknowledgedBytes += length
    if (this.#unacknowledgedBytes > CONNECTION_WINDOW) {
      throw new ConnectionError(ErrorCode.flowControl, 'connection flow-control window exceeded')
    }
    if (this.#unacknowledgedBytes * 2 >= CONNECTION_WINDOW) {
      this.#out.put(windowUpdateFrame(0, this.#unacknowledgedBytes))
      this.#unacknowledgedBytes = 0
    }
    this.#checkNotIdle(id)
    const end = (flags & Flag.endStream) !== 0
    if (payload.length === 0 && !end) this.#checkFlood()
    const stream = this.#streams.get(id)
    if (stream === undefined) {
      if (!this.#closedStreams.resetLocally(id)) this.#sendReset(id, ErrorCode.streamClosed)
    } else if (stream.requestEnded) this.#streamError(stream, ErrorCode.streamClosed)
    else if (!stream.checkContentLength(payload.length, end))
      this.#streamError(stream, ErrorCode.protocol)
    else {
      stream.onData(payload, length)
      if (end) stream.onEndStream()
    }
  }

  #onHeaders({ stream: id, flags, payload }: Frame): void {
    const fields = this.#decoder.read(payload)
    const end = (flags & Flag.endStream) !== 0
    const known = this.#streams.get(id)
    if (known !== undefined) this.#onTrailers(known, fields, end)
    else if (id % 2 === 0)
      throw new ConnectionError(ErrorCode.protocol, 'client stream IDs must be odd')
    else if (id <= this.#lastStream) this.#onClosedStreamHeaders(id)
    else this.#openStream(id, fields, end)
  }

  /** Sections 5.1.1 and 5.1.2. */
  #openStream(id: number, fields: HeaderFields | undefined, end: boolean): void {
    this.#lastStream = id
    const atLimit = this.#streams.size >= this.#options.maxConcurrentStreams
    if (this.#closing || atLimit) {
      this.#sendReset(id, ErrorCode.refused)
      return
    }
    if (fields === undefined || !isRequest(fields)) {
      this.#sendReset(id, ErrorCode.protocol)
      return
    }
    const stream = new Http2Stream(id, fields, this.#decoder.blockBytes, this, this.#streamWindow)
    if (!stream.checkContentLength(0, end)) {
      this.#sendReset(id, ErrorCode.protocol)
      return
    }
    this.#streams.set(id, stream)
    stream.requestEnded = end
    stream.receiver = this.#onStream(stream)
    if (end) stream.onEndStream()
    else stream.account()
  }

  /** A second field block on a stream (8.1). */
  #onTrailers(stream: Http2Stream, fields: HeaderFields | undefined, end: boolean): void {
    if (stream.requestEnded) this.#streamError(stream, ErrorCode.streamClosed)
    else if (
      !end ||
      fields === undefined ||
      !isTrailers(fields) ||
      !stream.checkContentLength(0, true)
    ) {
      this.#streamError(stream, ErrorCode.protocol)
    } else stream.onEndStream()
  }

  /** HEADERS on a stream that is closed (5.1) or whose ID was skipped (5.1.1). */
  #onClosedStreamHeaders(id: number): void {
    if (this.#closedStreams.resetLocally(id)) return
    const code = this.#closedStreams.has(id) ? ErrorCode.streamClosed : ErrorCode.protocol
    throw new ConnectionError(code, `stream ${id} is closed`)
  }

  #onReset({ stream: id }: Frame): void {
    this.#checkNotIdle(id)
    this.#checkFlood()
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    this.#removeStream(stream, false)
    stream.abort('reset-by-peer')
  }

  #onSettings(payload: Buffer): void {
    // A frame can repeat the setting thousands of times, and each change visits every stream.
    const windows = parseSettings(payload).filter(([name]) => name === Setting.initialWindow)
    if (windows.some(([, value]) => value > MAX_WINDOW)) throw windowOverflow()
    const [, window] = windows.at(-1) ?? []
    if (window !== undefined) this.#setInitialWindow(window)
    this.#out.put(frame(FrameType.settings, Flag.ack, 0, EMPTY))
  }

  /** Section 6.9.2. */
  #setInitialWindow(value: number): void {
    const change = value - this.#streamWindow
    this.#streamWindow = value
    for (const stream of this.#streams.values()) {
      if (!stream.updateWindow(change)) throw windowOverflow()
    }
    this.#flushAll()
  }

  /** Section 6.9. */
  #onWindowUpdate({ stream: id, payload }: Frame): void {
    const increment = payload.readUInt32BE(0) & MAX_WINDOW
    if (id === 0) {
      this.#sendWindow += increment
      if (increment === 0) throw new ConnectionError(ErrorCode.protocol, 'window increment of 0')
      if (this.#sendWindow > MAX_WINDOW) throw windowOverflow()
      this.#flushAll()
      return
    }
    this.#checkNotIdle(id)
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    if (increment === 0) this.#streamError(stream, ErrorCode.protocol)
    else if (stream.updateWindow(increment)) stream.flush()
    else this.#streamError(stream, ErrorCode.flowControl)
  }

  #flushAll(): void {
    // Oldest first, so that newer streams cannot starve an old one.
    for (const stream of this.streams().reverse()) stream.flush()
  }

  #checkNotIdle(id: number): void {
    if (id > this.#lastStream || id % 2 === 0) {
      throw new ConnectionError(ErrorCode.protocol, `stream ${id} is idle`)
    }
  }

  /** Handles a stream error (5.4.2). */
  #streamError(stream: Http2Stream, code: number): void {
    this.#sendReset(stream.id, code)
    this.#streams.delete(stream.id)
    stream.abort('reset-by-peer')
    this.#endIfIdle()
  }

  /** Sends RST_STREAM in response to a frame from the peer. */
  #sendReset(id: number, code: number): void {
    this.#checkFlood()
    this.#out.put(resetFrame(id, code))
    this.#closedStreams.add(id, true)
  }

  /** Accounts for a frame that causes work without making progress. */
  #checkFlood(): void {
    if (this.#floods.allows(performance.now())) return
    throw new ConnectionError(ErrorCode.enhanceYourCalm, 'too many control frames')
  }

  #removeStream(stream: Http2Stream, resetLocally: boolean): void {
    this.#streams.delete(stream.id)
    stream.release()
    this.#closedStreams.add(stream.id, resetLocally)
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
    // Keep reading and discarding: closing with unread data sends a TCP RST, which could drop the
    // GOAWAY.
    this.#lingerTimer = setTimeout(() => this.destroy(), LINGER_MS).unref()
  }

  #onSocketClosed(): void {
    if (this.#destroyed) return
    this.#destroyed = true
    this.#unread = EMPTY
    this.peer.account?.close()
    this.#keepalive.stop()
    clearTimeout(this.#lingerTimer)
    const reason: AbortReason = this.#closing ? 'closing' : 'connection-lost'
    const streams = this.#streams.values()
    this.#streams.clear()
    for (const stream of streams) stream.abort(reason)
    this.#onClosed()
  }
}

const windowOverflow = (): ConnectionError =>
  new ConnectionError(ErrorCode.flowControl, 'flow-control window overflow')
