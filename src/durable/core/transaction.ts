/**
 * An `ActorTransaction` is one atomic change of one durable actor, such as applying a call, a
 * message or a timer. It owns everything that the change touches: the actor's record, its other
 * rows, its parsed state, and the side effects that must wait until the change is durable.
 *
 *     executor ── begin ──▶ ActorTransaction ── commit ──▶ batch ──▶ region
 *
 * Code within a transaction reads and writes as if all rows were in memory, and never commits. If
 * it reads a row that is not loaded, the read throws `ROWS_MISSING`. The `Transactor` then discards
 * the transaction, and the executor loads the row and runs the work again. A row that is not loaded
 * can therefore not be mistaken for one that does not exist.
 *
 * "Commit" has two stages. A transaction commits into a `Batch`, and later transactions see its
 * changes at once. The batch then commits to the region, which can still fail. Side effects wait
 * for that second stage.
 *
 * This file declares all that code within a transaction can use. `open-transaction.ts` implements
 * the transaction itself.
 */

import type { Bytes, KeyText } from '../../base/bytes.ts'
import type { Mark } from '../../base/marks.ts'
import type { AccessRequest, Decision } from './end-users.ts'
import type { KeptHistory, RunEntry } from './history-entry.ts'
import type { HandlerRun, Invocation, Observed } from './invocation.ts'
import type { DurableLimits } from './limits.ts'
import type { Interruption } from './lost-attempts.ts'
import type { Rejected, WaitChange } from './outcomes.ts'
import type { RunIdentity } from './preconditions.ts'
import type { ActorRecord, PendingTimer, Task } from './record.ts'
import type { KindTraits } from './roles.ts'
import type { RowCache, RowScan } from './row-cache.ts'
import type { Broadcast } from './subscriptions.ts'
import type { LeasedTask } from './task-queues.ts'
import type { TaskRows } from './tasks.ts'
import type { ActorCall, ActorId, ClientIdentity, SavedValues } from './types.ts'

export interface ActorTransaction<Actor extends TransactedActor = TransactedActor> {
  /**
   * The actor's record with the changes so far. Records are immutable, so a change replaces this
   * one.
   */
  record: ActorRecord
  /** The actor's other rows, with the changes so far. */
  readonly rows: TransactionRows
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /**
   * Set this if the change adds work or data. Other changes only finish earlier work, and are
   * committed even on a full disk.
   */
  needsSpace: boolean
  readonly host: ActorHost
  readonly work: Work<Actor>
  /** Replaces some fields of the record. */
  update(fields: Partial<ActorRecord>): void
  /**
   * Writes a row that no transaction reads, such as an event, so that it takes no space in the
   * cache. Undefined deletes the row.
   */
  writeBlind(row: KeyText, value: Bytes | undefined, ttlMs?: number): void
  /**
   * Calls `onCommit` once the change is durable. If the transaction is discarded or its batch
   * fails, it calls `onAbort` instead, which gives back whatever was reserved for `onCommit`.
   */
  afterCommit(onCommit: () => void, onAbort?: () => void): void
  /**
   * Keeps what the latest handler has done to the parsed state. Without this call, the commit
   * undoes it.
   */
  keepState(change: StateChange): void
  savepoint(): Savepoint
  /**
   * Undoes everything since the savepoint. The parsed state has one undo log, so the savepoint must
   * precede the transaction's handler.
   */
  rollBackTo(savepoint: Savepoint): void
  /**
   * Lets `read` go on after a miss, so that one load fetches all the rows that it needs. Its result
   * is returned only if it has missed none. Users' code runs like this too, because it could catch
   * the exception of a miss.
   */
  readTogether<T>(read: (rows: ActorRows) => T): T
  /**
   * Reads for each of several independent items. A miss ends only that item's reading, and one load
   * then serves all of them.
   */
  readEach<T>(items: Iterable<T>, read: (item: T) => void): void
  /**
   * Returns the result of `read`, or undefined if it needs rows that are not loaded. Those rows are
   * not requested.
   */
  readIfLoaded<T>(read: () => T): T | undefined
  /**
   * Runs code only to have its rows loaded. A handler is told that it has missed rows, so that it
   * keeps nothing in its memory.
   */
  rehearse(run: (rows: ActorRows) => void): void
}

/**
 * An actor in a host's memory. A batch changes it in place, so it must be reloaded if the commit
 * fails.
 */
export interface LoadedActor {
  readonly row: KeyText
  record: ActorRecord
  /** The parsed state. While a batch is open, it is newer than `record.state`. */
  readonly state: ParsedState | undefined
}

export interface ParsedState {
  /** An upper bound on the size of the state's JSON text. */
  readonly bytes: number
  /** Returns the state's JSON text, or undefined if the record has that text already. */
  takeText(): string | undefined
}

/** An actor in a host's memory, as far as a transaction uses it. */
export interface TransactedActor extends LoadedActor {
  state: (ParsedState & { commit(): void; rollback(): void }) | undefined
  /**
   * The cache of the actor's rows. It is created on first use, because many actors have only a
   * record.
   */
  readonly rows: RowCache
  /** The same cache, or undefined if it has not been created. */
  readonly usedRows: RowCache | undefined
}

/**
 * The time and the random numbers that a handler saw before it missed rows. Its rerun gets the
 * same, so that it needs the same rows.
 */
export interface Rerun {
  readonly nowMs: number
  readonly random: number[]
  /** How often the handler has run so far. */
  runs: number
}

/** The part of a work item that outlasts its discarded transactions. */
export interface Work<Actor extends TransactedActor = TransactedActor> {
  readonly actor: Actor
  rerun: Rerun | undefined
}

/** A point within a transaction to which it can roll back, as in SQL. */
export interface Savepoint {
  readonly record: ActorRecord
  readonly rowChanges: number
  readonly blindWrites: number
  readonly sideEffects: number
}

/** A change of the state that the actor's subscribers must learn of. */
export interface StateChange {
  readonly before: ActorRecord
  readonly broadcasts: readonly Broadcast[]
}

/** The rows of one actor, other than its record. */
export interface ActorRows extends TaskRows {
  /** Visits up to `scan.limit` rows in order. */
  scan(scan: RowScan, visit: (key: KeyText, value: Bytes) => void): void
}

export interface TransactionRows extends ActorRows {
  /**
   * Returns the first rows of a range, as many as are loaded. Only an empty result means that the
   * range has ended. A cleanup uses this, because `scan.limit` large rows might not fit in memory
   * together.
   */
  firstPage(scan: RowScan): { readonly key: KeyText; readonly value: Bytes }[]
}

/**
 * What a transaction gets from the host that runs its actor. The rules in this folder are pure, so
 * the clock, users' code, running effects and connected clients are behind this interface.
 * `src/durable/actors/host/environment.ts` implements it.
 */
export interface ActorHost {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /** The cluster time at which this host began to serve its region. */
  readonly openedMs: number
  /** The cluster time of the region's last restore or forced recovery, if it has had one. */
  readonly recoveredMs: number | undefined
  /** Tells whether the formats of a cluster version may be written. */
  hasClusterVersion(version: number): boolean
  /** The region's GC watermarks, as committed. See `gc-watermarks.ts`. */
  readonly gc: {
    readonly counters: { readonly promiseMs: number; readonly messagesMs: number }
    readonly lastMessage: number
  }
  readonly limits: DurableLimits
  readonly kinds: KindSettings
  readonly handlers: HandlerRunner
  readonly attempts: AttemptTracker
  readonly usage: UserBudgets
  readonly subscriptions: SubscriptionHooks | undefined
  /** Tells whether the thread's current time slice has room for another handler. */
  hasTime(): boolean
  /** Returns a hash of a call's handler and input. */
  checksumOf(call: Pick<ActorCall, 'handler' | 'input'>): string
  /** Tells the simulator that a rare path was reached. */
  mark(name: Mark): void
}

/** Looks up what the deployed code declares about each kind of actor. */
export interface KindSettings {
  /**
   * Returns for how long this thread has had its code, or 0 if that code is known to be out of
   * date.
   */
  codeAgeMs(): number
  traitsOf(kind: string): KindTraits
  /** Returns the options of the kind's history, or undefined if it keeps none. */
  historyOf(kind: string): KeptHistory | undefined
  /** Returns the name of the effect whose results go to this handler. */
  effectNameOf(kind: string, resultHandler: string): string
  /** Returns the version of the kind's definition, if that has the `iam` option. */
  iamVersion(kind: string): number | undefined
  /**
   * Returns the delay before a handler that has thrown so many times runs again, or undefined after
   * its last attempt.
   */
  retryDelayMs(kind: string, attempts: number): number | undefined
  /** Returns when a repeating timer runs next, or undefined if its schedule has ended. */
  nextDueMs(timer: PendingTimer): number | undefined
}

/** Runs users' code within a transaction. */
export interface HandlerRunner {
  /**
   * Runs a handler, which changes the state and the rows in place. The caller keeps those changes
   * or rolls them back.
   */
  invoke(tx: ActorTransaction, invocation: Invocation): HandlerRun
  /** Asks the kind's `authorize` function about an end user's request. It changes nothing. */
  authorize(tx: ActorTransaction, request: AccessRequest): Decision
  /**
   * Makes the history's entry for a handler that has just run, before its changes are kept or
   * rolled back.
   */
  describe(
    tx: ActorTransaction,
    invocation: Invocation,
    run: HandlerRun,
    kept: KeptHistory,
  ): RunEntry
  /**
   * Returns the current state of a workflow's run, which may be newer than the text in its record.
   */
  runStateOf(tx: ActorTransaction): RunIdentity
  /**
   * Counts and logs what became of a handler for which no client waits. Call it after the commit.
   */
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
  /**
   * The deployed code cannot run the effect. With `failsEffect`, that ends as a failed result
   * instead of a dead letter.
   */
  | { readonly type: 'no-code'; readonly reason: string; readonly failsEffect: boolean }

/**
 * Reserves a permit or a worker for the next attempt of an effect. The reservation is given back
 * unless the transaction commits.
 */
export type Reserve = (
  tx: ActorTransaction,
  actor: ActorId,
  task: Task,
  saved?: SavedValues,
) => Reservation

/**
 * Connects the stored tasks of effects to their attempts, which run on this thread or in workers.
 */
export interface AttemptTracker {
  readonly reserve: Reserve
  /** Counts and logs, after the commit, that a worker's attempt has ended without a result. */
  onInterrupted(tx: ActorTransaction, actor: ActorId, task: LeasedTask, end: Interruption): void
}

/** Limits the time and the storage that each end user takes. */
export interface UserBudgets {
  /** Returns a refusal if the call's user has no time left. */
  checkTime(call: Pick<ActorCall, 'input'> & ClientIdentity): Rejected | undefined
  /**
   * Charges a user for storing so many bytes for so long. Returns false if that exceeds the user's
   * budget.
   */
  store(user: string, bytes: number, ttlMs: number): boolean
}

/** Tells the clients that have subscribed to an actor about its changes. */
export interface SubscriptionHooks {
  /**
   * Removes the end users whom the previous change has shut out, before another change can admit
   * them again.
   */
  checkBeforeChange(tx: ActorTransaction): void
  /** Is called when a transaction that has changed the state commits into its batch. */
  onChange(tx: ActorTransaction, change: StateChange): void
  /** Is called once it is durable that a client's wait has begun or ended. */
  onWait(actor: KeyText, change: WaitChange): void
}
