/** What clients can read of a run. Times are in Unix milliseconds. */

import type { ActorId, Cause } from 'plasma-cluster/actors'

/** The name of the error that a run reports when a step has parked it. */
export const STEP_FAULT = 'StepFault'

export interface RunError {
  readonly message: string
  /** Of the `ApplicationError` that has ended the run. */
  readonly code?: string | undefined
  readonly data?: unknown
  /** The ID of the step that has failed, and whether its work may have been done. */
  readonly step?: string | undefined
  readonly isUndetermined?: boolean | undefined
  /** Of the exception that has parked the run. */
  readonly stack?: string | undefined
  /** What was thrown, and then what has caused that. */
  readonly causes?: readonly Cause[] | undefined
}

export type RunOutcome<Value = unknown> =
  | { readonly status: 'completed'; readonly value: Value }
  | { readonly status: 'failed' | 'cancelled'; readonly error: RunError }

/** The event of a run's end. `large`: it has completed with more than 60 kB, which only `result` and `status` return. */
export type RunEnd<Value = unknown> = RunOutcome<Value> | { readonly status: 'large' }

/** A step in progress. */
export interface RunWait {
  readonly step: string
  /** As in `StepStatus`. */
  readonly type: string
  readonly target?: string | undefined
  readonly sinceMs: number
  readonly dueMs?: number | undefined
  /** Of an effect that runs in workers: its queue, and whether no worker of that runs it. */
  readonly queue?: string | undefined
  readonly lacksWorker?: boolean | undefined
  /** How many attempts in a row were lost because their worker died or went silent. The third parks the run. */
  readonly lostAttempts?: number | undefined
  /** Why a worker has last failed an attempt, or has given it back. */
  readonly lastError?: string | undefined
  /** An operator has paused its effect. */
  readonly isPaused?: boolean | undefined
  /** The oldest holders of a limiter that has stopped giving out places. */
  readonly heldBy?: readonly ActorId[] | undefined
}

export interface RunStatus<Value = unknown, View = unknown> {
  /** `none`: the key was not started, or its run has expired. */
  readonly status: 'none' | 'running' | 'parked' | RunOutcome['status']
  /** It differs for each run of a key. */
  readonly id: string
  /** True if the run was cancelled but has not ended yet, for example because it compensates, or a bug has parked it. */
  readonly isCancelling?: boolean | undefined
  /** The IDs of the first ten steps in progress, and what each waits for. An end user gets none. */
  readonly waitingFor: readonly string[]
  readonly waits: readonly RunWait[]
  /** The run that has started it as a child. An end user does not get it. */
  readonly parent?: ActorId | undefined
  readonly view?: View | undefined
  /** The number of signals that were accepted and that no step has taken, by name. */
  readonly unread?: Readonly<Record<string, number>> | undefined
  readonly value?: Value | undefined
  readonly error?: RunError | undefined
  readonly startedMs?: number | undefined
  readonly endedMs?: number | undefined
}

export interface RunRetryOptions {
  /** The ID of the step or group to go on from. Default: the step that has failed. */
  readonly from?: string | undefined
  /** The names or IDs of steps whose work no longer stands, besides those that compensations have named with `undoes`. */
  readonly undone?: readonly string[] | undefined
  /** The names or IDs of steps that keep their idempotency keys, although they were compensated or their input has changed. */
  readonly keepKey?: readonly string[] | undefined
  /** Ends the step at which the run is parked with this value, instead of running it. `null` also stands for none. */
  readonly result?: unknown
  /** Changes nothing. */
  readonly preview?: boolean | undefined
}

/** An effect, a request, a message or a child that a retry does again, if the code reaches it. */
export interface RetriedStep {
  readonly id: string
  readonly type: string
  readonly target?: string | undefined
  /**
   * `later` means that it is the chosen step, or follows that in its branch. `unfinished` means that it was cancelled, or is
   * parked. `discarded` means that it has handled a signal whose sender has had an answer, so it runs only for a new signal.
   */
  readonly reason: 'failed' | 'undone' | 'unfinished' | 'later' | 'discarded'
  /** Only effects and children have keys, and other steps are applied again. `same` holds only if the step's input stays the same. */
  readonly key?: 'same' | 'new' | undefined
  /** No attempt has reported its outcome, so its work may have been done. */
  readonly isUndetermined: boolean
}

export interface RetryPlan {
  /** The first 200, in the order in which they had begun. */
  readonly steps: readonly RetriedStep[]
  readonly count: number
}

/** A step since the last checkpoint. Long inputs and values are abbreviated. */
export interface StepStatus {
  readonly id: string
  /** The method of `Flow` that has made it. */
  readonly type: string
  /** Its effect, actor or signal, or the winner of a race. */
  readonly target?: string | undefined
  readonly input?: unknown
  /** `refused`: it has not begun, because its branch was cancelled. */
  readonly status: 'running' | 'completed' | 'failed' | 'cancelled' | 'refused'
  readonly value?: unknown
  readonly error?: RunError | undefined
  readonly startedMs: number
  /** The ID of its effect or request, as in the actor's history. */
  readonly task?: number | undefined
  /** Of a sleep. */
  readonly dueMs?: number | undefined
  readonly endedMs?: number | undefined
  /** It is within `onFailure`, which may have named the steps that it undoes. */
  readonly isCompensation?: boolean | undefined
  readonly undoes?: readonly string[] | undefined
  /** An operator has given its result. */
  readonly isSupplied?: boolean | undefined
  /** A retry has set it aside. A later step may have the same ID. */
  readonly isReplaced?: boolean | undefined
}

export type StepEnd = Pick<
  StepStatus,
  'id' | 'status' | 'value' | 'error' | 'endedMs' | 'isSupplied'
>

/** What has happened besides steps: the run got its input, at the start or a checkpoint, was parked or retried, or has left signals unread. */
export interface RunNote {
  readonly type: 'started' | 'continued' | 'parked' | 'retried' | 'unread'
  readonly atMs: number
  /** The principal that has retried it. */
  readonly by?: string | undefined
  readonly input?: unknown
  readonly message?: string
  readonly endedMs?: number
}

/** Pass it to `steps` for the next page. */
export interface StepCursor {
  readonly journal: string
  readonly row: number
  /** The retries before that row. */
  readonly tries?: number | undefined
}

export interface StepPage {
  readonly steps: StepStatus[]
  /** Of steps on earlier pages: each of the latest with its ID, unless that has ended. */
  readonly ends: StepEnd[]
  readonly notes: RunNote[]
  /** Undefined on the last page, and if a checkpoint has replaced the journal. */
  readonly next?: StepCursor | undefined
}
