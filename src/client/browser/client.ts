/** The typed client of a web page. Everything that it does shares one WebSocket. */

import type {
  BroadcastArguments,
  BroadcastOf,
  Calls,
  DurableActor,
  EventOf,
  Watches,
} from '../../actors/durable/definition.ts'
import { strictJson } from '../../base/json.ts'
import { checkActorKey } from '../../core/durable/keys.ts'
import { checkSize, MAX_INPUT_BYTES, MAX_NAME_LENGTH } from '../../core/durable/limits.ts'
import type { Workflow } from '../../workflows/types.ts'
import { runOf, type WorkflowRun } from '../actors/workflow-run.ts'
import { type BrowserOptions, Channel, type Position } from './channel.ts'
import { ActorError, invalid } from './error.ts'
import { Inbox } from './inbox.ts'
import { type BrowserPlatform, WEB_PLATFORM } from './platform.ts'
import type { Request } from './socket.ts'

export interface FollowOptions {
  /** Ends the iteration, or the connection. */
  readonly signal?: AbortSignal | undefined
}

/** All that one attempt of an effect has published so far. */
export interface StreamUpdate<Chunk = unknown> {
  /** What `context.run` has returned for the effect. */
  readonly id: number
  /** A retry has a higher one, and starts without chunks. */
  readonly attempt: number
  readonly chunks: readonly Chunk[]
  /** The number of chunks before these that were no longer kept. */
  readonly skipped: number
  /** The attempt has ended. A client that is away at that time is not told. */
  readonly isDone: boolean
}

/** Yields the broadcasts to one reader. If that is 1024 behind, the oldest are dropped. It throws if the actor ends the connection. */
export interface ActorConnection<A extends DurableActor = DurableActor>
  extends AsyncIterable<BroadcastOf<A>> {
  /** As the actor sees it. It changes when the client reconnects. */
  readonly id: string
  /** Sends one of the kind's `clientBroadcasts` to the other connections. It is dropped while the client reconnects. */
  broadcast(...broadcast: BroadcastArguments<A>): void
  close(): void
}

interface ChunksMessage extends Omit<StreamUpdate, 'skipped'> {
  readonly from: number
}

const MAX_UNREAD_BROADCASTS = 1024
/** The effects of one stream that a client remembers, so that it yields no chunk twice. */
const MAX_KNOWN_EFFECTS = 1024

/** Calls reject with `ActorError`. The other methods reconnect for as long as the cluster is unavailable, and throw any other error. */
export class BrowserClient {
  readonly #channel: Channel

  constructor(options: BrowserOptions, platform: BrowserPlatform = WEB_PLATFORM) {
    this.#channel = new Channel(options, platform)
  }

  /** Returns an actor's handlers as methods. Retries never apply a call twice: by default, each has a random idempotency key. */
  actor<A extends DurableActor>(
    kind: string,
    key: string,
    { idempotencyKey }: { readonly idempotencyKey?: string | undefined } = {},
  ): Calls<A> {
    return methods(async (name, input) =>
      this.#channel.call(requestOf('call', kind, key, name, input), idempotencyKey),
    )
  }

  /** Returns the methods of a workflow's run. */
  workflow<W extends Workflow>(
    kind: string,
    key: string,
    options: { readonly idempotencyKey?: string | undefined } = {},
  ): WorkflowRun<W> {
    const calls: object = this.actor(kind, key, options)
    return runOf({
      name: `${kind}/${key}`,
      call: (name, input) => Reflect.get(calls, name)(input),
      subscribe: (position) => this.subscribe(kind, key, position),
      error: (code, detail, thrown) => new ActorError({ code, detail, thrown }),
    })
  }

  /**
   * Yields an actor's events in order, each once, from the one after `after`; by default only new ones. It fails with
   * `fell-behind` if the next event is no longer kept.
   */
  async *subscribe<A extends DurableActor>(
    kind: string,
    key: string,
    { after, signal }: FollowOptions & { readonly after?: number | undefined } = {},
  ): AsyncGenerator<EventOf<A>, void, void> {
    if (after !== undefined && !Number.isSafeInteger(after))
      throw invalid('"after" must be the number of an event, or 0')
    let header = { ...requestOf('subscribe', kind, key).header, after, isResumed: false }
    for await (const { data } of this.#channel.follow(() => ({ header }), signal)) {
      const { events, last } = data as { events: EventOf<A>[]; last: number }
      for (const event of events) {
        if (signal?.aborted) return
        yield { data: undefined, ...(event as object) } as EventOf<A>
      }
      header = { ...header, after: last, isResumed: true }
    }
  }

  /**
   * Returns an actor's queries as methods, which yield the result, and then each new one. Results in between may be
   * skipped, and one may be repeated after a failure.
   */
  watch<A extends DurableActor>(
    kind: string,
    key: string,
    { signal }: FollowOptions = {},
  ): Watches<A> {
    const channel = this.#channel
    return methods(async function* (name, input) {
      const request = requestOf('watch', kind, key, name, input)
      for await (const { data } of channel.follow(() => request, signal)) yield data
    })
  }

  /** Yields an update whenever the actor's effects of this name publish chunks, beginning with those that are running. */
  async *stream<Chunk = unknown>(
    kind: string,
    key: string,
    effect: string,
    { signal }: FollowOptions = {},
  ): AsyncGenerator<StreamUpdate<Chunk>, void, void> {
    const request = requestOf('stream', kind, key, effect)
    const known = new Map<number, StreamUpdate>()
    for await (const { type, data } of this.#channel.follow(() => request, signal)) {
      const message = data as ChunksMessage
      const update = type === 'chunks' ? merge(known.get(message.id), message) : undefined
      if (update === undefined) continue
      known.delete(update.id)
      known.set(update.id, update.isDone ? { ...update, chunks: [] } : update)
      if (known.size > MAX_KNOWN_EFFECTS) known.delete(known.keys().next().value as number)
      yield update as StreamUpdate<Chunk>
    }
  }

  /** Connects to an actor, and resolves after its `onConnect`. It rejects with `invalid` if it is ended before that. */
  join<A extends DurableActor>(
    kind: string,
    key: string,
    { signal }: FollowOptions = {},
  ): Promise<ActorConnection<A>> {
    return new Promise((resolve, reject) => {
      const connection = new Connection(this.#channel, signal)
      const onJoined = (): void => resolve(connection as never)
      connection.run(requestOf('connect', kind, key), onJoined).then(reject)
    })
  }

  /** Ends all operations. The socket also closes by itself when none is left. */
  close(): void {
    this.#channel.close()
  }
}

class Connection implements ActorConnection {
  id = ''
  readonly #channel: Channel
  readonly #closing = new AbortController()
  readonly #signal: AbortSignal
  /** An error, or undefined, is the last one. */
  readonly #inbox = new Inbox<{ readonly broadcast?: unknown; readonly error?: unknown }>()
  #position: Position | undefined

  constructor(channel: Channel, signal: AbortSignal | undefined) {
    this.#channel = channel
    this.#signal = AbortSignal.any([this.#closing.signal, ...(signal ? [signal] : [])])
  }

  /** Keeps it connected, also if nobody reads it. Resolves to the reason for its end. */
  async run(request: Request, onJoined: () => void): Promise<unknown> {
    const { items } = this.#inbox
    const onBegin = (position: Position): void => {
      this.#position = position
    }
    try {
      for await (const { type, data } of this.#channel.follow(
        () => request,
        this.#signal,
        onBegin,
      )) {
        if (type === 'value') {
          this.id = data as string
          onJoined()
        } else {
          if (items.length >= MAX_UNREAD_BROADCASTS) items.shift()
          this.#inbox.push({ broadcast: data })
        }
      }
      this.#inbox.push({})
      return invalid('the connection was closed before it was made')
    } catch (error) {
      this.#inbox.push({ error })
      return error
    }
  }

  broadcast(name: string, data: unknown): void {
    const body = encode(data, 'data')
    this.#position?.socket.broadcast(this.#position.id, checkName(name), body)
  }

  close(): void {
    this.#closing.abort()
  }

  async *[Symbol.asyncIterator]() {
    for (;;) {
      const { broadcast, error } = (await this.#inbox.take(this.#signal)) ?? {}
      if (broadcast !== undefined) yield broadcast as never
      else {
        // A later reader must not wait either.
        this.#inbox.push({ error })
        if (error !== undefined) throw error
        return
      }
    }
  }
}

/** Returns undefined if the message has nothing new. After a reconnect, a node sends all chunks again. */
function merge(known: StreamUpdate | undefined, message: ChunksMessage): StreamUpdate | undefined {
  const { id, attempt, from, chunks, isDone } = message
  const first = { id, attempt, chunks, skipped: from, isDone }
  if (known === undefined || known.attempt < attempt) return first
  if (known.attempt > attempt || known.isDone) return undefined
  const end = known.skipped + known.chunks.length
  if (from > end) return first
  const added = chunks.slice(end - from)
  if (added.length === 0 && !isDone) return undefined
  return { ...known, chunks: [...known.chunks, ...added], isDone }
}

function methods(run: (name: string, input: unknown) => unknown): never {
  // `await` looks for `then`.
  const get = (_: object, name: string | symbol) =>
    typeof name === 'string' && name !== 'then' ? (input: unknown) => run(name, input) : undefined
  return new Proxy({}, { get }) as never
}

/** A node closes the socket after a malformed message, so whatever would make one is rejected here. */
function requestOf(type: string, kind: string, key: string, name = '', input?: unknown): Request {
  const error = checkActorKey(key)
  if (error !== undefined) throw invalid(error)
  const header = { type, kind: checkName(kind), key, name: checkName(name) }
  return { header, body: encode(input, 'input') }
}

function checkName(name: string): string {
  if (typeof name === 'string' && name.length <= MAX_NAME_LENGTH && /^[!-~]*$/.test(name))
    return name
  throw invalid(`a kind or a name has at most ${MAX_NAME_LENGTH} letters, digits and hyphens`)
}

function encode(value: unknown, what: string): string {
  try {
    const text = strictJson(value, what)
    const error = checkSize(`the ${what}`, text, MAX_INPUT_BYTES)
    if (error !== undefined) throw new RangeError(error)
    return text
  } catch (error) {
    throw invalid((error as Error).message)
  }
}
