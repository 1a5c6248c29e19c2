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
import { NOOP_LOG, NOOP_METER } from '../base/ports.ts'
import type { ConnectionSlots, Slot } from './connection-slots.ts'
import { Http1Connections } from './http1-streams.ts'
import type { JsonGateway } from './json/gateway.ts'
import { type Holder, MemoryAccount, MemoryBudget, threadMemoryBytes } from './memory-budget.ts'
import { isTls, TlsAcceptor, type TlsIdentity } from './tls.ts'
import { connectionBytes, connectionId, type Peer, type Transport } from './transport.ts'

/** OpenSSL buffers a handshake message of up to this size. */
const HANDSHAKE_BYTES = 128 * 1024

/** A connection until its first bytes, after the TLS handshake if any, identify the protocol. */
const pendingConnection = (socket: Socket, account: MemoryAccount, isSecure: boolean): Holder => ({
  chargedBytes: 0,
  measure: () =>
    connectionBytes(socket, account) + (isSecure && socket.bytesRead > 0 ? HANDSHAKE_BYTES : 0),
  progress: () => 0,
  evict: () => socket.destroy(),
})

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
const HTTP_OPTIONS = { headersTimeout: 30_000, connectionsCheckingInterval: 5_000 }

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
  readonly gateway?: Pick<JsonGateway, 'handles' | 'open'> | undefined
  /** Takes over the connections that ask for a WebSocket at this path. */
  readonly webSocket?: {
    readonly path: string
    accept(request: IncomingMessage, socket: Socket, head: Buffer, peer: Peer): void
  }
  /** If absent, connections are not limited. */
  readonly slots?: ConnectionSlots
  /** Shared by the listeners of a thread. If absent, the listener has its own. */
  readonly memory?: MemoryBudget
}

export class Listener {
  readonly #server: Server
  readonly #tls: TlsAcceptor | undefined
  readonly #transport: Transport | undefined
  readonly #httpServer: HttpServer
  readonly #memory: MemoryBudget
  /**
   * The connections whose protocol is not known yet. By `connectionId`, because a TLS socket is a
   * different object from the TCP socket that was accepted.
   */
  readonly #pending = new Map<string, MemoryAccount>()
  readonly #http1 = new Http1Connections()

  private constructor(options: ListenerOptions) {
    const { transport, httpHandler, gateway, webSocket, tls, slots, memory } = options
    this.#memory =
      memory ??
      new MemoryBudget({ limitBytes: threadMemoryBytes(0, 0), meter: NOOP_METER, log: NOOP_LOG })
    this.#transport = transport
    // Any other request is served as if it had no Upgrade header, such as that of `curl --http2`.
    const shouldUpgradeCallback = ({ url, headers }: IncomingMessage): boolean =>
      webSocket !== undefined &&
      url === webSocket.path &&
      /^websocket$/i.test(headers.upgrade ?? '')
    this.#httpServer = createHttpServer(
      { ...HTTP_OPTIONS, shouldUpgradeCallback },
      (request, response) => {
        // The gRPC server pins the connections of the gateway's calls, once they are authorized.
        if (gateway?.handles(request.url ?? '')) {
          this.#http1.serveStream(request, response, (stream) => gateway.open(stream))
          return
        }
        this.#http1.serve(request, response, () => {
          httpHandler(request, response)
          if (slots) pin(slots, request, response)
        })
      },
    )
    this.#httpServer.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
      const peer = this.#http1.release(socket)
      if (peer === undefined) socket.destroy()
      else webSocket?.accept(request, socket, head, peer)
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
      const account = this.#openAccount(socket)
      if (this.#tls === undefined) onConnection(socket)
      else sniff(socket, isTls, (speaksTls) => this.#startTls(socket, account, speaksTls))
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

  /** Returns the number of open connections with a client certificate, by the ID of its CA. */
  connectionsByCa(): Record<string, number> {
    return this.#tls?.clients.countByCa() ?? {}
  }

  /** See `CertifiedClients.isAuthority`. */
  isAuthority(id: string): boolean {
    return this.#tls?.clients.isAuthority(id) ?? false
  }

  /** See `TlsAcceptor.renew`. */
  renew(identity: TlsIdentity): void {
    this.#tls?.renew(identity)
  }

  async close(graceMs: number): Promise<void> {
    const stopped = new Promise((resolve) => this.#server.close(resolve))
    for (const { connection } of this.#pending.values()) connection?.evict()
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

  #openAccount(socket: Socket): MemoryAccount {
    const id = connectionId(socket)
    const account = new MemoryAccount(this.#memory)
    account.attach(pendingConnection(socket, account, this.#tls !== undefined))
    this.#pending.set(id, account)
    socket.on('error', () => socket.destroy())
    socket.on('close', () => {
      account.close()
      if (this.#pending.get(id) === account) this.#pending.delete(id)
    })
    return account
  }

  #startTls(socket: Socket, account: MemoryAccount, speaksTls: boolean): void {
    account.refresh()
    if (speaksTls) this.#tls?.accept(socket)
    else rejectPlaintext(socket)
  }

  #dispatch(socket: Socket): void {
    sniff(socket, detectProtocol, (protocol) => {
      const id = connectionId(socket)
      const account = this.#pending.get(id)
      this.#pending.delete(id)
      if (account?.connection === undefined) socket.destroy()
      else if (protocol === 'http2' && this.#transport) this.#transport.accept(socket, account)
      else {
        this.#http1.accept(socket, account)
        this.#httpServer.emit('connection', socket)
      }
    })
  }
}

/**
 * Pins the connection while it waits for a response, but not while it is still sending the request.
 */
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
