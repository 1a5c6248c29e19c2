/**
 * `plasma-cluster/browser`: a typed client of durable actors that needs only `fetch`. It is built into one file, which a
 * page can load.
 */

import type { Calls, DurableActor, EventOf } from '../../actors/durable/definition.ts'
import { strictJson } from '../../base/json.ts'
import type { Workflow } from '../../workflows/types.ts'
import type { ActorFailureCode, ActorError as NodeError } from '../actors/error.ts'
import { runOf, type WorkflowRun } from '../actors/workflow-run.ts'

export interface BrowserOptions {
  /** The URLs of the nodes' client ports, such as `http://127.0.0.1:2379`. After a failure, the next one is used. */
  readonly endpoints: readonly string[]
  /** An access token or API key, or a function that returns the current one. */
  readonly token?: string | (() => string | Promise<string>) | undefined
  /** The timeout per call, including retries. Default: 10 000. */
  readonly timeoutMs?: number | undefined
}

/** As the `ActorError` of `plasma-cluster/client`. */
export class ActorError extends Error {
  override readonly name = 'ActorError'
  readonly code: ActorFailureCode
  /** The handler's exception, if the code is `threw`. */
  readonly thrown: NodeError['thrown']
  /** Set if the code is `undetermined`. A call with this key is applied once in total. */
  readonly idempotencyKey: string | undefined

  constructor({ code, detail, thrown }: Problem, idempotencyKey?: string) {
    super(detail)
    this.code = code
    this.thrown = thrown
    this.idempotencyKey = idempotencyKey
  }
}

interface Problem {
  readonly code: ActorFailureCode
  readonly detail: string
  readonly thrown?: NodeError['thrown']
}

/** Fails over from a node that is paused or partitioned. */
const ATTEMPT_MS = 4000
/** A node writes to a stream every 15 s. */
const SILENT_MS = 35_000
/** Every attempt of the call has this result, as it does with an `ApplicationError`. */
const FINAL: readonly ActorFailureCode[] = ['invalid', 'not-found', 'key-reused']
const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 2000

/** Makes no request. Throws a `TypeError` if there is no endpoint, or one is not a URL. */
export const connect = (options: BrowserOptions): BrowserClient => new BrowserClient(options)

export class BrowserClient {
  readonly #options: BrowserOptions
  /** The number of failovers, which selects the endpoint. */
  #turn = 0

  constructor(options: BrowserOptions) {
    if (!options.endpoints.length || !options.endpoints.every((url) => /^https?:\/\/./.test(url))) {
      throw new TypeError('endpoints must list URLs, such as http://127.0.0.1:2379')
    }
    this.#options = options
  }

  /**
   * Returns an actor's handlers as methods, which reject with `ActorError`. Retries never apply a call twice: by
   * default, each call has a random idempotency key.
   */
  actor<A extends DurableActor>(
    kind: string,
    key: string,
    { idempotencyKey }: { readonly idempotencyKey?: string | undefined } = {},
  ): Calls<A> {
    const method = (name: string) => async (input: unknown) =>
      this.#call(pathOf(kind, key, name), encodeInput(input), idempotencyKey ?? randomKey())
    // `await` looks for `then`.
    const get = (_: object, name: string | symbol) =>
      typeof name === 'string' && name !== 'then' ? method(name) : undefined
    return new Proxy({}, { get }) as Calls<A>
  }

  /** Returns the methods of a workflow's run, which reject with `ActorError`. */
  workflow<W extends Workflow>(
    kind: string,
    key: string,
    { idempotencyKey }: { readonly idempotencyKey?: string | undefined } = {},
  ): WorkflowRun<W> {
    return runOf({
      name: `${kind}/${key}`,
      call: async (handler, input) =>
        this.#call(pathOf(kind, key, handler), encodeInput(input), idempotencyKey ?? randomKey()),
      subscribe: (position) => this.subscribe(kind, key, position),
      error: (code, detail, thrown) => new ActorError({ code, detail, thrown }),
    })
  }

  /**
   * Yields an actor's events in order, each once, from the one after `after`; by default only new ones. It reconnects
   * for as long as the cluster is unavailable, and fails with `fell-behind` if the next event is no longer kept.
   */
  async *subscribe<A extends DurableActor>(
    kind: string,
    key: string,
    { after, signal }: { readonly after?: number | undefined; readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<EventOf<A>, void, void> {
    const path = pathOf(kind, key, 'events') + (after === undefined ? '' : `?after=${after}`)
    const position: Record<string, string> = {}
    for (let failures = 0; !signal?.aborted; await backOff(failures++)) {
      const turn = this.#turn
      const request = { headers: { ...(await this.#credentials()), ...position } }
      for await (const { id, event, data } of messagesOf(this.#url(path), request, signal)) {
        if (event === '$error') {
          throwUnlessTransient(JSON.parse(data))
          break
        }
        failures = 0
        position['last-event-id'] = `${id}`
        if (event) yield { number: Number(id), name: event, data: parse(data) } as EventOf<A>
      }
      if (signal?.aborted) return
      this.#failOver(turn)
    }
  }

  async #call(path: string, body: string, key: string): Promise<unknown> {
    const deadlineMs = performance.now() + (this.#options.timeoutMs ?? 10_000)
    let mayBeApplied = false
    for (let failures = 0; ; await backOff(failures++)) {
      const turn = this.#turn
      // `Headers` throws for a key that it cannot send.
      const headers = new Headers({
        ...(await this.#credentials()),
        'content-type': 'application/json',
        'idempotency-key': `"${key.replace(/["\\]/g, '\\$&')}"`,
      })
      const leftMs = Math.max(FIRST_BACKOFF_MS, Math.ceil(deadlineMs - performance.now()))
      const signal = AbortSignal.timeout(Math.min(leftMs, ATTEMPT_MS))
      let problem: Problem
      try {
        const response = await fetch(this.#url(path), { method: 'POST', headers, body, signal })
        if (response.ok) return parse(await response.text())
        problem = await problemOf(response)
      } catch (error) {
        problem = noResponse(error)
      }
      mayBeApplied ||= problem.code === 'undetermined'
      if (isTransient(problem)) {
        this.#failOver(turn)
        if (performance.now() + delayMs(failures) < deadlineMs) continue
      }
      const isKnown = !mayBeApplied || problem.thrown?.code || FINAL.includes(problem.code)
      if (isKnown) throw new ActorError(problem)
      throw new ActorError({ code: 'undetermined', detail: problem.detail }, key)
    }
  }

  async #credentials(): Promise<Record<string, string>> {
    const { token } = this.#options
    const current = typeof token === 'function' ? await token() : token
    return current ? { authorization: `Bearer ${current}` } : {}
  }

  #url(path: string): string {
    const { endpoints } = this.#options
    return `${endpoints[this.#turn % endpoints.length]?.replace(/\/$/, '')}/v1/actors/${path}`
  }

  /** Requests that fail together move on by one endpoint. */
  #failOver(turn: number): void {
    if (this.#turn === turn) this.#turn++
  }
}

/** Yields the messages of one stream, without comments. It ends if the connection fails or the signal aborts. */
async function* messagesOf(url: string, request: RequestInit, signal: AbortSignal | undefined) {
  const connection = new AbortController()
  const abort = (): void => connection.abort()
  const within = <T>(ms: number, promise: Promise<T>): Promise<T> => {
    const timer = setTimeout(abort, ms)
    return promise.finally(() => clearTimeout(timer))
  }
  signal?.addEventListener('abort', abort)
  try {
    signal?.throwIfAborted()
    const response = await within(ATTEMPT_MS, fetch(url, { ...request, signal: connection.signal }))
    if (!response.ok) return throwUnlessTransient(await within(ATTEMPT_MS, problemOf(response)))
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    for (let rest = ''; reader !== undefined; ) {
      const { done, value } = await within(SILENT_MS, reader.read())
      if (done) return
      const messages = (rest + value).split('\n\n')
      rest = messages.pop() ?? ''
      for (const message of messages) {
        const fields = message.split('\n').map((line) => /^(\w+): (.*)/s.exec(line)?.slice(1) ?? [])
        const { id, event, data = '' }: Record<string, string> = Object.fromEntries(fields)
        if (signal?.aborted) return
        if (id || event) yield { id, event, data }
      }
    }
  } catch (error) {
    if (error instanceof ActorError) throw error
  } finally {
    signal?.removeEventListener('abort', abort)
    abort()
  }
}

/** A response without problem details is from a proxy, which may have passed the request on. */
async function problemOf(response: Response): Promise<Problem> {
  const isProblem = response.headers.get('content-type') === 'application/problem+json'
  const text = await response.text()
  return isProblem ? JSON.parse(text) : noResponse(`HTTP status ${response.status}`)
}

const noResponse = (reason: unknown): Problem => ({
  code: 'undetermined',
  detail: `no node responded (${reason}); check the endpoints, and that client.allowedOrigins lists this page's origin`,
})

const isTransient = ({ code }: Problem): boolean =>
  code === 'unavailable' || code === 'undetermined' || code === 'overloaded'

function throwUnlessTransient(problem: Problem): void {
  if (!isTransient(problem)) throw new ActorError(problem)
}

const invalid = (detail: string): ActorError => new ActorError({ code: 'invalid', detail })

function pathOf(...parts: string[]): string {
  // URLs drop the segments `.` and `..`, even if they are percent-encoded.
  if (parts.some((part) => typeof part !== 'string' || /^\.{0,2}$|\p{Surrogate}/u.test(part))) {
    throw invalid('a kind, key or handler must be valid Unicode text other than "", "." and ".."')
  }
  return parts.map(encodeURIComponent).join('/')
}

function encodeInput(input: unknown): string {
  try {
    return strictJson(input, 'input')
  } catch (error) {
    throw invalid((error as Error).message)
  }
}

const parse = (json: string): unknown => (json === '' ? undefined : JSON.parse(json))

/** `randomUUID` exists only in secure contexts. */
const randomKey = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-')

const delayMs = (failures: number): number =>
  Math.min(FIRST_BACKOFF_MS * 2 ** failures, MAX_BACKOFF_MS)

/** With jitter, because all pages of a node lose it at once. */
const backOff = (failures: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, (delayMs(failures) * (1 + Math.random())) / 2))
