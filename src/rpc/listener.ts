/**
 * Serves HTTP/2 and HTTP/1.1 on one TCP port, with or without TLS. The first bytes of a connection
 * select the protocol. A plaintext client on a TLS port receives a 400 response.
 */

import {
  createServer as createHttpServer,
  type Server as HttpServer,
  type IncomingMessage,
  type RequestListener,
  type ServerResponse,
} from 'node:http'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import type { ConnectionSlots, Slot } from './connection-slots.ts'
import { Http1Streams } from './http1-streams.ts'
import type { JsonGateway } from './json/gateway.ts'
import { isTls, TlsAcceptor, type TlsIdentity } from './tls.ts'
import { connectionId, type Transport } from './transport.ts'

export interface PendingLimits {
  /** From accepting a connection to detecting its protocol. */
  readonly timeoutMs: number
  readonly maxConnections: number
}

const PENDING_LIMITS: PendingLimits = { timeoutMs: 30_000, maxConnections: 4096 }

interface PendingConnection {
  readonly socket: Socket
  readonly timer: NodeJS.Timeout
}

/**
 * Tracks accepted connections until their first bytes (after the TLS handshake, if any) identify
 * the protocol. At the limit the oldest is closed, so idle clients cannot block new ones.
 */
export class PendingConnections {
  readonly #limits: PendingLimits
  /**
   * By `connectionId`, because a TLS socket is a different object from the TCP socket that was
   * accepted.
   */
  readonly #pending = new Map<string, PendingConnection>()

  constructor(limits: PendingLimits = PENDING_LIMITS) {
    this.#limits = limits
  }

  get size(): number {
    return this.#pending.size
  }

  add(socket: Socket): void {
    const key = connectionId(socket)
    const timer = setTimeout(() => socket.destroy(), this.#limits.timeoutMs)
    const waiting: PendingConnection = { socket, timer }
    this.#pending.set(key, waiting)
    socket.on('error', () => socket.destroy())
    socket.on('close', () => {
      if (this.#pending.get(key) === waiting) this.#delete(key)
    })
    if (this.#pending.size > this.#limits.maxConnections) this.#evictOldest()
  }

  /** Stops tracking a connection whose protocol is known. */
  remove(socket: Socket): void {
    this.#delete(connectionId(socket))
  }

  /** Closes all pending connections. */
  clear(): void {
    for (const { socket } of this.#pending.values()) socket.destroy()
  }

  #delete(key: string): void {
    clearTimeout(this.#pending.get(key)?.timer)
    this.#pending.delete(key)
  }

  #evictOldest(): void {
    const [first] = this.#pending
    if (first === undefined) return
    this.#delete(first[0])
    first[1].socket.destroy()
  }
}

/** Classifies a connection by its first bytes. Returns undefined while they are ambiguous. */
type Detector<Kind> = (prefix: Buffer) => Kind | undefined

/**
 * Reads until `detect` returns a result, then puts the bytes back. Never calls back if the
 * connection closes first.
 */
export function sniff<Kind>(
  socket: Socket,
  detect: Detector<Kind>,
  onDetected: (kind: Kind) => void,
): void {
  let prefix: Buffer = Buffer.alloc(0)
  const onReadable = () => {
    const chunk = socket.read() as Buffer | null
    if (chunk === null) return
    prefix = prefix.length === 0 ? chunk : Buffer.concat([prefix, chunk])
    const kind = detect(prefix)
    if (kind === undefined) return
    socket.removeListener('readable', onReadable)
    socket.unshift(prefix)
    onDetected(kind)
  }
  socket.on('readable', onReadable)
}

const PREFACE = Buffer.from('PRI * HTTP/2.0')
/** TCP keepalive closes connections whose peer has vanished. */
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 }

export interface ListenerOptions {
  readonly host: string
  /** 0 selects a free port; see `Listener.port`. */
  readonly port: number
  /**
   * Sets SO_REUSEPORT, so that several threads can listen and the kernel distributes connections.
   */
  readonly reusePort: boolean
  /** Undefined for plaintext. */
  readonly tls: TlsIdentity | undefined
  /** If absent, only HTTP/1.1 is served. */
  readonly transport?: Transport
  readonly httpHandler: RequestListener
  /** Serves the HTTP/1.1 requests for its paths, in place of `httpHandler`. */
  readonly gateway?: JsonGateway | undefined
  /** If absent, connections are not limited. */
  readonly slots?: ConnectionSlots
}

export class Listener {
  readonly #server: Server
  readonly #tls: TlsAcceptor | undefined
  readonly #transport: Transport | undefined
  readonly #httpServer: HttpServer
  readonly #pending = new PendingConnections()
  readonly #http1 = new Http1Streams()

  private constructor({ transport, httpHandler, gateway, tls, slots }: ListenerOptions) {
    this.#transport = transport
    this.#httpServer = createHttpServer((request, response) => {
      // The gRPC server pins the connections of the gateway's calls, once they are authorized.
      if (gateway?.handles(request.url ?? '')) {
        this.#http1.serve(request, response, (stream) => gateway.open(stream))
        return
      }
      httpHandler(request, response)
      if (slots) pin(slots, request, response)
    })
    // As in etcd, an idle connection of the client port stays open: closing it can race with the
    // client's next request. The slots limit the number of connections.
    if (transport) this.#httpServer.keepAliveTimeout = 0
    // This server never listens itself, but Node tracks connections and enforces request timeouts
    // only after this event.
    this.#httpServer.emit('listening')
    const onConnection = (socket: Socket): void => this.#dispatch(socket)
    // gRPC clients offer only h2. A client that offers both is a browser or curl, so HTTP/1.1 is
    // preferred.
    const protocols = transport === undefined ? ['http/1.1'] : ['http/1.1', 'h2']
    this.#tls = tls && new TlsAcceptor({ identity: tls, protocols, onConnection })
    this.#server = createServer(SOCKET_OPTIONS, (socket) => {
      slots?.add(socket)
      this.#pending.add(socket)
      if (this.#tls === undefined) onConnection(socket)
      else sniff(socket, isTls, (speaksTls) => this.#startTls(socket, speaksTls))
    })
  }

  /**
   * Rejects with the error of `listen`, such as EADDRINUSE, or with OpenSSL's error for unusable
   * certificates.
   */
  static async open(options: ListenerOptions): Promise<Listener> {
    const listener = new Listener(options)
    await listener.#listen(options)
    return listener
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Replaces the certificates for future connections. */
  renew(identity: TlsIdentity): void {
    this.#tls?.renew(identity)
  }

  async close(graceMs: number): Promise<void> {
    const stopped = new Promise((resolve) => this.#server.close(resolve))
    this.#pending.clear()
    await Promise.all([this.#transport?.close(graceMs), this.#http1.drain(graceMs)])
    this.#httpServer.closeAllConnections()
    this.#httpServer.close()
    await stopped
  }

  #listen({ host, port, reusePort }: ListenerOptions): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen({ host, port, reusePort, backlog: 1024 }, () => {
        // A failed accept (ENFILE, ENOBUFS) affects only that connection.
        this.#server.removeListener('error', reject).on('error', () => {})
        resolve()
      })
    })
  }

  #startTls(socket: Socket, speaksTls: boolean): void {
    if (speaksTls) this.#tls?.accept(socket)
    else rejectPlaintext(socket)
  }

  #dispatch(socket: Socket): void {
    sniff(socket, detectProtocol, (protocol) => {
      this.#pending.remove(socket)
      if (protocol === 'http2' && this.#transport !== undefined) this.#transport.accept(socket)
      else this.#httpServer.emit('connection', socket)
    })
  }
}

/** Pins the connection while it waits for a response, but not while it is still sending the request. */
function pin(slots: ConnectionSlots, request: IncomingMessage, response: ServerResponse): void {
  let slot: Slot | undefined
  const acquire = (): void => {
    if (!response.closed) slot = slots.acquire(connectionId(request.socket))
  }
  response.once('close', () => slots.release(slot))
  if (request.method === 'GET') acquire()
  else request.once('end', acquire)
}

function detectProtocol(prefix: Buffer): 'http1' | 'http2' | undefined {
  const length = Math.min(prefix.length, PREFACE.length)
  if (!prefix.subarray(0, length).equals(PREFACE.subarray(0, length))) return 'http1'
  return length === PREFACE.length ? 'http2' : undefined
}

const USE_TLS = 'This port requires TLS: use https.\n'

/** The response helps users of a browser or curl. Other clients only see the connection close. */
function rejectPlaintext(socket: Socket): void {
  socket.resume()
  socket.end(
    `HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\ncontent-length: ${USE_TLS.length}\r\n` +
      `connection: close\r\n\r\n${USE_TLS}`,
  )
}
