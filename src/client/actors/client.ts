/**
 * The typed client of actors. It gets time and I/O from its transport, so the simulator runs
 * the same code as programs do.
 */

import type { Calls, DurableActor, EventOf, StateOf } from '../../actors/durable/definition.ts'
import { parseJson, strictJson } from '../../base/json.ts'
import { type CallNumber, Sequencer } from '../../base/sequencer.ts'
import type { RowKey } from '../../core/durable/collection-keys.ts'
import { HISTORY } from '../../core/durable/history.ts'
import type { DescribedEntry } from '../../core/durable/history-entry.ts'
import { DELETE, DISCARD, REPLAY } from '../../core/durable/iam.ts'
import type { IndexEntry, SearchOptions } from '../../core/durable/indexes.ts'
import { DEAD_LETTERS, TASKS } from '../../core/durable/tasks.ts'
import type {
  ActorCall,
  ActorId,
  ActorSnapshot,
  CallResult,
  ListOptions,
} from '../../core/durable/types.ts'
import { type IdempotencyKey, type Timestamp, timestamp } from '../../core/flaredb/region/types.ts'
import type { Workflow } from '../../workflows/types.ts'
import { ActorError } from './error.ts'
import type { ActorTransport, TransportOutcome, TransportProblem } from './transport.ts'
import { runOf, type WorkflowRun } from './workflow-run.ts'

export interface ActorClientOptions {
  /** The timeout per request, including retries. Default: 10 000. */
  readonly timeoutMs?: number | undefined
}

export interface CallOptions {
  /**
   * Up to 256 bytes, such as the ID of a webhook. For 24 hours, this principal's calls to the actor with the same
   * key are applied once, and get the same result. Another handler or input fails with `key-reused`.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * The `callId` of an `undetermined` error, to repeat that call with the same actor, handler and
   * input. Any client of the same principal may do so.
   */
  readonly callId?: string | undefined
  /** The handler is a query, so a call without a response is `unavailable`, not `undetermined`. */
  readonly isQuery?: boolean | undefined
}

/** Selects a page of a collection's rows. */
export interface InspectOptions {
  readonly collection: string | undefined
  /** The last key of the previous page. */
  readonly after?: RowKey | undefined
  /** Default: 100; at most 1000. A page also ends at about 1 MiB. */
  readonly limit?: number | undefined
}

/** The committed state of an actor, its timers, its unsent messages and its latest failures. */
export interface InspectedActor<State = unknown> extends Omit<ActorSnapshot, 'state' | 'page'> {
  /** As stored, so it has an older format if `stateVersion` is below the definition's version. */
  readonly state: State
  /** Only with `InspectOptions`. Each row is as the actor's `version` stored it, and may be newer than the state. */
  readonly page?: { rows: { key: RowKey; value: unknown; version: number }[]; more: boolean }
}

export interface SubscribeOptions {
  /** The number of the last event that you have, or a handler's `lastEvent`. Default: only new events. */
  readonly after?: number | undefined
  /** Ends the iteration. */
  readonly signal?: AbortSignal | undefined
}

export interface ActorEvent {
  readonly number: number
  readonly name: string
  readonly data: unknown
}

/** An effect or request without a result, a handler that waits for a retry, or a dead letter. */
export interface ActorTask {
  readonly id: number
  readonly type: 'effect' | 'request' | 'result' | 'message' | 'timer'
  /** The handler that will run, or has failed. */
  readonly handler: string
  /** Of the effect, or else of the handler. */
  readonly input?: unknown
  /** What was attached to the effect or the request. */
  readonly data?: unknown
  /** The sender of a message, or the receiver of a request. */
  readonly peer?: ActorId
  readonly attempts: number
  /** Why the last attempt failed, or empty. */
  readonly error: string
  /** In Unix milliseconds, like `dueMs`. */
  readonly createdMs: number
  /** The next attempt, or the timeout. */
  readonly dueMs?: number
}

type Request = Omit<ActorCall, 'id'>

/** Every method rejects with `ActorError`. */
export class ActorClient {
  readonly #transport: ActorTransport
  readonly #timeoutMs: number
  readonly #sequencer = new Sequencer()
  #session: Timestamp | undefined
  #sessionSinceMs = 0
  #opening: Promise<TransportOutcome<Timestamp>> | undefined

  constructor(transport: ActorTransport, { timeoutMs = 10_000 }: ActorClientOptions = {}) {
    this.#transport = transport
    this.#timeoutMs = timeoutMs
  }

  /** Returns an actor's handlers as methods, without a request. Concurrent calls are not ordered. */
  actor<A extends DurableActor>(
    definition: A,
    key: string,
    options?: Pick<CallOptions, 'idempotencyKey'>,
  ): Calls<A> {
    return methodsFor(definition.handlers, (handler, input) => {
      const isQuery = definition.handlers[handler]?.role === 'query'
      return this.call(definition.kind, key, handler, input, { ...options, isQuery })
    }) as Calls<A>
  }

  /** Returns the methods of a workflow's run, without a request. */
  workflow<W extends Workflow>(
    of: W | string,
    key: string,
    options?: Pick<CallOptions, 'idempotencyKey'>,
  ): WorkflowRun<W> {
    const kind = kindOf(of)
    return runOf({
      name: `${kind}/${key}`,
      call: (handler, input, isQuery) =>
        this.call(kind, key, handler, input, { ...options, isQuery }),
      subscribe: (position) => this.subscribe(kind, key, position),
      error: (code, message, thrown) => new ActorError(code, message, thrown && { thrown }),
    })
  }

  /** Calls a handler by name, and returns its reply. Retries never apply the call twice. */
  async call(
    kind: string,
    key: string,
    handler: string,
    input?: unknown,
    { callId, idempotencyKey, isQuery = false }: CallOptions = {},
  ): Promise<unknown> {
    const actor = { kind, key: checkKey(key) }
    const once = idempotencyKey !== undefined && {
      idempotencyKey: checkIdempotencyKey(idempotencyKey),
    }
    const request = { actor, handler, input: encodeInput(input), ...once }
    if (callId !== undefined) return this.#repeat(request, parseCallId(callId))
    const deadlineMs = this.#deadlineMs()
    return this.#sequencer.run(`${kind}/${key}`, (number) =>
      this.#send(request, number, deadlineMs, isQuery),
    )
  }

  /** Reads an actor without running it. Returns undefined if it has never committed anything. */
  inspect<A extends DurableActor>(
    definition: A,
    key: string,
    options?: InspectOptions,
  ): Promise<InspectedActor<StateOf<A>> | undefined>
  inspect(kind: string, key: string, options?: InspectOptions): Promise<InspectedActor | undefined>
  async inspect(of: DurableActor | string, key: string, options?: InspectOptions) {
    const { collection, after, limit = 0 } = options ?? {}
    const rows = collection ? { collection, after: encodeInput(after), limit } : undefined
    const actor = { kind: kindOf(of), key: checkKey(key), rows }
    const snapshot = await this.#read((timeoutMs) => this.#transport.inspect(actor, timeoutMs))
    if (snapshot === undefined) return undefined
    const { state, page, ...rest } = snapshot
    return { state: parseJson(state), ...rest, ...(page && { page: parseJson(page) }) }
  }

  /** Yields the keys of a kind's actors in order. Each page is a separate read. */
  async *list(
    of: DurableActor | string,
    options: ListOptions = {},
  ): AsyncGenerator<string, void, void> {
    const prefix = checkKey(options.prefix ?? '')
    for (let { after } = options, more = true; more; ) {
      const page = await this.#read((ms) =>
        this.#transport.list(kindOf(of), { ...options, prefix, after }, ms),
      )
      yield* page.keys
      after = page.keys.at(-1) ?? after
      more = page.more
    }
  }

  /**
   * Yields the entries of an index, in the order of their values and then of their keys. Each page sees the calls that had
   * returned before it was read. Fails with `unavailable` while the index is being built.
   */
  async *search(
    of: DurableActor | string,
    index: string,
    options: SearchOptions = {},
  ): AsyncGenerator<IndexEntry, void, void> {
    for await (const { entries } of this.#pages(kindOf(of), index, options, false)) yield* entries
  }

  /** The number of entries that `search` would yield. */
  async count(
    of: DurableActor | string,
    index: string,
    options: SearchOptions = {},
  ): Promise<number> {
    let total = 0
    for await (const { count } of this.#pages(kindOf(of), index, options, true)) total += count
    return total
  }

  /** Yields what is kept of an actor's history, oldest first. */
  history(of: DurableActor | string, key: string): AsyncGenerator<DescribedEntry, void, void> {
    return this.#rows(kindOf(of), key, HISTORY)
  }

  /**
   * Yields an actor's events in order, each once. It reconnects for as long as the cluster is unavailable, and fails
   * with `fell-behind` if the next event is no longer kept.
   */
  subscribe<A extends DurableActor>(
    definition: A,
    key: string,
    options?: SubscribeOptions,
  ): AsyncGenerator<EventOf<A>, void, void>
  subscribe(
    kind: string,
    key: string,
    options?: SubscribeOptions,
  ): AsyncGenerator<ActorEvent, void, void>
  async *subscribe(
    of: DurableActor | string,
    key: string,
    { after, signal }: SubscribeOptions = {},
  ) {
    const actor = { kind: kindOf(of), key: checkKey(key) }
    let isResumed = false
    for (let backoffMs = FIRST_BACKOFF_MS; !signal?.aborted; ) {
      for await (const page of this.#transport.subscribe({ ...actor, after, isResumed }, signal)) {
        if (!page.ok && !isTransient(page.problem)) throw notApplied(page.problem)
        if (!page.ok) break
        for (const event of page.value.events) {
          if (signal?.aborted) return
          yield { ...event, data: parseJson(event.data) }
        }
        after = page.value.last
        isResumed = true
        backoffMs = FIRST_BACKOFF_MS
      }
      if (!signal?.aborted) await this.#transport.sleep(backoffMs)
      backoffMs = Math.min(2 * backoffMs, MAX_RESUBSCRIBE_MS)
    }
  }

  /** Yields an actor's tasks, oldest first. */
  tasks(of: DurableActor | string, key: string): AsyncGenerator<ActorTask, void, void> {
    return this.#rows(kindOf(of), key, TASKS)
  }

  /** Yields an actor's dead letters, oldest first. `list` finds the actors that have some. */
  deadLetters(of: DurableActor | string, key: string): AsyncGenerator<ActorTask, void, void> {
    return this.#rows(kindOf(of), key, DEAD_LETTERS)
  }

  /** Gives a dead letter new attempts, the first one right away. Returns false if there is no such dead letter. */
  async replay(of: DurableActor | string, key: string, id: number): Promise<boolean> {
    return (await this.call(kindOf(of), key, REPLAY, id)) === true
  }

  /** Deletes a dead letter. Returns false if there is no such dead letter. */
  async discard(of: DurableActor | string, key: string, id: number): Promise<boolean> {
    return (await this.call(kindOf(of), key, DISCARD, id)) === true
  }

  /** Deletes an actor as `deleteSelf` does, even if its code cannot load it. Returns whether it existed. */
  async delete(of: string | DurableActor, key: string): Promise<boolean> {
    return (await this.call(kindOf(of), key, DELETE)) === true
  }

  async *#pages(kind: string, index: string, selection: SearchOptions, countOnly: boolean) {
    for (let { after } = selection, more = true; more; ) {
      const options = encodeInput({ ...selection, after })
      const request = { kind, index, options, limit: 0, countOnly }
      const page = await this.#read((timeoutMs) => this.#transport.search(request, timeoutMs))
      const entries = parseJson(page.entries) as IndexEntry[]
      yield { entries, count: page.count }
      after = entries.at(-1)
      more = page.more
    }
  }

  async *#rows<Value>(kind: string, key: string, collection: string) {
    for (let after: RowKey | undefined, more = true; more; ) {
      const { page } = (await this.inspect(kind, key, { collection, after })) ?? {}
      for (const { value } of page?.rows ?? []) yield value as Value
      after = page?.rows.at(-1)?.key
      more = page?.more === true
    }
  }

  #deadlineMs(): number {
    return this.#transport.nowMs() + this.#timeoutMs
  }

  async #read<T>(attempt: (timeoutMs: number) => Promise<TransportOutcome<T>>): Promise<T> {
    const outcome = await withRetries(this.#transport, this.#deadlineMs(), attempt)
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }

  async #send(
    request: Request,
    number: CallNumber,
    deadlineMs: number,
    isQuery: boolean,
  ): Promise<unknown> {
    // With little time left after waiting for its turn, the call would only end as undetermined.
    if (deadlineMs - this.#transport.nowMs() < this.#timeoutMs / 4) {
      throw new ActorError('overloaded', 'timed out behind earlier calls to the same actor')
    }
    const { sequence, ackedBelow } = number
    // Set once an attempt may have been applied. The call must then keep this ID.
    let pending: IdempotencyKey | undefined
    const attempt = async (timeoutMs: number): Promise<TransportOutcome<CallResult>> => {
      if (this.#transport.nowMs() - this.#sessionSinceMs > MAX_SESSION_MS) this.#session = undefined
      let session = pending?.session ?? this.#session
      let leftMs = timeoutMs
      if (session === undefined) {
        const opened = await this.#openSession(timeoutMs)
        if (!opened.ok) return opened
        session = opened.value
        leftMs = Math.min(timeoutMs, Math.ceil(deadlineMs - this.#transport.nowMs()))
        if (leftMs <= 0) return { ok: false, problem: NO_TIME_LEFT }
      }
      const id = { session, sequence, ackedBelow }
      const outcome = await this.#transport.call({ ...request, id }, leftMs)
      if (!outcome.ok && outcome.problem.code === 'undetermined' && !isQuery) pending = id
      if (!outcome.ok && outcome.problem.code === 'session-expired') this.#retire(session)
      return outcome
    }
    const shouldRetry = (problem: TransportProblem): boolean =>
      isTransient(problem) || (problem.code === 'session-expired' && pending === undefined)
    const outcome = await withRetries(this.#transport, deadlineMs, attempt, shouldRetry)
    if (outcome.ok) return decodeResult(outcome.value)
    if (pending === undefined) throw notApplied(outcome.problem)
    // Later calls in this session would acknowledge the result that a retry needs.
    this.#retire(pending.session)
    throw this.#undetermined(request, pending, outcome.problem)
  }

  async #repeat(request: Request, id: IdempotencyKey): Promise<unknown> {
    const outcome = await withRetries(this.#transport, this.#deadlineMs(), (timeoutMs) =>
      this.#transport.call({ ...request, id }, timeoutMs),
    )
    if (!outcome.ok) throw this.#undetermined(request, id, outcome.problem)
    return decodeResult(outcome.value)
  }

  #undetermined(request: Request, id: IdempotencyKey, last: TransportProblem): ActorError {
    const { actor, handler } = request
    return new ActorError(
      'undetermined',
      `the call of ${handler} on ${actor.kind}/${actor.key} may or may not have been applied: ${last.text}`,
      // Without its session, a call's result can no longer be learned.
      last.code === 'session-expired'
        ? {}
        : { callId: formatCallId(id), retry: () => this.#repeat(request, id) },
    )
  }

  /** Concurrent calls share one request. */
  #openSession(timeoutMs: number): Promise<TransportOutcome<Timestamp>> {
    this.#opening ??= this.#transport.openSession(timeoutMs).then((outcome) => {
      this.#opening = undefined
      if (outcome.ok) this.#session = outcome.value
      this.#sessionSinceMs = this.#transport.nowMs()
      return outcome
    })
    return this.#opening
  }

  #retire(session: Timestamp): void {
    if (this.#session === session) this.#session = undefined
  }
}

const NO_TIME_LEFT: TransportProblem = {
  code: 'unavailable',
  text: 'timed out while opening a session',
}

/** Returns one method per handler, except for `then`, which `await` would call. */
function methodsFor(
  handlers: object,
  call: (handler: string, input: unknown) => Promise<unknown>,
): object {
  const names = Object.keys(handlers).filter((name) => name !== 'then')
  return Object.fromEntries(names.map((name) => [name, (input: unknown) => call(name, input)]))
}

const kindOf = (of: DurableActor | string): string => (typeof of === 'string' ? of : of.kind)

/** UTF-8 would replace a lone surrogate, and so map different keys to one actor. */
function checkKey(key: string): string {
  if (typeof key === 'string' && !/\p{Surrogate}/u.test(key)) return key
  throw new ActorError('invalid', "an actor's key must be a string of valid Unicode")
}

function checkIdempotencyKey(key: string): string {
  if (typeof key === 'string' && key !== '' && !/\p{Surrogate}/u.test(key)) return key
  throw new ActorError('invalid', 'an idempotency key must be a non-empty string of valid Unicode')
}

const formatCallId = ({ session, sequence }: IdempotencyKey): string =>
  `${session.toString(16)}-${sequence}`

function parseCallId(callId: string): IdempotencyKey {
  const [, session, sequence] = /^([0-9a-f]{1,48})-(\d{1,15})$/.exec(callId) ?? []
  if (session === undefined) {
    throw new ActorError('invalid', `"${callId}" is not the ID of an undetermined call`)
  }
  return { session: timestamp(BigInt(`0x${session}`)), sequence: Number(sequence), ackedBelow: 0 }
}

/** Throws an `ActorError` with the code `invalid` if JSON would change the input. */
function encodeInput(input: unknown): string {
  try {
    return strictJson(input, 'input')
  } catch (error) {
    throw new ActorError('invalid', (error as Error).message)
  }
}

/** Returns the handler's reply, or throws its exception as an `ActorError`. */
function decodeResult(result: CallResult): unknown {
  if (result.type === 'returned') return parseJson(result.reply)
  const { name, message, code, data = '' } = result
  const thrown = { name, message, ...(code && { code, data: parseJson(data) }) }
  throw new ActorError('threw', message, { thrown })
}

/** Fails over from a node that is paused or partitioned. */
const ATTEMPT_TIMEOUT_MS = 4000
/** A deleted actor forgets an old session. If it said so and that reply were lost, the call would stay undetermined. */
const MAX_SESSION_MS = 600_000
const FIRST_BACKOFF_MS = 25
const MAX_BACKOFF_MS = 400
const MAX_RESUBSCRIBE_MS = 2000
/** With less time left, another attempt would only hide why the last one failed. */
const MIN_ATTEMPT_MS = 100

const isTransient = ({ code }: TransportProblem): boolean =>
  code === 'unavailable' || code === 'undetermined' || code === 'overloaded'

/** Repeats a request with exponential backoff. Makes at least one attempt, and returns the outcome of the last. */
export async function withRetries<T>(
  clock: Pick<ActorTransport, 'nowMs' | 'sleep'>,
  deadlineMs: number,
  attempt: (timeoutMs: number) => Promise<TransportOutcome<T>>,
  shouldRetry: (problem: TransportProblem) => boolean = isTransient,
): Promise<TransportOutcome<T>> {
  for (let backoffMs = FIRST_BACKOFF_MS; ; backoffMs = Math.min(backoffMs * 2, MAX_BACKOFF_MS)) {
    const leftMs = Math.max(Math.ceil(deadlineMs - clock.nowMs()), 1)
    const outcome = await attempt(Math.min(leftMs, ATTEMPT_TIMEOUT_MS))
    if (outcome.ok || !shouldRetry(outcome.problem)) return outcome
    if (clock.nowMs() + backoffMs + MIN_ATTEMPT_MS > deadlineMs) return outcome
    await clock.sleep(backoffMs)
  }
}

/** The error of a request that certainly had no effect. */
export function notApplied({ code, text }: TransportProblem): ActorError {
  const inconclusive = code === 'undetermined' || code === 'session-expired'
  return new ActorError(inconclusive ? 'unavailable' : code, text)
}
