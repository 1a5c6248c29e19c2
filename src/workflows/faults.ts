/**
 * The steps that have failed without anyone's decision. The code never learns of that, and neither does the journal, so
 * an outage adds nothing to it. Each has a row until it has been repeated with success, or is no longer awaited.
 */

import type { ResultError } from 'plasma-cluster/actors'
import type { Origin } from './commands.ts'
import type { End } from './journal.ts'
import type { Fault, RunContext, RunState } from './state.ts'
import type { OpenStep, StepTable } from './step-table.ts'

/** The rows that one handler looks at. */
const PAGE = 32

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

export class Faults {
  /** Of the steps that are no longer tried. The handler must record them. */
  readonly ends: End[] = []
  readonly #state: RunState
  readonly #context: RunContext
  readonly #steps: StepTable
  #first: readonly Fault[] = []

  constructor(state: RunState, context: RunContext, steps: StepTable) {
    this.#state = state
    this.#context = context
    this.#steps = steps
  }

  /** Call it before the code goes on. */
  readAhead(): void {
    const { faults } = this.#context.collections
    if (faults.count() > 0) this.#first = faults.range({ limit: PAGE }).map(({ value }) => value)
  }

  /** The oldest that the code waits for. */
  get current(): Fault | undefined {
    return this.#first.find(({ step }) => this.#steps.awaited(step))
  }

  /** Whether another handler should call `review`. */
  get needsReview(): boolean {
    const isOver = (fault: Fault) => !this.#steps.awaited(fault.step) || this.#errorOf(fault)
    return this.#state.retry !== undefined || this.#first.some(isOver)
  }

  /** Whether nothing is in flight for the step with this task. */
  isIdle(task: number): boolean {
    const { faults } = this.#context.collections
    return faults.count() > 0 && faults.get(task)?.isRepeating === false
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
      if (step === undefined || error !== undefined) faults.delete(task)
      else if (retry !== undefined && !fault.isRepeating && mayHelp) {
        if (!repeater.hasSpaceFor()) return
        repeater.repeat(step, { id: task, retries: fault.retries })
        faults.put(task, { ...fault, isRepeating: true })
      }
      if (retry !== undefined) retry.from = task + 1
    }
    if (retry !== undefined && page.length < PAGE) this.#state.retry = undefined
  }

  /** Why its step ends after all. */
  #errorOf({ step: id, isRepeating }: Fault): ResultError | undefined {
    const step = this.#steps.awaited(id)
    if (step === undefined || isRepeating) return undefined
    if (step.isCancelled) return WITHDRAWN
    const dueMs = step.start.atMs + (step.command.timeoutMs ?? Infinity)
    return dueMs <= this.#context.nowMs ? TIMED_OUT : undefined
  }
}
