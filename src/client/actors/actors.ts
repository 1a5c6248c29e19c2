/** The actors of a real cluster: the typed client, with its transport over gRPC. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { ServiceError } from '@grpc/grpc-js'
import type { SearchRequest } from '../../core/durable/indexes.ts'
import { inferListedRole } from '../../core/durable/inferred-role.ts'
import type {
  ActorCall,
  InspectRequest,
  ListOptions,
  SubscribeRequest,
} from '../../core/durable/types.ts'
import { timestamp } from '../../core/flaredb/region/types.ts'
import { resultOf, SESSION_BYTES, snapshotOf } from '../../formats/actors.ts'
import { ActorsDefinition } from '../../rpc/proto/plasma/v1/actors.ts'
import { type Endpoints, responsesOf, StreamSilent, type UnaryMethod } from '../endpoints.ts'
import { CallFailed } from '../failure.ts'
import { CallSender } from './call-sender.ts'
import { ActorClient, notApplied, withRetries } from './client.ts'
import { type ActorSelection, type ExportChunk, exportChunks } from './export.ts'
import type { ActorTransport, TransportOutcome, TransportProblem } from './transport.ts'

/** A kind of actor that a node has loaded. */
export interface LoadedKind {
  readonly kind: string
  readonly handlers: readonly string[]
  readonly indexes: readonly string[]
  /** `workflow`, `limiter`, or empty for any other kind. */
  readonly role: string
}

export class Actors extends ActorClient {
  readonly #transport: GrpcActorTransport
  readonly #timeoutMs: number

  constructor(endpoints: Endpoints, timeoutMs: number) {
    const transport = new GrpcActorTransport(endpoints)
    super(transport, { timeoutMs })
    this.#transport = transport
    this.#timeoutMs = timeoutMs
  }

  /** Lists the kinds that the responding node has loaded. */
  async kinds(): Promise<readonly LoadedKind[]> {
    const deadlineMs = this.#transport.nowMs() + this.#timeoutMs
    const outcome = await withRetries(this.#transport, deadlineMs, (timeoutMs) =>
      this.#transport.listKinds(timeoutMs),
    )
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }

  /** Yields the file of `plasma actor export` in pieces. It is whole only if no `ActorError` is thrown. */
  export(actors: readonly ActorSelection[]): AsyncGenerator<ExportChunk, void, void> {
    const selections = actors.map(({ kind, key, isPrefix = false }) => ({ kind, key, isPrefix }))
    return exportChunks(this.#transport, this.#timeoutMs, () =>
      this.#transport.stream(methods.export, { selections }),
    )
  }
}

const { fullName, methods } = ActorsDefinition

/** A node responds every 15 s. */
const SILENT_MS = 35_000
const CLOSED = { ok: false, problem: { code: 'invalid', text: 'the client is closed' } } as const

/** The session that the client sees is the signed session of the server, as one number. */
class GrpcActorTransport implements ActorTransport {
  readonly #endpoints: Endpoints
  readonly #calls: CallSender

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
    this.#calls = new CallSender(endpoints)
  }

  openSession(timeoutMs: number) {
    return this.#attempt(methods.openSession, {}, timeoutMs, ({ session }) =>
      timestamp(BigInt(`0x${Buffer.from(session).toString('hex')}`)),
    )
  }

  call(
    { actor, handler, input, id, idempotencyKey = '', traceparent }: ActorCall,
    timeoutMs: number,
  ) {
    const session = Buffer.from(id.session.toString(16).padStart(2 * SESSION_BYTES, '0'), 'hex')
    const numbers = { sequence: BigInt(id.sequence), ackedBelow: BigInt(id.ackedBelow) }
    const request = { ...actor, handler, input, session, idempotencyKey, traceparent, ...numbers }
    return outcomeOf(this.#calls.send(request, timeoutMs), resultOf)
  }

  inspect({ kind, key, rows }: InspectRequest, timeoutMs: number) {
    const request = { kind, key, rows }
    return this.#attempt(
      methods.inspect,
      request,
      timeoutMs,
      ({ actor }) => actor && snapshotOf(actor),
    )
  }

  list(kind: string, options: ListOptions, timeoutMs: number) {
    const { prefix = '', after, withDeadLetters = false } = options
    const request = { kind, prefix, after, withDeadLetters }
    return this.#attempt(methods.list, request, timeoutMs, (page) => page)
  }

  search(request: SearchRequest, timeoutMs: number) {
    return this.#attempt(methods.search, request, timeoutMs, (page) => page)
  }

  subscribe(request: SubscribeRequest, signal: AbortSignal | undefined) {
    return this.stream(methods.subscribe, request, signal)
  }

  /** It ends without a problem if the node is silent, or a new login is needed. */
  async *stream<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    signal?: AbortSignal,
  ): AsyncGenerator<TransportOutcome<Response>, void, void> {
    if (this.#endpoints.isClosed) return yield CLOSED
    const needsNewLogin = this.#endpoints.loginCheck()
    const { stream, failOver, failure } = this.#endpoints.stream(fullName, method, request)
    const cancel = (): void => stream.cancel()
    const unwatch = this.#endpoints.onClose(cancel)
    signal?.addEventListener('abort', cancel)
    try {
      for await (const value of responsesOf(stream, SILENT_MS)) yield { ok: true, value } as const
    } catch (error) {
      if (signal?.aborted) return
      if (this.#endpoints.isClosed) return yield CLOSED
      const failed = error instanceof StreamSilent ? undefined : failure(error as ServiceError)
      if (failed?.outcome !== 'refused') failOver()
      if (failed && !needsNewLogin(failed)) yield { ok: false, problem: problemOf(failed) } as const
    } finally {
      unwatch()
      signal?.removeEventListener('abort', cancel)
    }
  }

  listKinds(timeoutMs: number) {
    return this.#attempt(methods.listKinds, {}, timeoutMs, ({ kinds }) =>
      // A node of version 0.2 also lists its node-local kinds.
      kinds
        .filter(({ durable }) => durable)
        .map(({ durable: _, ...kind }) => ({
          ...kind,
          role: kind.role ?? inferListedRole(kind.handlers),
        })),
    )
  }

  nowMs(): number {
    return performance.now()
  }

  sleep(ms: number): Promise<void> {
    return sleep(ms)
  }

  #attempt<Request, Response, T>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    timeoutMs: number,
    convert: (response: Response) => T,
  ): Promise<TransportOutcome<T>> {
    return outcomeOf(this.#endpoints.attempt(fullName, method, request, timeoutMs), convert)
  }
}

async function outcomeOf<Response, T>(
  response: Promise<Response>,
  convert: (response: Response) => T,
): Promise<TransportOutcome<T>> {
  try {
    return { ok: true, value: convert(await response) }
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error
    return { ok: false, problem: problemOf(error) }
  }
}

const STATUS_TEXT = /^actor: ([a-z-]+): (.*)$/s

/** For rejections that come before the service sees the request. */
const CODES: Readonly<Record<string, TransportProblem['code']>> = {
  UNAUTHENTICATED: 'unauthenticated',
  PERMISSION_DENIED: 'denied',
  UNIMPLEMENTED: 'disabled',
}

function problemOf({ message, outcome, codeName }: CallFailed): TransportProblem {
  const [, code, text = message] = STATUS_TEXT.exec(message) ?? []
  if (code !== undefined) return { code: code as TransportProblem['code'], text }
  if (outcome === 'unknown') return { code: 'undetermined', text }
  if (outcome === 'refused') return { code: CODES[codeName] ?? 'invalid', text }
  return { code: codeName === 'RESOURCE_EXHAUSTED' ? 'overloaded' : 'unavailable', text }
}
