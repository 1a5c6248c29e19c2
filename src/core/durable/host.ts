/**
 * What the rules in this folder need from the host that runs an actor. The rules are pure, so the clock, users' code,
 * running effects and connected clients are behind these interfaces. `src/actors/durable/host` implements them.
 */

import type { KeyText } from '../../base/bytes.ts'
import type { Mark } from '../../base/marks.ts'
import type { AccessRequest, Decision } from './end-users.ts'
import type { GcWatermarks } from './gc-watermarks.ts'
import type { KeptHistory } from './history.ts'
import type { RunEntry } from './history-entry.ts'
import type { HandlerRun, Invocation, Observed } from './invocation.ts'
import type { DurableLimits } from './limits.ts'
import type { Interruption } from './lost-attempts.ts'
import type { Rejected, WaitChange } from './outcomes.ts'
import type { RunIdentity } from './preconditions.ts'
import type { PendingTimer, Task } from './record.ts'
import type { SavedValues } from './saved.ts'
import type { LeasedTask } from './task-queues.ts'
import type { ActorTransaction, StateChange } from './transaction.ts'
import type { ActorCall, ActorId, ClientIdentity } from './types.ts'

export interface ActorHost {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /** The cluster time at which this host began to serve its region. */
  readonly openedMs: number
  /** The cluster time of the region's last restore or forced recovery, if it has had one. */
  readonly recoveredMs: number | undefined
  /** The region's GC watermarks, as committed. */
  readonly gc: GcWatermarks
  readonly limits: DurableLimits
  readonly kinds: KindSettings
  readonly handlers: HandlerRunner
  readonly attempts: AttemptTracker
  readonly usage: UserBudgets
  readonly subscriptions: SubscriptionHooks | undefined
  /** Tells whether the formats of this cluster version may be written. */
  hasClusterVersion(version: number): boolean
  /** Tells whether the thread's current time slice has room for another handler. */
  hasTime(): boolean
  /** Returns a hash of a call's handler and input. */
  checksumOf(call: Pick<ActorCall, 'handler' | 'input'>): string
  /** Tells the simulator that a rare path was reached. */
  mark(name: Mark): void
}

/** Looks up what the deployed code declares about each kind of actor. */
export interface KindSettings {
  /** Returns for how long this thread has had its code, or 0 if that code is known to be out of date. */
  codeAgeMs(): number
  isWorkflow(kind: string): boolean
  /** Returns the options of the kind's history, or undefined if it keeps none. */
  historyOf(kind: string): KeptHistory | undefined
  /** Returns the name of the effect whose results go to this handler. */
  effectNameOf(kind: string, resultHandler: string): string
  /** Returns the version of the kind's definition, if that has the `iam` option. */
  iamVersion(kind: string): number | undefined
  /** Returns the delay before a handler that has thrown so many times runs again, or undefined after its last attempt. */
  retryDelayMs(kind: string, attempts: number): number | undefined
  /** Returns when a repeating timer runs next, or undefined if its schedule has ended. */
  nextDueMs(timer: PendingTimer): number | undefined
}

/** Runs users' code within a transaction. */
export interface HandlerRunner {
  /** Runs a handler, which changes the state and the rows in place. The caller keeps those changes or rolls them back. */
  invoke(tx: ActorTransaction, invocation: Invocation): HandlerRun
  /** Asks the kind's `authorize` function about an end user's request. It changes nothing. */
  authorize(tx: ActorTransaction, request: AccessRequest): Decision
  /** Makes the history's entry for a handler that has just run, before its changes are kept or rolled back. */
  describe(
    tx: ActorTransaction,
    invocation: Invocation,
    run: HandlerRun,
    kept: KeptHistory,
  ): RunEntry
  /** Returns the current state of a workflow's run, which may be newer than the text in its record. */
  runStateOf(tx: ActorTransaction): RunIdentity
  /** Counts and logs what became of a handler for which no client waits. Call it after the commit. */
  observe(invocation: Invocation, outcome: Observed): void
}

/** The answer to a request for the next attempt of an effect. */
export type Reservation =
  /** The attempt starts after the commit. `task` has its lease, and must be stored. */
  | { readonly type: 'reserved'; readonly task: Task }
  /** This thread still runs the previous attempt. `task` has a longer lease for it. */
  | { readonly type: 'running'; readonly task: Task }
  /** No permit or worker is free. The backlog will dispatch the actor when there is one. */
  | { readonly type: 'blocked' }
  /** Too many attempts were lost with their processes. */
  | { readonly type: 'exhausted' }
  /** The deployed code cannot run the effect. With `failsEffect`, that ends as a failed result instead of a dead letter. */
  | { readonly type: 'no-code'; readonly reason: string; readonly failsEffect: boolean }

/** Reserves a permit or a worker for the next attempt of an effect. The reservation is given back unless the transaction commits. */
export type Reserve = (
  tx: ActorTransaction,
  actor: ActorId,
  task: Task,
  saved?: SavedValues,
) => Reservation

/** Connects the stored tasks of effects to their attempts, which run on this thread or in workers. */
export interface AttemptTracker {
  readonly reserve: Reserve
  /** Counts and logs, after the commit, that a worker's attempt has ended without a result. */
  onInterrupted(tx: ActorTransaction, actor: ActorId, task: LeasedTask, end: Interruption): void
}

/** Limits the time and the storage that each end user takes. */
export interface UserBudgets {
  /** Returns a refusal if the call's user has no time left. */
  checkTime(call: Pick<ActorCall, 'input'> & ClientIdentity): Rejected | undefined
  /** Charges a user for storing so many bytes for so long. Returns false if that exceeds the user's budget. */
  store(user: string, bytes: number, ttlMs: number): boolean
}

/** Tells the clients that have subscribed to an actor about its changes. */
export interface SubscriptionHooks {
  /** Removes the end users whom the previous change has shut out, before another change can admit them again. */
  checkBeforeChange(tx: ActorTransaction): void
  /** Is called when a transaction that has changed the state commits into its batch. */
  onChange(tx: ActorTransaction, change: StateChange): void
  /** Is called once it is durable that a client's wait has begun or ended. */
  onWait(actor: KeyText, change: WaitChange): void
}
