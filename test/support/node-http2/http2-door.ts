/**
 * The door over node:http2, cleartext, with prior knowledge: connections are handed to it by whoever looked
 * at their first bytes. Enforces etcd's keep-alive rules on each connection.
 */

import {
  constants,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import { PingGuard } from '../../../src/rpc/h2/ping-guard.ts'
import { type Peer, SocketPeer } from '../../../src/rpc/peer.ts'
import type { Door, DoorOptions, Fields, OpenStream } from '../../../src/rpc/transport.ts'
import { Http2DoorStream } from './http2-stream.ts'

const MEGABYTE = 1 << 20
const TOO_MANY_PINGS = Buffer.from('too_many_pings')

interface Guest {
  readonly peer: Peer
  readonly pings: PingGuard
  streams: number
}

export class Http2Door implements Door {
  readonly #server: Http2Server
  readonly #options: DoorOptions
  readonly #open: OpenStream
  readonly #guests = new Map<ServerHttp2Session, Guest>()
  #closing = false
  #whenEmpty: (() => void) | undefined

  constructor(options: DoorOptions, open: OpenStream) {
    this.#options = options
    this.#open = open
    this.#server = createServer({
      // Node counts in megabytes and drops streams beyond; the receive window is what holds peers back.
      maxSessionMemory: 1024,
      streamResetBurst: 10_000,
      streamResetRate: 1_000,
      settings: {
        enablePush: false,
        initialWindowSize: MEGABYTE,
        maxConcurrentStreams: options.maxConcurrentStreams,
      },
    })
    this.#server.on('session', (session) => this.#welcome(session))
    this.#server.on('sessionError', () => {})
    this.#server.on('stream', (stream, fields) => this.#opened(stream, fields))
  }

  accept(socket: Socket): void {
    if (this.#closing) socket.destroy()
    else this.#server.emit('connection', socket)
  }

  connections(): number {
    return this.#guests.size
  }

  close(graceMs: number): Promise<void> {
    this.#closing = true
    for (const session of this.#guests.keys()) session.close()
    if (this.#guests.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const cut = setTimeout(() => this.#cutAll(), graceMs)
      this.#whenEmpty = () => {
        clearTimeout(cut)
        resolve()
      }
    })
  }

  #cutAll(): void {
    for (const session of this.#guests.keys()) session.destroy()
  }

  #welcome(session: ServerHttp2Session): void {
    const pings = new PingGuard(this.#options.minPingMs)
    const guest: Guest = { peer: new SocketPeer(session.socket as Socket), pings, streams: 0 }
    this.#guests.set(session, guest)
    session.setLocalWindowSize(4 * MEGABYTE)
    session.on('error', () => {})
    session.on('ping', () => this.#pinged(session, guest))
    const pinger = setInterval(() => this.#ping(session), this.#options.pingMs)
    pinger.unref()
    session.on('close', () => {
      clearInterval(pinger)
      this.#guests.delete(session)
      if (this.#guests.size === 0) this.#whenEmpty?.()
    })
  }

  #opened(stream: ServerHttp2Stream, fields: IncomingHttpHeaders): void {
    const session = stream.session
    const guest = session && this.#guests.get(session as ServerHttp2Session)
    if (!guest) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return
    }
    guest.streams++
    stream.on('close', () => {
      guest.streams--
    })
    const doorStream = new Http2DoorStream(stream, fields as Fields, guest)
    doorStream.listen(this.#open(doorStream))
  }

  #pinged(session: ServerHttp2Session, guest: Guest): void {
    if (!guest.pings.pinged(performance.now(), guest.streams > 0)) return
    session.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, undefined, TOO_MANY_PINGS)
    // The frame must leave before the connection does.
    setImmediate(() => session.destroy())
  }

  #ping(session: ServerHttp2Session): void {
    if (session.destroyed) return
    const late = setTimeout(() => session.destroy(), this.#options.pingTimeoutMs)
    late.unref()
    session.ping(() => clearTimeout(late))
  }
}
