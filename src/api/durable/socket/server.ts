/** Serves the actors' WebSocket (RFC 6455) on the client port, within the thread's budgets of memory and connections. */

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { type RawData, type WebSocket, WebSocketServer } from 'ws'
import type { Meter } from '../../../base/ports.ts'
import type { ConnectionSlots, Slot } from '../../../rpc/connection-slots.ts'
import { headerFieldsOf } from '../../../rpc/http1-streams.ts'
import type { Holder } from '../../../rpc/memory-budget.ts'
import { connectionBytes, type Peer } from '../../../rpc/transport.ts'
import { type OriginOptions, Origins } from '../http/origins.ts'
import { type Problem, problem } from '../http/problems.ts'
import { MAX_HEADER_BYTES, MAX_MESSAGE_BYTES } from './messages.ts'
import { type NodeServices, NodeSocketServices } from './services.ts'
import { type SocketOutput, SocketSession } from './session.ts'

export interface SocketServerOptions extends NodeServices, OriginOptions {
  readonly slots: ConnectionSlots
  readonly meter: Meter
}

/** Each socket gets a heartbeat at this interval, and is closed if it has sent nothing by the next. */
const HEARTBEAT_MS = 20_000
/** The sockets are spread over the ticks of one interval. */
const TICKS = 20
/** Above this, a client gets no broadcasts, and its events and results wait. */
const CONGESTED_BYTES = 256 * 1024
/** Above this, it is disconnected. */
const MAX_UNSENT_BYTES = 16 * 1024 * 1024
/** The header of a short frame from a client. */
const FRAME_BYTES = 6
const [GOING_AWAY, POLICY_VIOLATION] = [1001, 1008]

const SERVER_OPTIONS = {
  noServer: true,
  clientTracking: false,
  maxPayload: MAX_MESSAGE_BYTES,
  maxFragments: 1024,
  maxBufferedChunks: 4096,
  closeTimeout: 1000,
  // One message of each socket per turn of the event loop.
  allowSynchronousEvents: false,
}

const BINARY = problem('invalid', 'messages must be text')
const TOO_LONG = problem('invalid', 'the message is too long')
const NO_AUTH = problem('unauthenticated', 'the socket has not sent a valid "auth" in time')

export class SocketServer {
  readonly #options: SocketServerOptions
  readonly #origins: Origins
  readonly #server = new WebSocketServer(SERVER_OPTIONS)
  readonly #wheel = Array.from({ length: TICKS }, () => new Set<ClientSocket>())
  readonly #timer: NodeJS.Timeout
  #ticks = 0

  constructor(options: SocketServerOptions) {
    this.#options = options
    this.#origins = new Origins(options)
    this.#timer = setInterval(() => this.#tick(), HEARTBEAT_MS / TICKS).unref()
  }

  accept(request: IncomingMessage, socket: Socket, head: Buffer, peer: Peer): void {
    const rejection = this.#origins.check(headerFieldsOf(request))
    if (rejection !== undefined) {
      socket.resume()
      socket.end(forbidden(rejection.message), () => socket.destroy())
      return
    }
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      const client = new ClientSocket(webSocket, socket, peer, this.#options)
      // Its first heartbeat is at least half an interval away, and a burst of sockets is spread.
      const delay = TICKS / 2 + Math.floor((Math.random() * TICKS) / 2)
      const clients = this.#wheel[(this.#ticks + delay) % TICKS] as Set<ClientSocket>
      clients.add(client)
      webSocket.on('close', () => clients.delete(client))
      this.#options.meter.count('plasma_actor_sockets_total')
    })
  }

  close(): void {
    clearInterval(this.#timer)
    for (const clients of this.#wheel) for (const client of clients) client.close(GOING_AWAY)
  }

  #tick(): void {
    for (const client of this.#wheel[++this.#ticks % TICKS] ?? []) client.heartbeat()
  }
}

const forbidden = (reason: string): string =>
  `HTTP/1.1 403 Forbidden\r\ncontent-type: text/plain\r\ncontent-length: ${reason.length + 1}\r\n` +
  `connection: close\r\n\r\n${reason}\n`

class ClientSocket implements SocketOutput, Holder {
  chargedBytes = 0
  readonly #webSocket: WebSocket
  readonly #socket: Socket
  readonly #peer: Peer
  readonly #slots: ConnectionSlots
  readonly #services: NodeSocketServices
  readonly #session: SocketSession
  #slot: Slot | undefined
  /** The messages of this turn, which share a frame. */
  #unsent: string[] = []
  #unsentBytes = 0
  /** Of a message that is not complete yet. */
  #partialBytes = 0
  #isHeard = true

  constructor(webSocket: WebSocket, socket: Socket, peer: Peer, options: SocketServerOptions) {
    const fail = (details: Problem): void => this.#session.fail(details)
    this.#webSocket = webSocket
    this.#socket = socket
    this.#peer = peer
    this.#slots = options.slots
    this.#services = new NodeSocketServices(options, peer, fail)
    this.#session = new SocketSession(this.#services, this)
    peer.account?.attach(this)
    socket.prependListener('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('drain', () => this.#session.drained())
    webSocket.on('message', (data, isBinary) => this.#onMessage(data, isBinary))
    webSocket.on('ping', (data) => this.#onControlFrame(data))
    webSocket.on('pong', (data) => this.#onControlFrame(data))
    // The library has told the client, with the close code for a frame that is malformed or too long.
    webSocket.on('error', () => this.#release())
    webSocket.on('close', () => this.#release())
  }

  get isCongested(): boolean {
    return this.#unsentBytes + this.#socket.writableLength > CONGESTED_BYTES
  }

  send(text: string): void {
    this.#unsentBytes += text.length
    if (this.#unsent.push(text) === 1) process.nextTick(() => this.#flush())
  }

  close(code = POLICY_VIOLATION): void {
    this.#flush()
    this.#release()
    this.#webSocket.close(code)
  }

  heartbeat(): void {
    if (!this.#isHeard) this.evict()
    else if (!this.#session.isReady) this.#session.fail(NO_AUTH)
    else this.#ping()
  }

  /** A browser answers a ping by itself, even in a hidden page, but does not show it. So an empty message follows. */
  #ping(): void {
    this.#isHeard = false
    this.#socket.cork()
    this.#webSocket.ping()
    this.#webSocket.send('[]')
    this.#socket.uncork()
  }

  measure(): number {
    const held = this.#partialBytes + this.#unsentBytes + this.#socket.writableLength
    return connectionBytes(this.#socket, this.#peer.account) + held
  }

  progress(): number | undefined {
    return this.#partialBytes > 0 ? this.#socket.bytesRead : undefined
  }

  evict(): void {
    this.#release()
    this.#webSocket.terminate()
  }

  #onData({ length }: Buffer): void {
    this.#isHeard = true
    this.#partialBytes += length
    const limit = 2 * (this.#session.isReady ? MAX_MESSAGE_BYTES : MAX_HEADER_BYTES)
    if (this.#partialBytes <= limit) this.#account()
    else {
      this.#session.fail(TOO_LONG)
      // The library would go on buffering until the client confirms the close.
      this.#socket.destroySoon()
    }
  }

  #onControlFrame({ length }: Buffer): void {
    this.#partialBytes = Math.max(0, this.#partialBytes - FRAME_BYTES - length)
    this.#account()
  }

  #onMessage(data: RawData, isBinary: boolean): void {
    this.#partialBytes = 0
    if (isBinary) this.#session.fail(BINARY)
    else this.#session.receive(data.toString())
    this.#account()
  }

  #flush(): void {
    if (this.#unsent.length === 0) return
    if (this.#session.isReady) this.#slot ??= this.#slots.acquire(this.#peer.connection)
    const wasCongested = this.isCongested
    this.#webSocket.send(`[${this.#unsent.join(',')}]`)
    this.#unsent = []
    this.#unsentBytes = 0
    this.#account()
    // A socket that has taken it all at once emits no `drain`.
    if (wasCongested && !this.isCongested) this.#session.drained()
  }

  #account(): void {
    if (this.#socket.writableLength > MAX_UNSENT_BYTES) this.evict()
    else this.#peer.account?.update(this)
  }

  #release(): void {
    this.#session.close()
    this.#services.close()
    this.#slots.release(this.#slot)
    this.#slot = undefined
  }
}
