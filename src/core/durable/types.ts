/** The domain types of durable actors. Inputs, replies and states are JSON text. */

import type { IdempotencyKey } from '../flaredb/region/types.ts'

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
}

/** What a handler did with a call. A retry gets the same result. */
export type CallResult =
  /** `reply` is empty if the handler returned nothing. */
  | { readonly type: 'returned'; readonly reply: string }
  /** The handler threw, or left a state that does not match its schema. Nothing has changed. */
  | { readonly type: 'threw'; readonly name: string; readonly message: string }

/** Why a call has no result. It may have been applied only after `undetermined`. */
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

export interface ActorProblem {
  readonly code: ActorErrorCode
  /** A message for the user. */
  readonly text: string
}

export type ActorOutcome<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: ActorProblem }

/** The committed state of an actor. */
export interface ActorSnapshot {
  readonly state: string
  readonly stateVersion: number
  readonly timers: readonly { readonly name: string; readonly id: string; readonly dueMs: number }[]
  /** Messages that are not known to have been applied, oldest first. */
  readonly outbox: readonly { readonly to: ActorId; readonly handler: string }[]
  /** The latest messages and timers whose handler threw, oldest first. */
  readonly failures: readonly {
    readonly handler: string
    readonly input: string
    readonly message: string
    readonly atMs: number
  }[]
  /** The collections that have had rows, with their present number. */
  readonly collections: readonly { readonly name: string; readonly count: number }[]
  /** The selected rows, if any. */
  readonly page?: string
}

export interface InspectRequest extends ActorId {
  /** `after` is a key as JSON, or empty. */
  readonly rows?: { collection: string; after: string; limit: number } | undefined
}

/** Selects among the keys of a kind. */
export interface ListOptions {
  /** Only keys that start with this. */
  readonly prefix?: string | undefined
  /** Only keys above this one. */
  readonly after?: string | undefined
}

/** How IAM guards a kind of actor whose keys are `ORG/PROJECT/NAME`. */
export interface ActorIam<HandlerName extends string = string> {
  /** An actor is the resource `RESOURCE/NAME` in its project. Default: the kind. */
  readonly resource?: string
  /** The action that `inspect` and `list` require, such as `compute:vm:get`. */
  readonly read: string
  /** The action that a call of each handler requires. The other handlers accept only messages. */
  readonly actions: { readonly [Name in HandlerName]?: string }
}

export interface ActorPage {
  readonly keys: readonly string[]
  readonly more: boolean
}

/** Names the code that is about to run. `handler` is the name of a handler or of a timer. */
export interface UserCodeLabel extends ActorId {
  readonly handler: string
  /** The input as JSON, or a timer's ID. It tells the call that got stuck from other calls. */
  readonly input?: string
}

/**
 * Calls `run`, which runs one handler or timer together with its migrations and schemas. If this
 * function throws, with or without calling `run`, the effect is that of a handler that throws.
 */
export type RunUserCode = <T>(label: UserCodeLabel, run: () => T) => T
