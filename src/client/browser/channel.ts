/** Keeps one socket to some node, and repeats operations on the next one until they have an answer. */

import type { ActorFailureCode } from '../actors/error.ts'
import { ActorError, invalid, isTransient, type Problem } from './error.ts'
import { Inbox } from './inbox.ts'
import type { BrowserPlatform } from './platform.ts'
import { type Message, noResponse, type Request, Socket, type Token } from './socket.ts'

export interface BrowserOptions {
  /** The URLs of the nodes' ports for end users, or of their client ports, such as `http://127.0.0.1:2379`. After a failure, the next one is used. */
  readonly endpoints: readonly string[]
  /** An end user's JWT, an access token or an API key. A function is asked for each operation, and before the token expires. If it throws, that counts as `unavailable`. */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** The timeout per call, including retries. Default: 10 000. */
  readonly timeoutMs?: number | undefined
  /** Gets what throws no exception: a broadcast that was refused, or why the client must reconnect. Default: `console.warn`. */
  readonly onWarning?: ((error: ActorError) => void) | undefined
}

/** Where a stream is running, for as long as it does. */
export interface Position {
  readonly socket: Socket
  readonly id: number
}

/** A node answers a call within 4 s of getting it. */
const ATTEMPT_MS = 4500
const SLOW_UPLOAD_BYTES_PER_MS = 50
/** Every attempt of the call has this result, as it does with an `ApplicationError`. */
const FINAL: readonly ActorFailureCode[] = ['invalid', 'not-found', 'key-reused']
const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 2000
/** If the application is this far behind, the stream is begun again once it has caught up. */
const MAX_UNREAD = 256
const BEHIND: Problem = { code: 'overloaded', detail: 'the application reads too slowly' }
const CLOSED: Problem = { code: 'invalid', detail: 'the client is closed' }

/** The last attempt's problem does not tell that an earlier one may have been applied. */
function undetermined(last: Problem): Problem {
  if (last.code === 'undetermined') return last
  return { ...last, code: 'undetermined', detail: `the call may have been applied: ${last.detail}` }
}

export class Channel {
  readonly #options: BrowserOptions
  readonly #platform: BrowserPlatform
  #socket: Socket | undefined
  /** The number of failovers, which selects the endpoint. */
  #turn = 0
  #lastWarning = ''
  #isClosed = false

  constructor(options: BrowserOptions, platform: BrowserPlatform) {
    if (!options.endpoints.length || !options.endpoints.every((url) => /^https?:\/\/./.test(url))) {
      throw new TypeError('endpoints must list URLs, such as http://127.0.0.1:2379')
    }
    this.#options = options
    this.#platform = platform
  }

  /** Returns the reply. Every attempt has the same idempotency key, which is random by default. */
  async call({ header, body = '' }: Request, key = this.#randomKey()): Promise<unknown> {
    if (key === '' || /\p{Surrogate}/u.test(key))
      throw invalid('an idempotency key must be a non-empty string of valid Unicode')
    const request = { header: { ...header, idempotencyKey: key }, body }
    const deadlineMs = this.#platform.nowMs() + (this.#options.timeoutMs ?? 10_000)
    let mayBeApplied = false
    for (let failures = 0; ; await this.#backOff(failures++)) {
      const message = await this.#attempt(request, deadlineMs)
      if (!('problem' in message)) return message.data
      const { problem } = message
      mayBeApplied ||= problem.code === 'undetermined'
      if (isTransient(problem) && this.#platform.nowMs() + delayMs(failures) < deadlineMs) continue
      const isKnown = !mayBeApplied || problem.thrown?.code || FINAL.includes(problem.code)
      if (isKnown && problem !== CLOSED) throw new ActorError(problem)
      throw new ActorError(mayBeApplied ? undetermined(problem) : problem, key)
    }
  }

  /**
   * Yields the messages of a subscription, a watch, a stream or a connection, and begins it again for as long as the
   * cluster is unavailable. It ends when the signal aborts or the client is closed.
   */
  async *follow(
    request: () => Request,
    signal: AbortSignal | undefined,
    onBegin?: (position: Position) => void,
  ): AsyncGenerator<Exclude<Message, { problem: Problem }>, void, void> {
    for (let failures = 0; !signal?.aborted; await this.#backOff(failures++)) {
      const socket = await this.#connect()
      if (signal?.aborted || this.#isClosed) return
      if (!(socket instanceof Socket)) {
        this.#throwUnlessTransient(socket)
        continue
      }
      const inbox = new Inbox<Message>()
      const id: number = socket.begin(request(), (message) => keep(message, inbox, { socket, id }))
      const cancel = (): void => socket.cancel(id)
      signal?.addEventListener('abort', cancel)
      onBegin?.({ socket, id })
      try {
        for (;;) {
          const message = await inbox.take(signal)
          if (message === undefined || this.#isClosed) return
          if (message.type === 'refused') this.#warn(message.problem)
          else if (message.type !== 'error') {
            failures = 0
            yield message
          } else {
            this.#onProblem(socket, message.problem)
            this.#throwUnlessTransient(message.problem)
            break
          }
        }
      } finally {
        signal?.removeEventListener('abort', cancel)
        cancel()
      }
    }
  }

  close(): void {
    this.#isClosed = true
    this.#socket?.close(CLOSED)
  }

  async #attempt(request: Required<Request>, deadlineMs: number): Promise<Message> {
    const platform = this.#platform
    const leftMs = (): number =>
      Math.max(FIRST_BACKOFF_MS, Math.ceil(deadlineMs - platform.nowMs()))
    const socket = await this.#within(leftMs(), this.#connect(), noResponse('timed out'))
    if (!(socket instanceof Socket)) return { type: 'error', problem: socket }
    if (socket.problem !== undefined) return { type: 'error', problem: socket.problem }
    const sentMs = platform.nowMs()
    const patienceMs = ATTEMPT_MS + Math.ceil(request.body.length / SLOW_UPLOAD_BYTES_PER_MS)
    let id = 0
    const answer = new Promise<Message>((resolve) => {
      id = socket.begin(request, resolve)
    })
    const message = await this.#within(Math.min(leftMs(), patienceMs), answer, undefined)
    if (message !== undefined) {
      if ('problem' in message) this.#onProblem(socket, message.problem)
      return message
    }
    const problem = { ...noResponse('timed out'), code: 'undetermined' } as const
    const isDead =
      socket.heardMs <= sentMs && platform.nowMs() - sentMs >= patienceMs - FIRST_BACKOFF_MS
    socket.cancel(id)
    if (isDead) socket.fail(noResponse('timed out'))
    else this.#onProblem(socket, problem)
    return { type: 'error', problem }
  }

  /** Returns a socket that is ready, and has the current token. */
  async #connect(): Promise<Socket | Problem> {
    const token = await this.#token().catch(noToken)
    if (this.#isClosed) return CLOSED
    if (typeof token === 'object') return token
    if (this.#socket === undefined || this.#socket.problem !== undefined) {
      if (this.#socket?.hasFailed) this.#turn++
      this.#socket = new Socket(this.#platform, this.#url(), token, () => this.#token())
    }
    const socket = this.#socket
    const problem = (await socket.ready) ?? socket.problem
    if (problem === undefined) socket.setToken(token)
    return problem ?? socket
  }

  /** The node may be cut off from the others. If it is, the connections on it fail too, and then the client moves. */
  #onProblem(socket: Socket, problem: Problem): void {
    const isAboutNode = problem.code === 'unavailable' || problem.code === 'undetermined'
    if (isAboutNode && !socket.hasConnections) socket.fail({ ...problem, code: 'unavailable' })
  }

  #throwUnlessTransient(problem: Problem): void {
    if (!isTransient(problem)) throw new ActorError(problem)
    if (problem !== BEHIND) this.#warn(problem)
  }

  #warn(problem: Problem): void {
    const { onWarning } = this.#options
    if (onWarning !== undefined) onWarning(new ActorError(problem))
    else if (problem.detail !== this.#lastWarning) console.warn(`plasma: ${problem.detail}`)
    this.#lastWarning = problem.detail
  }

  async #token(): Promise<Token> {
    const { token } = this.#options
    return (typeof token === 'function' ? await token() : token) || undefined
  }

  #url(): string {
    const { endpoints } = this.#options
    const endpoint = endpoints[this.#turn % endpoints.length] as string
    return `${endpoint.replace(/^http/, 'ws').replace(/\/$/, '')}/v1/socket`
  }

  #randomKey(): string {
    return Array.from({ length: 4 }, () => this.#platform.random()).join('-')
  }

  #within<T, Late>(ms: number, promise: Promise<T>, late: Late): Promise<T | Late> {
    return new Promise((resolve, reject) => {
      const cancel = this.#platform.after(ms, () => resolve(late))
      promise.then(resolve, reject).finally(cancel)
    })
  }

  /** With jitter, because all pages of a node lose it at once. */
  #backOff(failures: number): Promise<void> {
    const ms = Math.ceil((delayMs(failures) * (1 + this.#platform.random() / 2 ** 32)) / 2)
    return new Promise((resolve) => this.#platform.after(ms, resolve))
  }
}

/** A page that is offline cannot reach its identity provider either. */
const noToken = (error: unknown): Problem => ({
  code: 'unavailable',
  detail: `the token function has failed: ${error}`,
})

const delayMs = (failures: number): number =>
  Math.min(FIRST_BACKOFF_MS * 2 ** failures, MAX_BACKOFF_MS)

/** A WebSocket has no backpressure, so this bounds what waits for an application that reads slowly. */
function keep(message: Message, inbox: Inbox<Message>, { socket, id }: Position): void {
  const { items } = inbox
  const isFull = items.length >= MAX_UNREAD
  if (message.type === 'value' && items.at(-1)?.type === 'value') items.pop()
  if (isFull && (message.type === 'events' || message.type === 'chunks')) {
    socket.cancel(id)
    inbox.push({ type: 'error', problem: BEHIND })
  } else inbox.push(message)
}
