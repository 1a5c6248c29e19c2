/**
 * Tracks a workflow run's *faults*: the failures of steps that come from a bug or an outage, and
 * not from a decision of the application (`results.ts` tells them apart). A fault parks the run.
 * Neither the code nor the journal learns of it, so an outage does not make the journal grow.
 *
 * Each fault has a row until its step has a result or is no longer needed. A *review* goes through
 * the rows and repeats the steps that are due, on a timer that `parking.ts` sets. A fault is *idle*
 * while no repetition is in flight.
 *
 * `state.retry` is the progress of a review, and a fault's `retries` counts its step's repeated
 * attempts. Neither refers to an operator's retry of the run (`retry.ts`). A step of type `run` is
 * an effect, from `flow.run`.
 */

import type { ResultError } from 'plasma-cluster/actors'
import type { Origin } from './commands.ts'
import type { Execution } from './execution.ts'
import type { End } from './journal.ts'
import { scheduleReview } from './parking.ts'
import type { Fault, RunContext, RunState } from './state.ts'
import { INPUT_CHANGED, isSameRequest, KeyConflict } from './step-keys.ts'
import type { OpenStep, StepTable } from './step-table.ts'

/** The number of faults that a handler reads at a time. */
const PAGE = 32

/**
 * The time after which a repeated request counts as accepted, and no longer parks the run. A
 * receiver that cannot take the request says so sooner, so silence means that it has deferred its
 * reply.
 */
const ACCEPTED_MS = 45_000

const WITHDRAWN: ResultError = {
  reason: 'withdrawn',
  message: 'the step was cancelled',
  isUndetermined: false,
}

const TIMED_OUT: ResultError = {
  reason: 'timeout',
  message: 'the request kept failing until it timed out',
  isUndetermined: false,
}

export interface Repeater {
  /**
   * Tells whether the current handler has enough budget and outbox space left to repeat one more
   * step.
   */
  hasSpaceFor(): boolean
  repeat(step: OpenStep, repeats: Origin['repeats']): void
}

type TaskFault = Fault & { readonly task: number }

const isIdle = (fault: Fault | undefined): boolean =>
  fault !== undefined && fault.repeatedMs === undefined

export class Faults {
  /**
   * The end entries of the faulted steps that `review` found cancelled or timed out. The driver
   * must record them.
   */
  readonly ends: End[] = []
  readonly #state: RunState
  readonly #context: RunContext
  readonly #execution: Execution
  readonly #steps: StepTable
  #first: readonly TaskFault[] = []

  constructor(state: RunState, context: RunContext, execution: Execution) {
    this.#state = state
    this.#context = context
    this.#execution = execution
    this.#steps = execution.steps
  }

  /**
   * Prefetches the first page of faults. Call it before the code advances, while a cache miss is
   * still cheap.
   */
  readAhead(): void {
    const { faults } = this.#context.collections
    if (faults.count() > 0)
      this.#first = faults.range({ limit: PAGE }).map(({ key, value }) => ({ ...value, task: key }))
  }

  /**
   * The oldest fault that holds up the code, among the first page of faults, which `readAhead` has
   * prefetched.
   */
  get current(): Fault | undefined {
    return this.#first.find((fault) => {
      const { repeatedMs = Infinity } = fault
      const type = this.#stepOf(fault)?.command.type
      const isAccepted = type !== 'run' && repeatedMs + ACCEPTED_MS <= this.#context.nowMs
      return type !== undefined && !isAccepted
    })
  }

  /**
   * The earliest time at which the step of a prefetched fault times out, or infinity. In contrast,
   * `Fault.dueMs` is the time at which a step is repeated.
   */
  get dueMs(): number {
    return Math.min(...this.#first.map((fault) => this.#dueMsOf(fault)))
  }

  /** Whether a later handler should call `review`. */
  get needsReview(): boolean {
    const isOver = (fault: TaskFault) =>
      !this.#steps.needs(fault.step, fault.task) || this.#errorOf(fault)
    return this.#state.retry !== undefined || this.#first.some(isOver)
  }

  /** Tells whether this task has a fault, and no repetition in flight. */
  isIdle(task: number): boolean {
    const { faults } = this.#context.collections
    return faults.count() > 0 && isIdle(faults.get(task))
  }

  /**
   * Drops the faults that no longer matter, and repeats the others if that is due. It does not
   * advance the code.
   */
  review(repeater: Repeater): void {
    const { collections, nowMs: atMs } = this.#context
    const { faults } = collections
    const { retry } = this.#state
    const page = faults.count() > 0 ? faults.range({ from: retry?.from ?? 0, limit: PAGE }) : []
    for (const { key: task, value: fault } of page) {
      const step = this.#stepOf({ ...fault, task })
      const error = this.#errorOf({ ...fault, task })
      if (error !== undefined) this.ends.push({ entry: 'end', id: fault.step, atMs, error })
      if (!this.#steps.needs(fault.step, task) || error !== undefined) faults.delete(task)
      else if (step !== undefined && retry !== undefined && isIdle(fault)) {
        if (!retry.isForced && !this.#isDue(fault)) this.#awaitBackoff(fault)
        else if (repeater.hasSpaceFor()) faults.put(task, this.#repeat(step, task, fault, repeater))
        else return
      }
      if (retry !== undefined) retry.from = task + 1
    }
    if (retry !== undefined && page.length < PAGE) this.#state.retry = undefined
  }

  #isDue({ deployment, dueMs = Infinity }: Fault): boolean {
    return deployment !== this.#context.deployment || dueMs <= this.#context.nowMs
  }

  #awaitBackoff({ dueMs }: Fault): void {
    if (this.#state.status === 'parked') scheduleReview(this.#state, this.#context, dueMs)
  }

  /**
   * Begins the step again, unless a deployment has changed the input that its key stands for.
   * Returns the updated fault.
   */
  #repeat(step: Required<OpenStep>, task: number, fault: Fault, repeater: Repeater): Fault {
    const { start, command } = step
    const { retries, failures, key } = fault
    if (start.type === 'run' && !isSameRequest(start, command)) {
      const { message } = new KeyConflict(start, command, this.#execution.omit)
      return {
        ...fault,
        error: { reason: 'threw', code: INPUT_CHANGED, message, isUndetermined: true },
      }
    }
    repeater.repeat(step, { id: task, retries, failures, key })
    return { ...fault, repeatedMs: this.#context.nowMs }
  }

  /**
   * Returns the fault's step if the code still waits for it. The task must match, because an
   * operator's retry may have begun the step again with another task.
   */
  #stepOf({ step: id, task }: TaskFault): Required<OpenStep> | undefined {
    const step = this.#steps.awaited(id)
    return step?.start.task === task ? step : undefined
  }

  /** Returns the error that ends a faulted step if the step was cancelled or has timed out. */
  #errorOf(fault: TaskFault): ResultError | undefined {
    if (isIdle(fault) && this.#stepOf(fault)?.isCancelled) return WITHDRAWN
    return this.#dueMsOf(fault) <= this.#context.nowMs ? TIMED_OUT : undefined
  }

  /**
   * Returns the time at which the run must time out a faulted step. That is never for a request in
   * flight, which times out by itself, or for a compensation, which does not give up.
   */
  #dueMsOf(fault: TaskFault): number {
    const step = this.#stepOf(fault)
    if (step === undefined || !isIdle(fault) || this.#execution.isCompensating) return Infinity
    return step.start.atMs + (step.start.timeoutMs ?? Infinity)
  }
}
