/**
 * A reference `Transport` on node:http2, which tests compare with Plasma's own. It enforces etcd's
 * keepalive policy.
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
import { PingGuard } from '../../../src/rpc/h2/keepalive.ts'
import {
  type HeaderFields,
  type Peer,
  SocketPeer,
  type StreamHandler,
  type Transport,
  type TransportOptions,
} from '../../../src/rpc/transport.ts'
import { NodeHttp2Stream } from './stream.ts'

const MEGABYTE = 1 << 20
const TOO_MANY_PINGS = Buffer.from('too_many_pings')

interface SessionState {
  readonly peer: Peer
  readonly pings: PingGuard
  streams: number
}

export class NodeHttp2Transport implements Transport {
  readonly #server: Http2Server
  readonly #options: TransportOptions
  readonly #open: StreamHandler
  readonly #sessions = new Map<ServerHttp2Session, SessionState>()
  #closing = false
  #whenEmpty: (() => void) | undefined

  constructor(options: TransportOptions, open: StreamHandler) {
    this.#options = options
    this.#open = open
    this.#server = createServer({
      // In megabytes. Node drops streams beyond this, so it is set high and flow control limits
      // peers instead.
      maxSessionMemory: 1024,
      streamResetBurst: 10_000,
      streamResetRate: 1_000,
      settings: {
        enablePush: false,
        initialWindowSize: MEGABYTE,
        maxConcurrentStreams: options.maxConcurrentStreams,
      },
    })
    this.#server.on('session', (session) => this.#onSession(session))
    this.#server.on('sessionError', () => {})
    this.#server.on('stream', (stream, fields) => this.#accepted(stream, fields))
  }

  accept(socket: Socket): void {
    if (this.#closing) socket.destroy()
    else this.#server.emit('connection', socket)
  }

  connections(): number {
    return this.#sessions.size
  }

  close(graceMs: number): Promise<void> {
    this.#closing = true
    for (const session of this.#sessions.keys()) session.close()
    if (this.#sessions.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#destroyAll(), graceMs)
      this.#whenEmpty = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #destroyAll(): void {
    for (const session of this.#sessions.keys()) session.destroy()
  }

  #onSession(session: ServerHttp2Session): void {
    const pings = new PingGuard(this.#options.minPingIntervalMs)
    const state: SessionState = {
      peer: new SocketPeer(session.socket as Socket),
      pings,
      streams: 0,
    }
    this.#sessions.set(session, state)
    session.setLocalWindowSize(4 * MEGABYTE)
    session.on('error', () => {})
    session.on('ping', () => this.#onPing(session, state))
    const pinger = setInterval(() => this.#ping(session), this.#options.pingIntervalMs)
    pinger.unref()
    session.on('close', () => {
      clearInterval(pinger)
      this.#sessions.delete(session)
      if (this.#sessions.size === 0) this.#whenEmpty?.()
    })
  }

  #accepted(stream: ServerHttp2Stream, fields: IncomingHttpHeaders): void {
    const session = stream.session
    const state = session && this.#sessions.get(session as ServerHttp2Session)
    if (!state) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return
    }
    state.streams++
    stream.on('close', () => {
      state.streams--
    })
    const adapter = new NodeHttp2Stream(stream, fields as HeaderFields, state)
    adapter.listen(this.#open(adapter))
  }

  #onPing(session: ServerHttp2Session, state: SessionState): void {
    if (!state.pings.onPing(performance.now(), state.streams > 0)) return
    session.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, undefined, TOO_MANY_PINGS)
    // The GOAWAY must be written before the connection closes.
    setImmediate(() => session.destroy())
  }

  #ping(session: ServerHttp2Session): void {
    if (session.destroyed) return
    const timer = setTimeout(() => session.destroy(), this.#options.pingTimeoutMs)
    timer.unref()
    session.ping(() => clearTimeout(timer))
  }
}
