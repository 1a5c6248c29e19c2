/**
 * Describes one run of a user's handler: what caused it, and what it has done. `run.ts` applies the
 * result to the actor.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { CallAccess } from './iam.ts'
import type { CallOutcome, Missed, Rejected, Threw, WaitChange, Waiter } from './outcomes.ts'
import type { ActorRecord, Send } from './record.ts'
import type { Broadcast } from './subscriptions.ts'
import type { ActorCall, DurableCaller, Exception, Requester, UserCodeLabel } from './types.ts'

/** One run of a handler or timer. */
export interface Invocation extends UserCodeLabel {
  readonly input: string
  readonly source: 'call' | 'message' | 'request' | 'timer' | 'result' | 'connect'
  readonly caller: DurableCaller
  /** Is called if the handler looks at its caller. */
  readonly onCallerRead?: (() => void) | undefined
  readonly access?: CallAccess | undefined
  /** The session and sequence number, if the source is a call. */
  readonly id?: ActorCall['id'] | undefined
  /** Describes the waiting client, in case the handler defers its reply to a call. */
  readonly waiterOf?: (() => Waiter & { readonly hasKey: boolean }) | undefined
  /**
   * Returns a digest of the call's idempotency key, handler and input. Undefined without a key, and
   * for an end user.
   */
  readonly digestOf?: (() => string) | undefined
  /** When the timer was due, if the source is a timer. */
  readonly dueMs?: number | undefined
  /** Since when a message, a request or a task has been waiting. */
  readonly sinceMs?: number | undefined
  /** The ID of the task that runs, or of the requester's task. */
  readonly task?: number | undefined
  /** For the result of an effect, the ID under which the effect's saved values are stored. */
  readonly savedId?: number | undefined
  /** The trace context of the run's cause, if the cause was sampled. */
  readonly trace?: string | undefined
  /** True if the source is a repeating timer. */
  readonly isRepeating?: boolean | undefined
}

/**
 * What became of work for which no client waits. `dead` work has become a dead letter, and
 * `dropped` work did not run because its actor was deleted.
 */
export type Observed = CallOutcome | { readonly type: 'dead' } | { readonly type: 'dropped' }

/**
 * How a handler has ended. `returned` has changes to keep, whereas `answered` is the reply of a
 * query or a probe.
 */
export type InvocationResult =
  | {
      readonly type: 'returned'
      readonly reply: string
      /**
       * The record with the handler's timers, collections and tasks. Its `stateVersion` is 0 if the
       * handler has deleted its actor.
       */
      readonly record: ActorRecord
      readonly sends: readonly Send[]
      readonly events: readonly Bytes[]
      readonly broadcasts: readonly Broadcast[]
      /** The IDs of the handler's new effects, which are in no task index yet. */
      readonly effects: readonly number[]
      /** Set if the handler has left the reply to a later handler. */
      readonly deferred?: Requester | undefined
      readonly waits?: readonly WaitChange[]
      /** True if a result handler keeps the values that its effect has saved. */
      readonly keepsSaved?: boolean
      /** True if the history stays although the handler has deleted its actor. */
      readonly keepsHistory?: boolean
      /** An unexpected exception that the handler has caught. */
      readonly reported?: (Exception & { readonly stack: string }) | undefined
    }
  | { readonly type: 'answered'; readonly reply: string }
  | ((Threw | Rejected) & {
      readonly stack?: string
      /** If set, the caller gets only this ID instead of the error's details. */
      readonly errorId?: string
      /** The error's causes as JSON, for the reply to a request. */
      readonly causes?: string
    })
  | Missed

/** A run of a handler that has found all its rows. */
export interface HandlerRun {
  readonly result: Exclude<InvocationResult, Missed>
  readonly durationMs: number
  /**
   * The trace context to store with the work that the handler has started, if the run was sampled.
   */
  readonly trace?: string | undefined
  /**
   * Writes the handler's log lines, counters and span. Call it after the commit, if the run counts.
   */
  readonly publish?: (() => void) | undefined
}
