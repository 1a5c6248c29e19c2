/** Runs the generators of one run, one at a time, in the order in which they were resumed. */

import { causesOf } from 'plasma-cluster/actors'
import type { Refusal } from './journal.ts'
import { isExpected, StepError } from './step-error.ts'

export type Outcome =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly error: unknown }

/** The only thing that a generator may yield. Its step has arranged for `resume` before. */
export const SUSPENSION = { 'use yield* with a step of flow': true } as const
export type Suspension = typeof SUSPENSION
export type Steps<T = unknown> = Generator<Suspension, T, unknown>

const MAX_ID_LENGTH = 500

export class Scheduler {
  /** The names of the steps that the running code has created, and not used yet. */
  readonly unused = new Map<object, string>()
  /** A bug, or a journal that does not fit. No generator is resumed or closed after it. */
  failure: Error | undefined
  /** Those that the journal lacks. */
  readonly refusals: Refusal[] = []
  /** The run's function has ended, and its compensations run. */
  isCompensating = false
  /** The names of the steps that the present one undoes. */
  undoes: readonly string[] | undefined
  /** The groups in progress, by their IDs. */
  readonly groups = new Map<string, { admit(branch: string): boolean }>()
  #current: Fiber | undefined
  readonly #ready: { fiber: Fiber; outcome: Outcome }[] = []

  get current(): Fiber {
    if (this.#current === undefined) throw new TypeError('a flow works only within its own run')
    return this.#current
  }

  halt(error: unknown): Error {
    this.failure ??= error instanceof Error ? error : asError(error)
    return this.failure
  }

  enqueue(fiber: Fiber, outcome: Outcome): void {
    this.#ready.push({ fiber, outcome })
  }

  /** Starts the branch of a step that is in the journal, if only a group's `concurrency` holds it back. Returns whether it did. */
  admitBranchOf(step: string): boolean {
    const parts = step.split('/')
    const groupAt = (depth: number) => this.groups.get(parts.slice(0, depth).join('/'))
    return parts.some((branch, depth) => depth % 2 === 1 && groupAt(depth)?.admit(branch))
  }

  /** Runs until every fiber waits. */
  run(): void {
    for (const { fiber, outcome } of this.#ready) {
      if (this.failure !== undefined) break
      this.#current = fiber
      const end = this.#advance(fiber, outcome)
      if (end !== undefined) fiber.onEnd(end)
    }
    this.#current = undefined
    this.#ready.length = 0
  }

  /** Returns the fiber's outcome, if it has ended. */
  #advance({ steps }: Fiber, outcome: Outcome): Outcome | undefined {
    this.unused.clear()
    try {
      const { done, value } = outcome.ok ? steps.next(outcome.value) : steps.throw(outcome.error)
      this.#checkUnused()
      if (done) return { ok: true, value }
      if (value !== SUSPENSION) throw new TypeError('a workflow can only yield* the steps of flow')
    } catch (error) {
      if (!isExpected(error)) this.halt(error)
      else this.#checkUnused()
      return { ok: false, error }
    }
    return undefined
  }

  #checkUnused(): void {
    const [name] = this.unused.values()
    if (name === undefined) return
    const fix = 'write yield* before it, or create it in a function if it is for later'
    this.halt(withoutStack(new TypeError(`step "${name}" was created but not yielded; ${fix}`)))
  }
}

const asError = (thrown: unknown): Error =>
  withoutStack(new Error(`it threw ${causesOf(thrown)[0]?.message}`, { cause: thrown }))

/** For an error that no line of the user's code has thrown. */
export const withoutStack = (error: Error): Error => Object.assign(error, { stack: '' })

/** The run's function, or one of its branches. */
export class Fiber {
  readonly steps: Steps
  readonly onEnd: (outcome: Outcome) => void
  /** Begins the IDs of its steps. */
  readonly path: string
  /** The depth of `uninterruptible`. */
  shields = 0
  /** It is one step in a race. No other step can take its ID, and no code could use its late result. */
  isLoneRacer = false
  /** Hashes of the limiters' keys at which it, or a branch around it, has a permit. */
  permits: readonly string[] = []
  /** The IDs of the signal steps whose handlers it is within, outermost first. */
  answering: readonly string[] = []
  /** How often it has been thrown its cancellation. */
  interruptions = 0
  /** Interrupts what it waits for. */
  onCancel: (() => void) | undefined
  readonly #scheduler: Scheduler
  readonly #counts = new Map<string, number>()
  #cancellation: string | undefined

  constructor(scheduler: Scheduler, path: string, steps: Steps, onEnd: Fiber['onEnd']) {
    this.#scheduler = scheduler
    this.path = path
    this.steps = steps
    this.onEnd = onEnd
    this.resume({ ok: true, value: undefined })
  }

  /** The message of a cancellation that the next step must throw. */
  get dueCancellation(): string | undefined {
    return this.shields > 0 ? undefined : this.#cancellation
  }

  /** What `nextId` would return. */
  peekId(name: string): string {
    const count = (this.#counts.get(name) ?? 0) + 1
    return `${this.path}${escapeName(name)}${count > 1 ? `#${count}` : ''}`
  }

  nextId(name: string): string {
    const id = this.peekId(name)
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
    if (id.length <= MAX_ID_LENGTH) return id
    const message = `the ID of step "${id.slice(0, 80)}…" exceeds ${MAX_ID_LENGTH} characters`
    throw this.#scheduler.halt(new RangeError(`${message}; use shorter names, or nest less`))
  }

  resume(outcome: Outcome): void {
    this.onCancel = undefined
    this.#scheduler.enqueue(this, outcome)
  }

  cancel(message: string): void {
    if (this.#cancellation !== undefined) return
    this.#cancellation = message
    if (this.shields === 0) this.onCancel?.()
  }

  /** Returns the error for the cancellation that is due. */
  interrupt(step: string, isUndetermined: boolean): StepError {
    const message = this.#cancellation ?? ''
    this.interruptions++
    return new StepError(step, { reason: 'cancelled', message, isUndetermined })
  }
}

/** So that no name can give the ID of another step. */
export const escapeName = (name: string): string => name.replace(/[%/#]/g, encodeURIComponent)
