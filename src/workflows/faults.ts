/**
 * The steps that have failed without anyone's decision. The code never learns of that, and neither does the journal, so
 * an outage adds nothing to it. Each has a row until it has been repeated with success, or is no longer awaited.
 */

import type { ResultError } from 'plasma-cluster/actors'
import type { Origin } from './commands.ts'
import type { Execution } from './execution.ts'
import type { End } from './journal.ts'
import type { Fault, RunContext, RunState } from './state.ts'
import type { OpenStep, StepTable } from './step-table.ts'

/** The rows that one handler looks at. */
const PAGE = 32

/** A receiver that cannot take a request says so sooner. After that, it has deferred its reply. */
const ACCEPTED_MS = 45_000

const WITHDRAWN: ResultError = {
  reason: 'withdrawn',
  message: 'the step was cancelled',
  isUndetermined: false,
}

const TIMED_OUT: ResultError = {
  reason: 'timeout',
  message: 'the request has failed until its timeout',
  isUndetermined: false,
}

export interface Repeater {
  /** Whether the handler may still begin a step. */
  hasSpaceFor(): boolean
  repeat(step: OpenStep, repeats: Origin['repeats']): void
}

const isIdle = (fault: Fault | undefined): boolean =>
  fault !== undefined && fault.repeatedMs === undefined

export class Faults {
  /** Of the steps that are no longer tried. The handler must record them. */
  readonly ends: End[] = []
  readonly #state: RunState
  readonly #context: RunContext
  readonly #execution: Execution
  readonly #steps: StepTable
  #first: readonly Fault[] = []

  constructor(state: RunState, context: RunContext, execution: Execution) {
    this.#state = state
    this.#context = context
    this.#execution = execution
    this.#steps = execution.steps
  }

  /** Call it before the code goes on. */
  readAhead(): void {
    const { faults } = this.#context.collections
    if (faults.count() > 0) this.#first = faults.range({ limit: PAGE }).map(({ value }) => value)
  }

  /** The oldest that holds up the code. */
  get current(): Fault | undefined {
    return this.#first.find(({ step, repeatedMs = Infinity }) => {
      const type = this.#steps.awaited(step)?.command.type
      const isAccepted = type !== 'run' && repeatedMs + ACCEPTED_MS <= this.#context.nowMs
      return type !== undefined && !isAccepted
    })
  }

  /** When the first of their steps times out. */
  get dueMs(): number {
    return Math.min(...this.#first.map((fault) => this.#dueMsOf(fault)))
  }

  /** Whether another handler should call `review`. */
  get needsReview(): boolean {
    const isOver = (fault: Fault) => !this.#steps.awaited(fault.step) || this.#errorOf(fault)
    return this.#state.retry !== undefined || this.#first.some(isOver)
  }

  /** Whether nothing is in flight for the step with this task. */
  isIdle(task: number): boolean {
    const { faults } = this.#context.collections
    return faults.count() > 0 && isIdle(faults.get(task))
  }

  /** Drops the faults that no longer matter, and repeats the others if that is due. It does not advance the code. */
  review(repeater: Repeater): void {
    const { collections, nowMs: atMs, deployment } = this.#context
    const { faults } = collections
    const { retry } = this.#state
    const page = faults.count() > 0 ? faults.range({ from: retry?.from ?? 0, limit: PAGE }) : []
    for (const { key: task, value: fault } of page) {
      const step = this.#steps.awaited(fault.step)
      const error = this.#errorOf(fault)
      if (error !== undefined) this.ends.push({ entry: 'end', id: fault.step, atMs, error })
      const mayHelp = retry?.isForced || fault.deployment !== deployment
      if (step === undefined || error !== undefined) this.#drop(task, fault)
      else if (retry !== undefined && isIdle(fault) && mayHelp) {
        if (!repeater.hasSpaceFor()) return
        repeater.repeat(step, { id: task, retries: fault.retries })
        faults.put(task, { ...fault, repeatedMs: atMs })
      }
      if (retry !== undefined) retry.from = task + 1
    }
    if (retry !== undefined && page.length < PAGE) this.#state.retry = undefined
  }

  #drop(task: number, fault: Fault): void {
    this.#context.collections.faults.delete(task)
    // That deletes what its effect has saved.
    if (isIdle(fault)) this.#context.cancel(task)
  }

  /** Why its step ends after all. */
  #errorOf(fault: Fault): ResultError | undefined {
    if (isIdle(fault) && this.#steps.awaited(fault.step)?.isCancelled) return WITHDRAWN
    return this.#dueMsOf(fault) <= this.#context.nowMs ? TIMED_OUT : undefined
  }

  /** A request in flight times out by itself, and a compensation does not give up. */
  #dueMsOf(fault: Fault): number {
    const step = this.#steps.awaited(fault.step)
    if (step === undefined || !isIdle(fault) || this.#execution.isCompensating) return Infinity
    return step.start.atMs + (step.command.timeoutMs ?? Infinity)
  }
}
