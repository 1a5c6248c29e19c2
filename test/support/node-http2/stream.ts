/** Adapts a node:http2 stream to `TransportStream`. */

import { constants, type ServerHttp2Stream } from 'node:http2'
import type { Bytes } from '../../../src/base/bytes.ts'
import type { PingGuard } from '../../../src/rpc/h2/keepalive.ts'
import type {
  AbortReason,
  HeaderFields,
  Peer,
  ResetCode,
  StreamReceiver,
  TransportStream,
} from '../../../src/rpc/transport.ts'

const CODES: Readonly<Record<ResetCode, number>> = {
  'no-error': constants.NGHTTP2_NO_ERROR,
  cancel: constants.NGHTTP2_CANCEL,
  internal: constants.NGHTTP2_INTERNAL_ERROR,
  refused: constants.NGHTTP2_REFUSED_STREAM,
}
const WITH_TRAILERS = { waitForTrailers: true } as const
const TRAILERS_ONLY = { endStream: true } as const

interface SessionState {
  readonly peer: Peer
  readonly pings: PingGuard
}

export class NodeHttp2Stream implements TransportStream {
  readonly fields: HeaderFields
  readonly peer: Peer
  readonly #stream: ServerHttp2Stream
  readonly #session: ServerHttp2Stream['session']
  readonly #pings: PingGuard
  #trailers: HeaderFields | undefined
  /** The response was ended, or the stream was aborted. */
  #ended = false
  #requestEnded = false

  constructor(stream: ServerHttp2Stream, fields: HeaderFields, { peer, pings }: SessionState) {
    this.fields = fields
    this.peer = peer
    this.#stream = stream
    this.#session = stream.session
    this.#pings = pings
  }

  /** Forwards the stream's events to the receiver. */
  listen(receiver: StreamReceiver): void {
    const stream = this.#stream
    stream.on('data', (chunk: Buffer) => receiver.data(chunk))
    stream.on('end', () => {
      this.#requestEnded = true
      // Node also emits `end` for a stream that was reset.
      if (!stream.closed && !stream.destroyed) receiver.end()
    })
    stream.on('drain', () => receiver.drained())
    stream.on('wantTrailers', () => this.#sendWaiting())
    stream.on('error', () => {})
    stream.on('close', () => {
      if (this.#ended) return
      this.#ended = true
      receiver.aborted(this.#abortReason())
    })
  }

  sendHeaders(fields: HeaderFields): void {
    if (!this.#open()) return
    this.#stream.respond(fields, WITH_TRAILERS)
  }

  sendData(bytes: Bytes): boolean {
    if (!this.#open()) return true
    return this.#stream.write(bytes)
  }

  sendTrailers(trailers: HeaderFields): void {
    if (!this.#open()) return
    this.#trailers = trailers
    this.#ended = true
    this.#stream.end()
  }

  sendResponse(headers: HeaderFields, bytes: Bytes, trailers: HeaderFields): void {
    if (!this.#open()) return
    this.#trailers = trailers
    this.#ended = true
    this.#stream.respond(headers, WITH_TRAILERS)
    this.#stream.end(bytes)
  }

  sendTrailersOnly(headers: HeaderFields): void {
    if (!this.#open()) return
    this.#ended = true
    this.#stream.respond(headers, TRAILERS_ONLY)
    this.#stopRequest()
  }

  reset(code: ResetCode): void {
    if (this.#stream.destroyed) return
    this.#ended = true
    this.#stream.close(CODES[code])
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  #open(): boolean {
    if (this.#ended || this.#stream.destroyed || this.#stream.closed) return false
    this.#pings.sent = true
    return true
  }

  #sendWaiting(): void {
    if (!this.#trailers || this.#stream.destroyed) {
      this.#stream.close(constants.NGHTTP2_CANCEL)
      return
    }
    this.#stream.sendTrailers(this.#trailers)
    this.#stopRequest()
  }

  /** After the response, resets the stream if the peer is still sending. */
  #stopRequest(): void {
    if (this.#requestEnded) return
    const stream = this.#stream
    stream.resume()
    // A reset would overtake frames written in the same tick.
    setImmediate(() => {
      if (!this.#requestEnded && !stream.destroyed) stream.close(constants.NGHTTP2_NO_ERROR)
    })
  }

  #abortReason(): AbortReason {
    const session = this.#session
    if (!session || session.destroyed) return 'connection-lost'
    return session.closed ? 'closing' : 'reset-by-peer'
  }
}
