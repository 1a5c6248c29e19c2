/** The `flow` that a workflow's function gets. Each of its steps becomes a command, or a group of branches. */

import {
  type DurableContext,
  type Effect,
  type Logger,
  parseJson,
  strictJson,
} from 'plasma-cluster/actors'
import { type Outcome, type Scheduler, type Steps, SUSPENSION } from './fiber.ts'
import { Group, type GroupOptions } from './group.ts'
import { STEP_TYPES, type StepType } from './journal.ts'
import type { Limiter } from './limiter.ts'
import { ON_REPLY, ON_RUN, onEffect } from './state.ts'
import { isExpected, StepError } from './step-error.ts'
import type { Command, OpenStep, StepTable } from './step-table.ts'
import type { Branch, Branches, Flow, Receiver, Step, Workflow, WorkflowOptions } from './types.ts'

/** How the function has ended, or the input with which it starts again. */
export type Ending = Outcome | { readonly checkpoint: unknown }

type Methods = Record<string, (input?: unknown) => number>
type SleepArguments = [ms: number] | [name: string, ms: number]
type Concurrency = { readonly concurrency?: number }

/** `Flow` has the types and the documentation. */
export class RunFlow implements Record<keyof Flow, unknown> {
  readonly key: string
  readonly log: Logger
  readonly #workflow: WorkflowOptions
  readonly #scheduler: Scheduler
  readonly #table: StepTable
  readonly #onCheckpoint: (ending: Ending) => void
  readonly #compensations: (() => Steps)[] = []
  readonly #changes = new Map<string, unknown>()
  #heldPlaces = 0

  constructor(
    workflow: WorkflowOptions,
    { key, log }: Pick<Flow, 'key' | 'log'>,
    scheduler: Scheduler,
    table: StepTable,
    onCheckpoint: (ending: Ending) => void,
  ) {
    this.key = key
    this.log = log
    this.#workflow = workflow
    this.#scheduler = scheduler
    this.#table = table
    this.#onCheckpoint = onCheckpoint
  }

  /** The user's function, followed by its compensations. */
  *main(input: unknown): Steps {
    try {
      return yield* this.#workflow.run(input, this as never)
    } catch (error) {
      if (isExpected(error)) yield* this.#shield(() => this.#compensate())
      throw error
    }
  }

  readonly run = (name: string, effect: Effect, value?: unknown) => {
    const isListed = this.#workflow.effects?.includes(effect) === true
    this.#require(isListed, name, `needs an effect that is listed in the workflow's "effects"`)
    const input = this.#copy(name, value)
    const begin: Command['begin'] = (context, data) => ({
      task: context.run(effect, input, { onResult: onEffect(effect), data }),
    })
    const { name: target, output: schema } = effect
    return this.#command({ name, type: 'run', target, input, schema, begin })
  }

  readonly request = (name: string, actor: Receiver, key: string) =>
    this.#methods(name, actor, key, (method, input) => ({
      // The result of a run may take long, so a cancellation must not wait for it.
      type:
        'role' in actor && actor.role === 'workflow' && method === 'result' ? 'result' : 'request',
      begin: (context, data) => ({
        task: invoke(context.request(actor, key, { onResult: ON_REPLY, data }), method, input),
      }),
    }))

  readonly send = (name: string, actor: Receiver, key: string) =>
    this.#methods(name, actor, key, (method, input) => ({
      type: 'send',
      begin: (context) => ({ value: invoke(context.send(actor, key), method, input) }),
    }))

  readonly sleep = (...args: SleepArguments) => this.#sleep(args, (ms, nowMs) => nowMs + ms)

  readonly sleepUntil = (...args: SleepArguments) => this.#sleep(args, (unixMs) => unixMs)

  readonly signal = (name: string) => {
    const { signals = {} } = this.#workflow
    this.#require(Object.hasOwn(signals, name), name, `is not among the workflow's "signals"`)
    const schema = signals[name] as NonNullable<Command['schema']>
    return this.#command({ name, type: 'signal', target: name, schema, begin: () => ({}) })
  }

  readonly child = (name: string, workflow: Workflow, key: string, value: unknown) => {
    const target = this.#otherRun(name, workflow, key)
    const input = this.#copy(name, value)
    const begin: Command['begin'] = (context, data) => ({
      task: invoke(context.request(workflow, key, { onResult: ON_RUN, data }), 'as-child', input),
      onStop: { kind: workflow.kind, key, handler: 'cancel' },
    })
    const command: Command = { name, type: 'child', target, input, begin }
    return this.#step(name, () => this.#child(command, workflow, key), true)
  }

  readonly result = (name: string, workflow: Workflow, key: string) => {
    const target = this.#otherRun(name, workflow, key)
    const begin: Command['begin'] = (context, data) => ({
      task: context.request(workflow, key, { onResult: ON_RUN, data }).result(),
    })
    return this.#command({ name, type: 'result', target, begin })
  }

  readonly now = () => this.#command(immediate('now', 'now', ({ nowMs }) => nowMs))

  readonly random = () => this.#command(immediate('random', 'random', ({ random }) => random()))

  readonly all = (name: string, branches: Branches, options?: Concurrency) => {
    const group = { ...this.#groupOf(name, branches, options), isDecisive: isFailure }
    return this.#step(name, () => this.#collect(name, group, branches, unwrap))
  }

  readonly allSettled = (name: string, branches: Branches, options?: Concurrency) => {
    const group = { ...this.#groupOf(name, branches, options), isDecisive: () => false }
    return this.#step(name, () => this.#collect(name, group, branches, (outcome) => outcome))
  }

  readonly race = (name: string, branches: Branches) => {
    const group = { ...this.#groupOf(name, branches, {}, true), isDecisive: () => true }
    const isValid = group.branches.length > 0 && !Object.hasOwn(branches, 'winner')
    this.#require(isValid, name, 'needs at least one branch, and none named "winner"')
    return this.#step(name, () => this.#race(name, group))
  }

  readonly limit = (name: string, limiter: Limiter, key: string, branch: Branch) => {
    this.#require(limiter?.role === 'limiter', name, 'needs the result of defineLimiter')
    const steps = this.#stepsOf(name, branch)
    const { kind } = limiter
    const begin: Command['begin'] = (context, data) => {
      const task = context.request(limiter, key, { onResult: ON_REPLY, data }).acquire()
      return { task, onStop: { kind, key, handler: 'release', input: task } }
    }
    const command: Command = { name, type: 'limit', target: `${kind}/${key}`, begin }
    return this.#step(name, () => this.#hold(command, steps))
  }

  readonly onFailure = (branch: Branch): void => {
    this.#compensations.push(this.#stepsOf('onFailure', branch))
  }

  readonly uninterruptible = (branch: Branch) => {
    const steps = this.#stepsOf('uninterruptible', branch)
    return this.#step('uninterruptible', () => this.#shield(steps))
  }

  readonly changed = (name: string) => this.#step(name, () => this.#changed(name))

  readonly checkpoint = (value: unknown) => {
    const input = this.#copy('checkpoint', value)
    return this.#step('checkpoint', () => this.#checkpoint(input))
  }

  /** `isSingle`: it runs none of the user's code. */
  #step(name: string, steps: () => Steps, isSingle = false): Step<unknown> {
    this.#require(typeof name === 'string' && name !== '', name, '')
    const { unused } = this.#scheduler
    const step = {
      isSingle,
      [Symbol.iterator]() {
        unused.delete(step)
        return steps()
      },
    }
    unused.set(step, name)
    return step
  }

  #command(command: Command): Step<unknown> {
    return this.#step(command.name, () => this.#perform(command), true)
  }

  *#perform(command: Command): Steps {
    this.#ask(command)
    return yield SUSPENSION
  }

  #ask(command: Command): OpenStep {
    const fiber = this.#scheduler.current
    if (STEP_TYPES[command.type].waits) fiber.throwIfCancelled(command.name)
    return this.#table.ask(fiber.nextId(command.name), command)
  }

  #sleep(args: SleepArguments, dueMsOf: (ms: number, nowMs: number) => number): Step<unknown> {
    const [name, ms] = args.length === 2 ? args : ['sleep', args[0]]
    this.#require(Number.isFinite(ms), name, `needs a number of milliseconds, not ${ms}`)
    const begin: Command['begin'] = ({ nowMs }) => ({ dueMs: Math.ceil(dueMsOf(ms, nowMs)) })
    // Without a name, only its length tells it from a sleep that is added before it.
    const input = args.length === 2 ? undefined : { ms }
    return this.#command({ name, type: 'sleep', input, begin })
  }

  #methods(
    name: string,
    actor: Receiver,
    key: string,
    commandOf: (method: string, input: unknown) => Omit<Command, 'name'>,
  ) {
    const { handlers, inputs, kind } = Object(actor)
    this.#require((handlers ?? inputs) !== undefined, name, 'needs an actor and a key')
    const stepOf = (method: string) => (value: unknown) => {
      const input = this.#copy(name, value)
      const target = `${kind}/${key}.${method}`
      return this.#command({ name, target, input, ...commandOf(method, input) })
    }
    return Object.fromEntries(Object.keys(handlers ?? inputs).map((each) => [each, stepOf(each)]))
  }

  #otherRun(name: string, workflow: Workflow, key: string): string {
    this.#require(workflow?.role === 'workflow', name, 'needs the result of defineWorkflow')
    const isSelf = workflow.kind === this.#workflow.kind && key === this.key
    this.#require(!isSelf, name, 'would wait for its own run; use another key')
    return `${workflow.kind}/${key}`
  }

  #groupOf(name: string, given: Branches, options: Concurrency = {}, isRace = false) {
    const { concurrency = Infinity } = options
    const isObject = typeof given === 'object' && given !== null && !(Symbol.iterator in given)
    this.#require(isObject || Array.isArray(given), name, 'needs an array or an object of branches')
    this.#require(concurrency >= 1, name, 'needs a concurrency of at least 1')
    const branches = Object.entries(given).map(([key, branch]) => ({
      name: key,
      isLoneRacer: isRace && Object(branch).isSingle === true,
      steps: this.#stepsOf(name, branch),
    }))
    return { branches, concurrency }
  }

  *#join(name: string, options: Omit<GroupOptions, 'id'>) {
    const fiber = this.#scheduler.current
    fiber.throwIfCancelled(name)
    const id = fiber.nextId(name)
    const group = new Group(this.#scheduler, { ...options, id })
    yield* group.run()
    return { id, decision: group.decision, outcomes: group.outcomes }
  }

  *#collect(
    name: string,
    group: Omit<GroupOptions, 'id'>,
    shape: Branches,
    convert: (outcome: Outcome) => unknown,
  ): Steps {
    const { decision, outcomes } = yield* this.#join(name, group)
    if (decision !== undefined) return unwrap(decision.outcome)
    const values = outcomes.map(convert)
    if (Array.isArray(shape)) return values
    return Object.fromEntries(group.branches.map((branch, i) => [branch.name, values[i]]))
  }

  *#race(name: string, group: Omit<GroupOptions, 'id'>): Steps {
    const { id, decision } = yield* this.#join(name, group)
    const { name: winner, outcome } = decision as NonNullable<typeof decision>
    // Code that would choose another winner then does not fit the journal.
    this.#table.ask(id, { ...immediate(name, 'race', () => undefined), target: winner })
    yield SUSPENSION
    return { winner, [winner]: unwrap(outcome) }
  }

  /** A cancelled child compensates before its parent goes on. */
  *#child(command: Command, workflow: Workflow, key: string): Steps {
    try {
      return yield* this.#perform(command)
    } catch (error) {
      const { reason, isUndetermined } = error as StepError
      if (reason === 'cancelled' && isUndetermined && !this.#scheduler.current.isLoneRacer)
        yield* this.allSettled(`${command.name}:cancelled`, {
          child: this.result('end', workflow, key),
        })
      throw error
    }
  }

  *#hold(command: Command, steps: () => Steps): Steps {
    const place = this.#ask(command)
    yield SUSPENSION
    this.#heldPlaces++
    try {
      return yield* steps()
    } finally {
      this.#heldPlaces--
      this.#table.abandon(place)
    }
  }

  *#shield(steps: () => Steps): Steps {
    const fiber = this.#scheduler.current
    fiber.shields++
    try {
      return yield* steps()
    } finally {
      fiber.shields--
    }
  }

  /** One that fails leaves work undone, so it parks the run, after the others. */
  *#compensate(): Steps<void> {
    let problem: string | undefined
    for (let steps = this.#compensations.pop(); steps; steps = this.#compensations.pop()) {
      try {
        yield* steps()
      } catch (error) {
        if (!isExpected(error)) throw error
        problem ??= `${error instanceof StepError ? `step "${error.step}"` : 'a branch'} of onFailure has failed: ${error.message}`
      }
    }
    if (problem)
      throw new Error(
        `${problem}; catch that error or cancel the run by force, and give such effects attempts: Infinity`,
      )
  }

  *#changed(name: string): Steps {
    const changes = this.#changes
    if (changes.has(name)) return changes.get(name)
    // Its ID must not take a number from a step of the same name.
    const answer = yield* this.#perform(immediate(`changed:${name}`, 'changed', () => true))
    // Another branch may have asked meanwhile.
    if (!changes.has(name)) changes.set(name, answer)
    return changes.get(name)
  }

  *#checkpoint(input: unknown): Steps<void> {
    const fiber = this.#scheduler.current
    const isOutermost = fiber.path === '' && fiber.shields === 0 && this.#heldPlaces === 0
    this.#require(isOutermost, 'checkpoint', 'is within a branch; return from that first')
    fiber.throwIfCancelled('checkpoint')
    this.#onCheckpoint({ checkpoint: input })
    yield SUSPENSION
  }

  #stepsOf(name: string, branch: Branch): () => Steps {
    const check = (step: unknown): Step<unknown> => {
      const isStep = Symbol.iterator in Object(step) && !('length' in Object(step))
      const expected = 'a step without its yield*, a generator, or a function that returns one'
      this.#require(isStep, name, `has a branch that is not ${expected}`)
      return step as Step<unknown>
    }
    if (typeof branch !== 'function') this.#scheduler.unused.delete(check(branch))
    return function* () {
      return yield* typeof branch === 'function' ? check(branch()) : branch
    }
  }

  /** The code may change the value before the step begins. */
  #copy(name: string, value: unknown): unknown {
    try {
      return parseJson(strictJson(value, `in step "${name}", input`))
    } catch (error) {
      throw this.#scheduler.halt(error)
    }
  }

  /** A mistake halts the run, so that no `catch` compensates for it. */
  #require(condition: boolean, name: unknown, problem: string): void {
    if (condition) return
    const hasName = typeof name === 'string' && name !== ''
    const text = hasName ? `step "${name}" ${problem}` : 'the first argument must name the step'
    throw this.#scheduler.halt(new TypeError(text))
  }
}

function immediate(
  name: string,
  type: StepType,
  read: (context: DurableContext) => unknown,
): Command {
  return { name, type, begin: (context) => ({ value: read(context) }) }
}

function invoke(methods: object, name: string, input: unknown): number {
  const method = (methods as Methods)[name]
  if (method === undefined) throw new TypeError(`${name} cannot be sent in this way`)
  return method(input)
}

const isFailure = ({ ok }: Outcome): boolean => !ok

function unwrap(outcome: Outcome): unknown {
  if (outcome.ok) return outcome.value
  throw outcome.error
}
