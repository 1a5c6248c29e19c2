/** One WebSocket to one node, with the operations that it carries. It does not reconnect. */

import { parseJson } from '../../base/json.ts'
import type { Message, Problem } from '../actors/transport.ts'
import type { BrowserPlatform } from './platform.ts'

/** The fields of a message other than its ID, and its value as JSON text. */
export interface Request {
  readonly header: { readonly type: string; readonly [name: string]: unknown }
  readonly body?: string
}

/** `reply` and `deferred` are the last ones of their operations too. */
export type SocketMessage =
  | Message
  | { readonly type: 'reply' | 'deferred'; readonly data?: unknown }

/** As a node sends it. */
type Received = { readonly id?: number } & (
  | { readonly type: 'ready'; readonly expiresInMs?: number }
  | Exclude<SocketMessage, { problem: Problem }>
  | {
      readonly type: 'error' | 'refused'
      readonly problem: Omit<Problem, 'text'> & { detail: string }
    }
)

export type Token = string | undefined

const CONNECT_MS = 4000
/** A node writes to a socket every 20 s. */
export const SILENT_MS = 45_000
/** A socket without operations is closed, so that it keeps no program from ending. */
const IDLE_MS = 2000
/** The next token is asked for when this much of its life is left, or half of it. */
const RENEW_BEFORE_MS = 30_000
const MIN_RENEW_MS = 500

export const noResponse = (reason: string): Problem => ({
  code: 'unavailable',
  text: `no node responded (${reason}); check the endpoints, and that client.allowedOrigins lists this page's origin`,
})

export class Socket {
  /** Resolves to a problem unless the node has accepted the token. */
  readonly ready: Promise<Problem | undefined>
  /** Set once it is closed. */
  problem: Problem | undefined
  /** It was closed because the node has failed. */
  hasFailed = false
  /** When the node has last sent something. */
  heardMs = 0
  readonly #platform: BrowserPlatform
  readonly #socket: ReturnType<BrowserPlatform['openSocket']>
  readonly #nextToken: () => Promise<Token>
  readonly #operations = new Map<
    number,
    { type: string; onMessage(message: SocketMessage): void }
  >()
  readonly #timers = new Map<'silence' | 'idle' | 'renewal', () => void>()
  #onReady: (problem?: Problem) => void = () => {}
  #isReady = false
  #token: Token
  #lastId = 0

  constructor(platform: BrowserPlatform, url: string, token: Token, next: () => Promise<Token>) {
    this.#platform = platform
    this.#token = token
    this.#nextToken = next
    this.ready = new Promise((resolve) => {
      this.#onReady = resolve
    })
    this.#socket = platform.openSocket(url, {
      onOpen: () => this.#send({ type: 'auth', token }),
      onMessage: (text) => this.#receive(text),
      onClose: () => this.fail(noResponse('the connection was closed')),
    })
    this.#start('silence', CONNECT_MS, () => this.fail(noResponse('timed out')))
  }

  /** Whether an actor would see this client leave if it were closed. */
  get hasConnections(): boolean {
    return [...this.#operations.values()].some(({ type }) => type === 'connect')
  }

  /** Call it only once it is ready. */
  setToken(token: Token): void {
    if (token !== this.#token) this.#send({ type: 'auth', token })
    this.#token = token
  }

  /** Returns the operation's ID. Call it only while the socket is ready. */
  begin({ header, body }: Request, onMessage: (message: SocketMessage) => void): number {
    const id = ++this.#lastId
    this.#operations.set(id, { type: header.type, onMessage })
    this.#timers.get('idle')?.()
    this.#send({ ...header, id }, body)
    return id
  }

  broadcast(id: number, name: string, body: string): void {
    if (this.#operations.has(id)) this.#send({ type: 'broadcast', id, name }, body)
  }

  cancel(id: number): void {
    if (this.#operations.has(id)) this.#send({ type: 'cancel', id })
    this.#forget(id)
  }

  fail(problem: Problem): void {
    this.hasFailed ||= this.problem === undefined
    this.close(problem)
  }

  /** Its calls end as undetermined, and its other operations with the problem. */
  close(problem: Problem): void {
    if (this.problem !== undefined) return
    this.problem = problem
    for (const cancel of this.#timers.values()) cancel()
    this.#socket.close()
    this.#onReady(problem)
    const operations = [...this.#operations.values()]
    this.#operations.clear()
    for (const { type, onMessage } of operations) {
      const ended: Problem = type === 'call' ? { ...problem, code: 'undetermined' } : problem
      onMessage({ type: 'error', problem: ended })
    }
  }

  #send(header: object, body = ''): void {
    if (this.problem === undefined)
      this.#socket.send(JSON.stringify(header) + (body && `\n${body}`))
  }

  #receive(text: string): void {
    this.heardMs = this.#platform.nowMs()
    for (const message of parseJson(text) as Received[]) {
      if (message.type === 'ready') this.#onAccepted(message.expiresInMs)
      else if ('problem' in message) {
        const { code, detail: text, thrown } = message.problem
        const problem = { code, text, thrown }
        if (message.id === undefined) this.#onRejected(problem)
        else this.#deliver(message.id, { type: message.type, problem })
      } else this.#deliver(message.id ?? 0, message)
    }
  }

  #deliver(id: number, message: SocketMessage): void {
    const operation = this.#operations.get(id)
    if (['reply', 'deferred', 'error'].includes(message.type)) this.#forget(id)
    operation?.onMessage(message)
  }

  #forget(id: number): void {
    this.#operations.delete(id)
    if (this.#operations.size > 0) return
    this.#start('idle', IDLE_MS, () => this.close(noResponse('the socket was idle')))
  }

  #onAccepted(expiresInMs: number | undefined): void {
    if (expiresInMs !== undefined) this.#renewBefore(this.heardMs + expiresInMs)
    if (this.#isReady) return
    this.#isReady = true
    this.#watchSilence()
    this.#forget(0)
    this.#onReady()
  }

  /** Once it was ready, a new socket may do better: its token may be newer. */
  #onRejected(problem: Problem): void {
    const mayPass = this.#isReady && problem.code === 'unauthenticated'
    this.fail(mayPass ? { ...problem, code: 'unavailable' } : problem)
  }

  #watchSilence(): void {
    const leftMs = this.heardMs + SILENT_MS - this.#platform.nowMs()
    if (leftMs <= 0) this.fail(noResponse('the connection went silent'))
    else this.#start('silence', Math.ceil(leftMs), () => this.#watchSilence())
  }

  /** Asks again and again, because the application may return the old token until shortly before its end. */
  #renewBefore(endMs: number): void {
    const leftMs = endMs - this.#platform.nowMs()
    const delayMs = Math.max(leftMs - RENEW_BEFORE_MS, leftMs / 2, MIN_RENEW_MS)
    this.#start('renewal', Math.ceil(delayMs), () => {
      this.#renewBefore(endMs)
      this.#nextToken().then(
        (token) => this.setToken(token),
        () => {},
      )
    })
  }

  #start(name: 'silence' | 'idle' | 'renewal', ms: number, callback: () => void): void {
    this.#timers.get(name)?.()
    if (this.problem === undefined) this.#timers.set(name, this.#platform.after(ms, callback))
  }
}
