/**
 * Matches the steps that the code asks for with those in the journal, by their IDs. Only entries resume the code, in
 * the journal's order, so a replay interleaves the branches as the first execution did.
 */

import type { DurableContext, z } from 'plasma-cluster/actors'
import { type Fiber, type Scheduler, withoutStack } from './fiber.ts'
import type { End, Start } from './journal.ts'
import { StepError } from './step-error.ts'
import { findDifference, load } from './values.ts'

/** What a step leaves to wait for, or its value if it has ended at once. */
export type Begun = Pick<Start, 'task' | 'dueMs' | 'onStop'> | { readonly value: unknown }

/** A step as the code describes it. */
export interface Command {
  readonly name: string
  readonly type: string
  readonly target?: string
  readonly input?: unknown
  /** Of its value. */
  readonly schema?: z.ZodType
  /** It does not wait, so it is never cancelled. */
  readonly isImmediate?: boolean
  /** Does the work, which is never repeated. `data` must come back with the result. */
  begin(context: DurableContext, data: unknown): Begun
}

/** A step that the code or the journal is not finished with. */
export interface OpenStep {
  readonly id: string
  /** Increases with each step that either of them brings up. */
  readonly order: number
  command?: Command
  /** Undefined once the code has its value, or has given it up. */
  waiter?: Fiber | undefined
  start?: Start
  end?: End
  isStopped?: boolean
}

/** Their IDs are not chosen by the user, so after a removal a later step would take the old result. */
const UNNAMED = ['sleep', 'signal', 'now', 'random']
/** A replay gives up after so many steps in a row that the code has not asked for. */
const MAX_SKIPPED = 10_000
const ADVICE = 'put a deliberate change behind flow.changed(), and keep the code deterministic'

export class StepTable {
  /** The steps to begin, and those with a `start` to stop, in order. */
  readonly todo = new Set<OpenStep>()
  /** The sleeps and the waits for signals, which no result will end. */
  readonly passive = new Set<OpenStep>()
  readonly #scheduler: Scheduler
  readonly #changedInputs: readonly string[]
  readonly #open = new Map<string, OpenStep>()
  /** The journal's steps that the code has not asked for. It may have removed or moved them. */
  readonly #unclaimed = new Set<OpenStep>()
  /** The code's steps that the journal has stopped. */
  readonly #stranded = new Set<OpenStep>()
  /** The IDs of the `changed` steps that the run has passed without them. */
  readonly #passed = new Set<string>()
  #order = 0
  #skipped = 0
  /** The `order` at which the code has ended. */
  #endOrder = Infinity

  constructor(scheduler: Scheduler, changedInputs: readonly string[]) {
    this.#scheduler = scheduler
    this.#changedInputs = changedInputs
  }

  get size(): number {
    return this.#open.size
  }

  waitingFor(limit: number): string[] {
    const awaited = this.#open.values().filter(({ waiter }) => waiter !== undefined)
    return Array.from(awaited.take(limit), ({ id }) => id)
  }

  /** Makes the current fiber wait for a step. It must suspend next. */
  ask(id: string, command: Command): OpenStep {
    const fiber = this.#scheduler.current
    const step = this.#open.get(id) ?? this.#add(id)
    step.command = command
    step.waiter = fiber
    if (!command.isImmediate) fiber.onCancel = () => this.#interrupt(step, fiber)
    if (this.#unclaimed.delete(step)) this.#match(step)
    else this.todo.add(step)
    return step
  }

  /** The code has no more use for a step. */
  abandon(step: OpenStep): void {
    step.waiter = undefined
    this.passive.delete(step)
    if (step.start === undefined || isFinished(step)) this.#remove(step)
    else this.todo.add(step)
  }

  /** For a run that ends without its code. */
  abandonUnclaimed(): void {
    for (const step of this.#unclaimed) this.abandon(step)
    this.#unclaimed.clear()
    this.#skipped = 0
  }

  onCodeEnded(): void {
    this.#endOrder = this.#order
  }

  onStart(start: Start): void {
    const { id } = start
    while (!this.#open.has(id) && this.#passChange()) this.#scheduler.run()
    if (this.#passed.has(id)) this.mismatch(`a step just before "${id}" is missing`, 'keep it')
    const step = this.#open.get(id) ?? this.#add(id)
    step.start = start
    if (this.todo.delete(step)) this.#match(step)
    else {
      this.#unclaimed.add(step)
      if (++this.#skipped % MAX_SKIPPED === 0) this.verifyOrder()
    }
  }

  onEnd(end: End): void {
    const step = this.#open.get(end.id)
    if (step?.start === undefined || step.end !== undefined || step.isStopped) return
    step.end = end
    if (step.waiter !== undefined) this.#deliver(step, end)
    else if (this.todo.has(step)) this.abandon(step)
  }

  onStop(id: string): void {
    const step = this.#open.get(id)
    if (step === undefined) return
    step.isStopped = true
    if (this.todo.has(step)) this.#remove(step)
    else if (step.command !== undefined) this.#stranded.add(step)
  }

  /** Halts the run unless the code can safely go on from the end of the journal. */
  verify(): void {
    this.verifyOrder()
    for (const step of this.#unclaimed) {
      if (!this.#isRemovable(step))
        this.mismatch(`the run has step "${step.id}", which the code does not reach`)
    }
    const [stranded] = this.#stranded
    if (stranded) this.mismatch(`the code needs step "${stranded.id}", which the run has given up`)
  }

  /** Halts the run if the code has a new step, or ends, at a place that the run has passed. */
  verifyOrder(): void {
    if (this.#unclaimed.size === 0) return
    const added = this.todo.values().find(({ start }) => start === undefined)
    const from = added?.order ?? this.#endOrder
    const passed = this.#unclaimed.values().find(({ order }) => order > from)
    if (passed === undefined) return
    const code = added ? `has step "${added.id}"` : 'ends'
    this.mismatch(`the code ${code} where the run has step "${passed.id}"`)
  }

  mismatch(problem: string, advice = ADVICE): void {
    const error = Object.assign(new Error(`${problem}; ${advice}`), { name: 'JournalMismatch' })
    this.#scheduler.halt(withoutStack(error))
  }

  #add(id: string): OpenStep {
    const step = { id, order: ++this.#order }
    this.#open.set(id, step)
    return step
  }

  #remove(step: OpenStep): void {
    this.#open.delete(step.id)
    this.todo.delete(step)
    this.#stranded.delete(step)
  }

  /** Both the code and the journal now have the step. */
  #match(step: OpenStep): void {
    const { id, command, start } = step as Required<OpenStep>
    this.#skipped = 0
    if (command.type !== start.type || command.target !== start.target)
      this.mismatch(`step "${id}" was ${describe(start)}, but now is ${describe(command)}`)
    const difference = findDifference(start.input, command.input)
    if (difference !== undefined && !this.#changedInputs.includes(command.name)) {
      const advice = `keep the code deterministic, or if that is intended, set changedInputs: ['${command.name}']`
      this.mismatch(`step "${id}" had ${difference}`, advice)
    }
    if (step.isStopped) this.#stranded.add(step)
    if (step.end !== undefined) this.#deliver(step, step.end)
    else if (start.type === 'sleep' || start.type === 'signal') this.passive.add(step)
  }

  #deliver(step: OpenStep, end: End): void {
    const { id, waiter, command } = step
    step.waiter = undefined
    this.passive.delete(step)
    if (!holdsPlace(step)) this.#remove(step)
    if (end.error !== undefined) {
      waiter?.resume({ ok: false, error: new StepError(id, end.error) })
      return
    }
    const { value, problem } = load(command?.schema, end)
    if (problem === undefined) waiter?.resume({ ok: true, value })
    else this.mismatch(`step "${id}" has an old ${problem}`, 'let its schema accept that')
  }

  #interrupt(step: OpenStep, fiber: Fiber): void {
    const type = step.start?.type
    // A request cannot be taken back, and the code needs its reply in order to compensate.
    if (type === 'request' && !fiber.isImpatient) return
    const isUndetermined = type === 'run' || type === 'request' || type === 'child'
    this.abandon(step)
    fiber.resume({ ok: false, error: fiber.takeCancellation(step.id, isUndetermined) })
  }

  /** The journal goes on without a `changed` step, so older code has written it. Returns false if none waits. */
  #passChange(): boolean {
    const step = this.todo.values().find(({ command }) => command?.type === 'changed')
    if (step === undefined) return false
    this.#remove(step)
    this.#passed.add(step.id)
    step.waiter?.resume({ ok: true, value: false })
    return true
  }

  /** If the code still used the name, the counter would give this step's result to a later one. */
  #isRemovable(step: OpenStep): boolean {
    const first = this.#open.get(step.id.replace(/#\d+$/, ''))
    const isNameUnused = first !== undefined && this.#unclaimed.has(first)
    return isFinished(step) && isNameUnused && !UNNAMED.includes(step.start?.type ?? '')
  }
}

/** A limiter's step stays open from its result until it is stopped. */
const holdsPlace = ({ start, end }: OpenStep): boolean =>
  start?.type === 'limit' && end?.error === undefined

const isFinished = (step: OpenStep): boolean =>
  step.isStopped === true || (step.end !== undefined && !holdsPlace(step))

const describe = ({ type, target }: Pick<Start, 'type' | 'target'>): string =>
  type === 'race' ? `won by ${target}` : `${type}(${target ?? ''})`
