/** Describes one run of a user's handler: what caused it, and what it has done. `run.ts` applies the result to the actor. */

import type { Bytes } from '../../base/bytes.ts'
import type { Requester } from './deferred.ts'
import type { CallAccess } from './iam.ts'
import type { CallOutcome, Missed, Rejected, Threw, WaitChange, Waiter } from './outcomes.ts'
import type { ActorRecord, Send } from './record.ts'
import type { Broadcast } from './subscriptions.ts'
import type { ActorCall, DurableCaller, Exception, UserCodeLabel } from './types.ts'

/** One run of a handler or timer. */
export interface Invocation extends UserCodeLabel {
  readonly input: string
  readonly source: 'call' | 'message' | 'request' | 'timer' | 'result' | 'connect'
  readonly caller: DurableCaller
  /** Is called if the handler looks at its caller. */
  readonly onCallerRead?: (() => void) | undefined
  readonly access?: CallAccess | undefined
  /** Of a call. */
  readonly id?: ActorCall['id'] | undefined
  /** Of a call that may be deferred. */
  readonly waiterOf?: (() => Waiter & { readonly hasKey: boolean }) | undefined
  /** Of a call with an idempotency key. */
  readonly digestOf?: (() => string) | undefined
  /** Of a timer. */
  readonly dueMs?: number | undefined
  /** Since when a message, a request or a task has been waiting. */
  readonly sinceMs?: number | undefined
  /** The ID of the task that runs, or of the requester's task. */
  readonly task?: number | undefined
  /** The trace context of its cause, if that was sampled. */
  readonly trace?: string | undefined
  /** Of a timer. */
  readonly isRepeating?: boolean | undefined
}

/** `dead`: it has become a dead letter. `dropped`: it did not run, because its actor was deleted. */
export type Observed = CallOutcome | { readonly type: 'dead' } | { readonly type: 'dropped' }

export type InvocationResult =
  | {
      readonly type: 'returned'
      readonly reply: string
      /** With the handler's timers, collections and tasks. Its version is 0 if the handler has deleted its actor. */
      readonly record: ActorRecord
      readonly sends: readonly Send[]
      readonly events: readonly Bytes[]
      readonly broadcasts: readonly Broadcast[]
      /** The IDs of its new effects, which are in no queue yet. */
      readonly effects: readonly number[]
      /** A later handler replies to the request or the call. */
      readonly deferred?: Requester | undefined
      readonly waits?: readonly WaitChange[]
      /** Its effect's saved values stay. */
      readonly keepsSaved?: boolean
      /** Although it has deleted its actor. */
      readonly keepsHistory?: boolean
      /** An unexpected exception that it has caught. */
      readonly reported?: (Exception & { readonly stack: string }) | undefined
    }
  | { readonly type: 'answered'; readonly reply: string }
  | ((Threw | Rejected) & {
      readonly stack?: string
      /** The caller gets only this. */
      readonly errorId?: string
      /** For a request, as JSON. */
      readonly causes?: string
    })
  | Missed

/** A run of a handler that has found all its rows. */
export interface HandlerRun {
  readonly result: Exclude<InvocationResult, Missed>
  readonly durationMs: number
  /** The trace context to store with the work that the handler has started, if the run was sampled. */
  readonly trace?: string | undefined
  /** Writes the handler's log lines, counters and span. Call it after the commit, if the run counts. */
  readonly publish?: (() => void) | undefined
}
