/** What clients can read of a run. Times are in Unix milliseconds. */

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
}

export type RunOutcome<Value = unknown> =
  | { readonly status: 'completed'; readonly value: Value }
  | { readonly status: 'failed' | 'cancelled'; readonly error: RunError }

/** The event of a run's end. `large`: it has completed with more than 60 kB, which only `result` and `status` return. */
export type RunEnd<Value = unknown> = RunOutcome<Value> | { readonly status: 'large' }

export interface RunStatus<Value = unknown> {
  /** `none`: the key was not started, or its run has expired. */
  readonly status: 'none' | 'running' | 'parked' | RunOutcome['status']
  /** The IDs of the first ten steps in progress. An end user gets none. */
  readonly waitingFor: readonly string[]
  readonly value?: Value | undefined
  readonly error?: RunError | undefined
  readonly startedMs?: number | undefined
  readonly endedMs?: number | undefined
}

/** A step since the last checkpoint. Long inputs and values are abbreviated. */
export interface StepStatus {
  readonly id: string
  /** The method of `Flow` that has made it. */
  readonly type: string
  /** Its effect, actor or signal, or the winner of a race. */
  readonly target?: string | undefined
  readonly input?: unknown
  readonly status: 'running' | 'completed' | 'failed' | 'cancelled'
  readonly value?: unknown
  readonly error?: RunError | undefined
  readonly startedMs: number
  /** The ID of its effect or request, as in the actor's history. */
  readonly task?: number | undefined
  /** Of a sleep. */
  readonly dueMs?: number | undefined
  readonly endedMs?: number | undefined
}

export type StepEnd = Pick<StepStatus, 'id' | 'status' | 'value' | 'error' | 'endedMs'>

/** What has happened besides steps: the run got its input, at the start or a checkpoint, or it was parked. */
export interface RunNote {
  readonly type: 'started' | 'continued' | 'parked'
  readonly atMs: number
  readonly input?: unknown
  readonly message?: string
  readonly endedMs?: number
}

/** Pass it to `steps` for the next page. */
export interface StepCursor {
  readonly journal: string
  readonly row: number
}

export interface StepPage {
  readonly steps: StepStatus[]
  /** Of steps on earlier pages. Only the first for each counts. */
  readonly ends: StepEnd[]
  readonly notes: RunNote[]
  /** Undefined on the last page, and if a checkpoint has replaced the journal. */
  readonly next?: StepCursor | undefined
}
