/** How the client reaches a cluster: over gRPC, over a WebSocket, or inside the simulator. It neither retries nor orders. */

import { parseJson } from '../../base/json.ts'
import type { Result } from '../../base/result.ts'
import type {
  AttachRequest,
  ClientPush,
  Replies,
  RequestName,
  Requests,
  ServiceProblem,
} from '../../core/durable/operations.ts'
import type { CallAnswer, Exception } from '../../core/durable/types.ts'

export interface Thrown {
  readonly name: string
  readonly message: string
  /** Only of an `ApplicationError`. */
  readonly code?: string
  readonly data?: unknown
}

export interface Problem {
  readonly code: ServiceProblem['code'] | 'threw'
  readonly text: string
  readonly thrown?: Thrown | undefined
}

export type TransportOutcome<T> = Result<T, Problem>

/** A handler's exception is a problem. */
export interface TransportReplies extends Omit<Replies, 'call'> {
  call: { readonly reply: unknown } | { readonly wait: string }
}

/** A `ClientPush` with its value. `error` is the last one. */
export type Message =
  | { readonly type: 'events' | 'value' | 'broadcast' | 'chunks'; readonly data?: unknown }
  | { readonly type: 'error'; readonly problem: Problem }
  | { readonly type: 'refused'; readonly problem: Problem }

export interface OpenSubscription {
  /** `data` is JSON text. */
  broadcast(name: string, data: string): void
  /** No message follows. */
  close(): void
}

/** Times are in milliseconds. */
export interface ClientClock {
  /** Monotonic. */
  nowMs(): number
  /** Returns a function that cancels the timer. */
  after(ms: number, callback: () => void): () => void
  /** In [0, 1). */
  random(): number
}

export interface ActorTransport {
  readonly clock: ClientClock
  /** All that is open has then failed with `CLOSED`, or as undetermined. */
  readonly isClosed: boolean
  /** Makes one attempt at one node, within `leftMs`. Requests leave in the order of these calls. It never rejects. */
  request<Name extends RequestName>(
    name: Name,
    request: Requests[Name],
    leftMs: number,
  ): Promise<TransportOutcome<TransportReplies[Name]>>
  /** No message comes before it has returned. */
  attach(request: AttachRequest, onMessage: (message: Message) => void): OpenSubscription
}

/** Fails over from a node that is paused or partitioned. */
export const ATTEMPT_MS = 4000

export const CLOSED: Problem = { code: 'invalid', text: 'the client is closed' }

/** A longer delay would overflow, and end at once. */
const MAX_DELAY_MS = 2 ** 31 - 1

export const SYSTEM_CLOCK: ClientClock = {
  nowMs: () => performance.now(),
  after(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, MAX_DELAY_MS))
    return () => clearTimeout(timer)
  },
  random: () => Math.random(),
}

function thrownBy({ name, message, code, data = '' }: Exception): Problem {
  const thrown = { name, message, ...(code && { code, data: parseJson(data) }) }
  return { code: 'threw', text: message, thrown }
}

/** For the transports that get values as text. */
export function decodeAnswer(answer: CallAnswer): TransportOutcome<TransportReplies['call']> {
  if (answer.type === 'threw') return { ok: false, problem: thrownBy(answer) }
  if (answer.type === 'deferred') return { ok: true, value: { wait: answer.wait } }
  return { ok: true, value: { reply: parseJson(answer.reply) } }
}

/** Likewise. */
export function decodePush(push: ClientPush): Message {
  if (push.type === 'threw') return { type: 'error', problem: thrownBy(push) }
  if ('problem' in push)
    return { type: push.type === 'ended' ? 'error' : 'refused', problem: push.problem }
  if (push.type !== 'events') return { type: push.type, data: parseJson(push.data) }
  const events = push.page.events.map((event) => ({ ...event, data: parseJson(event.data) }))
  return { type: 'events', data: { events, last: push.page.last } }
}
