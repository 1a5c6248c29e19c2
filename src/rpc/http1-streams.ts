/** Presents HTTP/1.1 requests as transport streams, so that one handler serves both HTTP versions. */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Bytes } from '../base/bytes.ts'
import {
  type HeaderFields,
  type Peer,
  SocketPeer,
  type StreamHandler,
  type StreamReceiver,
  type TransportStream,
} from './transport.ts'

/**
 * How much of a request is read after its response, because many clients read no response before
 * they have sent everything.
 */
const MAX_DISCARDED_BYTES = 32 * 1024 * 1024
const DRAIN_POLL_MS = 10
/** Node keeps reading requests while they wait, so a connection with more is closed. */
export const MAX_PIPELINED_REQUESTS = 128

interface Connection {
  readonly peer: Peer
  /** Only the first one runs, because pipelined requests must take effect in order. */
  readonly streams: Http1Stream[]
}

export class Http1Streams {
  readonly #connections = new Map<Socket, Connection>()

  serve(request: IncomingMessage, response: ServerResponse, open: StreamHandler): void {
    const { peer, streams } = this.#connectionOf(request.socket)
    if (streams.length >= MAX_PIPELINED_REQUESTS) {
      request.socket.destroy()
      return
    }
    const stream = new Http1Stream(request, response, peer, open)
    response.on('finish', () => {
      streams.shift()
      streams[0]?.start()
    })
    if (streams.push(stream) === 1) stream.start()
  }

  /** Resolves when no response is in progress, or after `graceMs`. */
  async drain(graceMs: number): Promise<void> {
    const deadlineMs = performance.now() + graceMs
    const isBusy = () => [...this.#connections.values()].some(({ streams }) => streams.length > 0)
    while (isBusy() && performance.now() < deadlineMs) await sleep(DRAIN_POLL_MS)
  }

  #connectionOf(socket: Socket): Connection {
    const known = this.#connections.get(socket)
    if (known !== undefined) return known
    const connection: Connection = { peer: new SocketPeer(socket), streams: [] }
    this.#connections.set(socket, connection)
    // A response that waits behind another one has no `close` event of its own.
    socket.once('close', () => {
      this.#connections.delete(socket)
      for (const stream of connection.streams) stream.abort()
    })
    return connection
  }
}

export function headerFieldsOf(request: IncomingMessage): HeaderFields {
  const fields: Record<string, string> = {
    ':method': request.method ?? '',
    ':path': request.url ?? '',
  }
  for (const [name, value] of Object.entries(request.headers)) fields[name] = String(value)
  return fields
}

/** Each `sendData` is one chunk of the response. Trailers are not sent. */
class Http1Stream implements TransportStream {
  readonly fields: HeaderFields
  readonly peer: Peer
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #open: StreamHandler
  #receiver: StreamReceiver | undefined
  /** The response was ended, or the stream was aborted. */
  #ended = false
  #discardedBytes = 0

  constructor(request: IncomingMessage, response: ServerResponse, peer: Peer, open: StreamHandler) {
    this.fields = headerFieldsOf(request)
    this.peer = peer
    this.#request = request
    this.#response = response
    this.#open = open
  }

  start(): void {
    if (this.#request.socket.destroyed) return
    const receiver = this.#open(this)
    this.#receiver = receiver
    this.#request.on('data', (chunk: Buffer) => {
      if (this.#ended) this.#discard(chunk)
      else receiver.data(chunk)
    })
    this.#request.on('end', () => this.#ended || receiver.end())
    this.#response.on('drain', () => this.#ended || receiver.drained())
  }

  abort(): void {
    if (this.#ended) return
    this.#ended = true
    // Closing the connection is the only way to cancel a request.
    this.#receiver?.aborted('reset-by-peer')
  }

  sendHeaders(fields: HeaderFields): void {
    if (this.#ended) return
    const { ':status': status, ...headers } = fields
    this.#response.writeHead(Number(status), headers as OutgoingHttpHeaders)
  }

  sendData(bytes: Bytes): boolean {
    return this.#ended || this.#response.write(bytes)
  }

  sendTrailers(): void {
    this.#end(undefined)
  }

  sendResponse(headers: HeaderFields, bytes: Bytes): void {
    this.sendHeaders(headers)
    this.#end(bytes)
  }

  sendTrailersOnly(headers: HeaderFields): void {
    this.sendHeaders(headers)
    this.#end(undefined)
  }

  reset(): void {
    this.#ended = true
    if (!this.#response.writableFinished) this.#request.socket.destroy()
  }

  pause(): void {
    if (!this.#ended) this.#request.pause()
  }

  resume(): void {
    this.#request.resume()
  }

  #end(bytes: Bytes | undefined): void {
    if (this.#ended) return
    this.#ended = true
    this.#response.end(bytes)
    this.#request.resume()
  }

  #discard({ length }: Buffer): void {
    this.#discardedBytes += length
    if (this.#discardedBytes > MAX_DISCARDED_BYTES) this.#request.socket.destroy()
  }
}
