/** The domain types of durable actors. Inputs, replies and states are JSON text. */

import type { Result } from '../../base/result.ts'
import type { IdempotencyKey, Timestamp } from '../flaredb/region/types.ts'
import type { Cause } from './causes.ts'

export interface ActorId {
  readonly kind: string
  readonly key: string
}

export interface ActorCall {
  readonly actor: ActorId
  readonly handler: string
  /** Empty for no input. */
  readonly input: string
  /** Calls to one actor with the same session and sequence number are applied once. */
  readonly id: IdempotencyKey
  /** Chosen by the caller. Calls with the same key are applied once, also in different sessions. */
  readonly idempotencyKey?: string | undefined
  /** The caller's span, as a W3C header. */
  readonly traceparent?: string | undefined
  /** Without it, the call may pass the other calls of its client. */
  readonly order?: CallOrder | undefined
  /** The ID of this call's wait. The request then only gives that up, and never runs the handler. */
  readonly withdraws?: string | undefined
}

/** Where a call stands among its client's calls to the actor. A repeated call has a new place, and its old `id`. */
export interface CallOrder {
  readonly session: Timestamp
  readonly sequence: number
  /** For each handler, the latest earlier call that is open, and the latest that was given up and not passed yet. */
  readonly earlier: readonly EarlierCall[]
}

/** It names its handler, because a client does not know which are queries, and those hold back nothing. */
export interface EarlierCall {
  readonly handler: string
  readonly sequence: number
  readonly isGivenUp: boolean
}

/** A user of your application, as the token of its identity provider says. */
export interface EndUser {
  /** The token's `sub`. */
  readonly id: string
  readonly claims: Readonly<Record<string, unknown>>
}

/** An end user on its way to a host. Its claims are JSON text. */
export interface VerifiedUser {
  readonly id: string
  readonly claims: string
}

/** Who has sent a request. At most one is set. */
export interface ClientIdentity {
  readonly principal?: string | undefined
  readonly user?: VerifiedUser | undefined
}

/** What an end user asks of an actor. Watching a query counts as calling it. `input` has not been checked against its schema yet. */
export type Operation =
  | { readonly type: 'call'; readonly name: string; readonly input: unknown }
  | { readonly type: 'subscribe' | 'connect' }
  /** `name` is that of the broadcast, or of the effect. */
  | { readonly type: 'broadcast' | 'stream'; readonly name: string }

/** A client that has joined an actor. */
export interface Connection {
  /** Unique in the cluster. A client that reconnects gets another. */
  readonly id: string
  /** With the claims that it had when it connected. */
  readonly user?: EndUser | undefined
  readonly principal?: string | undefined
}

/** Who has caused a handler to run. All are undefined for a timer, an effect's result and `onDisconnect`. */
export interface DurableCaller {
  /** The client that IAM has authenticated, such as `user/ada`. Undefined with `access: open`. */
  readonly principal?: string | undefined
  /** The end user that `authorize` has admitted. */
  readonly user?: EndUser | undefined
  /** The actor that has sent the message, the request or the reply. */
  readonly actor?: ActorId | undefined
}

/** The delay doubles with each attempt. A random part of it, up to half, is left out. */
export interface RetryOptions {
  /** Including the first. */
  readonly attempts?: number
  readonly backoffMs?: number
  readonly maxBackoffMs?: number
}

export interface Exception {
  readonly name: string
  readonly message: string
  /** Only of an `ApplicationError`. */
  readonly code?: string | undefined
  readonly data?: string | undefined
}

/** Why an effect or a request has no value. */
export interface ResultError {
  /**
   * `invalid-output`: the effect has ended, but what it returned cannot be stored. It is not run again.
   * `withdrawn`: the receiver had deferred the request, and has ended that after `context.withdraw`.
   */
  readonly reason: 'threw' | 'timeout' | 'cancelled' | 'invalid-output' | 'withdrawn'
  readonly message: string
  /** Only of an `ApplicationError`. */
  readonly code?: string
  readonly data?: unknown
  /** The work may have been done, or may still be done. A timeout does not prove otherwise. */
  readonly isUndetermined: boolean
  /** What was thrown, and then what has caused that. */
  readonly causes?: readonly Cause[]
}

/** What a handler did with a call. A retry gets the same result. */
export type CallResult =
  /** `reply` is empty if the handler returned nothing. */
  | { readonly type: 'returned'; readonly reply: string }
  /** The handler threw, or left a state that does not match its schema. Nothing has changed. */
  | ({ readonly type: 'threw' } & Exception)

/** The handler has returned, but has deferred its reply. `wait` is the ID by which the client gets that. */
export type Deferred = { readonly type: 'deferred'; readonly wait: string }

export type CallAnswer = CallResult | Deferred

/** How an attempt of an effect has ended. */
export type AttemptResult =
  | Extract<CallResult, { type: 'returned' }>
  /** `causes` is JSON text. */
  | ({ readonly type: 'threw'; readonly causes?: string | undefined } & Exception)
  | { readonly type: 'invalid-output'; readonly message: string }

/** Why a call has no result. Its handler may have run only after `undetermined` and `withdrawn`. */
export type ActorErrorCode =
  /** No node that could serve the call was reached before the deadline. */
  | 'unavailable'
  | 'undetermined'
  | 'overloaded'
  /** The disk is full, or the namespace has reached its quota. */
  | 'no-space'
  /** There is no such kind or handler. */
  | 'not-found'
  /** The key or the input is invalid. */
  | 'invalid'
  /** The stored state is newer than this code, or its migration failed. */
  | 'incompatible'
  /** The actor has evicted this session's results. This attempt was not applied; an earlier one may have been. */
  | 'session-expired'
  /** The idempotency key was used for another handler or input. */
  | 'key-reused'
  /** The event that a subscriber needs next is no longer kept. */
  | 'fell-behind'
  /** The kind's `authorize` does not admit this end user. */
  | 'denied'
  /** An earlier call of this client has not been applied yet. */
  | 'early'
  /** The handler has deferred its reply, and the wait for that was given up. */
  | 'withdrawn'

export interface ActorProblem {
  readonly code: ActorErrorCode
  /** A message for the user. */
  readonly text: string
}

export type ActorOutcome<T> = Result<T, ActorProblem>

/** The committed state of an actor. */
export interface ActorSnapshot {
  readonly state: string
  readonly stateVersion: number
  readonly timers: readonly {
    readonly name: string
    readonly id: string
    readonly dueMs: number
    /** Empty, or an interval in milliseconds, or a time zone and a cron expression. */
    readonly repeat: string
    /** The runs that have thrown. */
    readonly attempts: number
  }[]
  /** Messages that are not known to have been applied, oldest first. */
  readonly outbox: readonly { readonly to: ActorId; readonly handler: string }[]
  /** The latest unexpected exception of each handler, oldest first. That of a call has no input. */
  readonly failures: readonly {
    readonly handler: string
    readonly input: string
    readonly message: string
    readonly stack: string
    readonly atMs: number
  }[]
  /** The number of effects and requests without a result, and of handlers that wait for a retry. */
  readonly tasks: number
  readonly deadLetters: number
  /** The number of the last event, or 0. */
  readonly lastEvent: number
  /** The collections that have had rows, with their present number. */
  readonly collections: readonly { readonly name: string; readonly count: number }[]
  /** The selected rows, if any. */
  readonly page?: string
}

export interface InspectRequest extends ActorId {
  /** `after` is a key as JSON, or empty. */
  readonly rows?: { collection: string; after: string; limit: number } | undefined
}

export interface SubscribeRequest extends ActorId {
  /** Default: the actor's last event. */
  readonly after?: number | undefined
  /** `after` is from an earlier stream, so 0 does not stand for the start of the actor's present life. */
  readonly isResumed?: boolean | undefined
}

/** Consecutive events of one actor. */
export interface EventPage {
  readonly events: readonly {
    readonly number: number
    readonly name: string
    readonly data: string
  }[]
  /** The `after` with which to continue. */
  readonly last: number
}

/** Selects among the keys of a kind. */
export interface ListOptions {
  /** Only keys that start with this. */
  readonly prefix?: string | undefined
  /** Only keys above this one. */
  readonly after?: string | undefined
  readonly withDeadLetters?: boolean | undefined
}

export interface PageOptions extends ListOptions {
  /** Empty for the first page. With it, a page may be empty although there are more. */
  readonly from?: string | undefined
}

/** How IAM guards a kind of actor whose keys are `ORG/PROJECT/NAME`. */
export interface ActorIam<HandlerName extends string = string> {
  /** An actor is the resource `RESOURCE/NAME` in its project. Default: the kind. */
  readonly resource?: string
  /** The action that `inspect`, `list` and `subscribe` require, such as `compute:vm:get`. */
  readonly read: string
  /** The action that a call of each handler requires. The other handlers accept only messages. */
  readonly actions: { readonly [Name in HandlerName]?: string }
}

/** Who can run a handler. Actors can send to `call` and `internal`, and clients can call `call` and `query`. */
export type HandlerRole = 'call' | 'query' | 'internal' | 'result'

/** The library whose handlers a kind has. */
export type KindRole = 'workflow' | 'limiter' | 'schedule'

export interface ActorPage {
  readonly keys: readonly string[]
  readonly more: boolean
  /** The `from` of the next page. */
  readonly next?: string | undefined
}

/** Names the code that is about to run. `handler` is the name of a handler or of a timer. */
export interface UserCodeLabel extends ActorId {
  readonly handler: string
  /** The input as JSON, or a timer's ID. It tells the call that got stuck from other calls. */
  readonly input?: string
  /** The ID of the end user whose request it serves. */
  readonly user?: string | undefined
  /** `handler` is the name of an effect, and this is its own function. */
  readonly isEffect?: boolean
}

/**
 * Calls `run`, which runs one handler or timer together with its migrations and schemas. If this
 * function throws, with or without calling `run`, the effect is that of a handler that throws.
 */
export type RunUserCode = <T>(label: UserCodeLabel, run: () => T) => T
