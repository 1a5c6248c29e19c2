/**
 * What a history says of an actor. Times are in Unix milliseconds. A long value is abbreviated with `…`, and
 * one that the kind omits is `(omitted)`.
 */

import type { Cause } from './causes.ts'
import type { ActorId } from './types.ts'

export type HistoryEntry = RunEntry | AttemptEntry

/** A run of a handler or a timer. One that has an `error` has changed nothing. */
export interface RunEntry {
  readonly type: 'run'
  readonly atMs: number
  readonly durationMs: number
  readonly source: 'call' | 'message' | 'request' | 'timer' | 'result' | 'connect'
  readonly handler: string
  /** That of a timer is its ID, and that of `$connect` or `$disconnect` has the `id` and the `user` of the connection. */
  readonly input?: unknown
  /** Empty for a timer, and for a client with `access: open`. */
  readonly from: {
    readonly actor?: ActorId | undefined
    readonly principal?: string | undefined
    readonly user?: string | undefined
    readonly effect?: string | undefined
  }
  /** The ID of the effect or the request whose result it takes, or of the requester's task. */
  readonly task?: number | undefined
  readonly reply?: unknown
  readonly error?: {
    readonly name: string
    readonly message: string
    readonly code?: string | undefined
    readonly stack?: string | undefined
  }
  readonly actions: readonly HistoryAction[]
}

/** An attempt of an effect, at its end. */
export interface AttemptEntry {
  readonly type: 'attempt'
  readonly atMs: number
  /** Undefined if the attempt was lost with its thread or node. */
  readonly durationMs?: number | undefined
  readonly effect: string
  readonly task: number
  /** From 1. */
  readonly attempt: number
  readonly error?: string | undefined
  /** What it has thrown, and then what has caused that. */
  readonly causes?: readonly Cause[] | undefined
}

/** Something that a run has done. A `path` is in the state, as in `cart.total`, or in a row, as in `items['a'].count`. */
export type HistoryAction =
  | { readonly type: 'change'; readonly path: string; before?: unknown; after?: unknown }
  | { readonly type: 'effect'; readonly name: string; input?: unknown; readonly task: number }
  | {
      readonly type: 'send' | 'request'
      readonly to: ActorId
      readonly handler: string
      readonly input?: unknown
      /** Of a request. */
      readonly task?: number | undefined
    }
  | { readonly type: 'reply' | 'probe'; readonly to: ActorId }
  | { readonly type: 'set-timer'; name: string; id: string; dueMs: number; repeats: boolean }
  | { readonly type: 'cancel-timer'; readonly name: string; readonly id: string }
  | { readonly type: 'emit'; readonly name: string; readonly data?: unknown }
  | { readonly type: 'broadcast'; name: string; data?: unknown; connection?: string | undefined }
  /** Of the effect or the request with this result handler. */
  | { readonly type: 'cancel'; readonly handler: string }
  | { readonly type: 'clear'; readonly collection: string }
  | { readonly type: 'migrate'; readonly from: number; readonly to: number }
  | { readonly type: 'delete' }
  /** Stands for those that did not fit. */
  | { readonly type: 'more' }

/** An entry as clients get it, with the text that `plasma actor history` and the simulator print for it. */
export type DescribedEntry = HistoryEntry & { readonly heading: string; readonly notes: string[] }

export interface HistoryOptions {
  /** How long an entry is kept. Default: 7 days. */
  readonly keepMs?: number
  /** For each actor. Beyond it, the older half of the entries is deleted. Default: 256 KiB; at most 64 MiB. */
  readonly keepBytes?: number
  /** The names of members, at any depth, and of handlers, timers, effects, events and collections, whose values are not kept. */
  readonly omit?: readonly string[]
  /** `problems` keeps only the attempts of effects that have failed, were repeated, or took a second or more. Default: `all`. */
  readonly only?: 'all' | 'problems'
}

export const HISTORY_DEFAULTS: Required<HistoryOptions> = {
  keepMs: 7 * 24 * 60 * 60 * 1000,
  keepBytes: 256 * 1024,
  omit: [],
  only: 'all',
}
