/**
 * One handler's work on a run: it replays what is not in memory, records what has happened, and begins the steps that
 * follow, all in one commit.
 *
 * A handler that is discarded after it has advanced the code costs a whole replay. So it reads all its rows first, and
 * sends nothing into a full outbox.
 */

import {
  type ApplicationError,
  declareDurableActor,
  parseJson,
  strictJson,
  z,
} from 'plasma-cluster/actors'
import { errorForUser, logConcealed } from './end-users.ts'
import { Execution } from './execution.ts'
import { type Outcome, withoutStack } from './fiber.ts'
import { append, type End, type Entry, lineOf, STEP_TYPES, type Start } from './journal.ts'
import { answerWaiters, fitsMessage, isLargeOutcome, storeOutcome } from './outcome.ts'
import { isLive, type RunContext, type RunState } from './state.ts'
import type { RunOutcome } from './status.ts'
import { StepError } from './step-error.ts'
import type { OpenStep } from './step-table.ts'
import type { WorkflowOptions } from './types.ts'
import { describeIssue, shorten, sizeOf, store, summarize } from './values.ts'

/** What a handler must have left for the largest step, which is a checkpoint. */
const STEP_BUDGET = { rows: 400, bytes: 2_260_000 }
const MAX_CANCELS = 32
/** An input of 1 MiB in the journal, whose rows escape it again. */
const MAX_INPUT_LINE_BYTES = 2_100_000
/** A handler reads one signal of each name, and the tasks that it cancels. So only one of all those may be larger. */
export const SMALL_BYTES = 65_536
const MAX_MESSAGE_LENGTH = 1000
const MAX_STACK_LENGTH = 1500
const SHOWN_STEPS = 10
const SLOW_STEP_MS = 1000
/** A parked run looks for new code after this share of the time that it has waited. */
const RETRY = { share: 0.1, minMs: 2000, maxMs: 300_000 }
const REPLAY_BACKOFF_MS = 500
const STALL = { firstMs: 10, maxMs: 10_000 }
const YEAR_MS = 365 * 24 * 60 * 60 * 1000

export type Settings = WorkflowOptions & { readonly keepMs: number }
/** `later`: the next thing needs another handler. `stalled`: it needs space in the outbox. */
type Progress = 'acted' | 'later' | 'stalled' | 'idle'
type StoredSignal = ReturnType<RunContext['collections']['signals']['range']>[number]

/** Replaces the journal. `input` is the output of its schema. */
export function beginJournal(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  input: unknown,
): void {
  const { journal } = context.collections
  strictJson(input, 'input')
  const time = state.journal !== '' && { atMs: context.nowMs }
  const line = lineOf({ entry: 'input', ...time, ...store(workflow.input, input) })
  if (sizeOf(line) > MAX_INPUT_LINE_BYTES)
    throw new RangeError('the input is too large; keep the data in an actor, and pass its key')
  journal.clear()
  append(journal, [line])
  state.journal = (context.random() * 2 ** 53).toString(36)
  // It may be from a discarded handler, which had the same random numbers.
  context.memory.value = undefined
}

export function advance(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  entry?: Entry,
): void {
  if (isLive(state)) new Driver(workflow, state, context).advance(entry)
}

class Driver {
  readonly #workflow: Settings
  readonly #state: RunState
  readonly #context: RunContext
  readonly #execution: Execution
  readonly #lines: string[] = []
  /** The oldest signal of each name, or `taken`. */
  readonly #signals = new Map<string, StoredSignal | 'taken'>()
  readonly #cancelled = new Set<OpenStep>()
  /** Of `#lines`, which are written at the end. */
  #lineBytes = 0

  constructor(workflow: Settings, state: RunState, context: RunContext) {
    this.#workflow = workflow
    this.#state = state
    this.#context = context
    this.#execution = Execution.recall(workflow, state, context)
  }

  advance(entry: Entry | undefined): void {
    const [context, execution] = [this.#context, this.#execution]
    const { journal } = context.collections
    const isReplayed = execution.replay(journal, context.log) === 'done'
    context.memory.bytes = execution.bytes
    this.#readAhead()
    if (isReplayed && entry === undefined) this.#cancelTasks()
    if (context.hasMissedRows) return
    if (!isReplayed) {
      if (entry !== undefined) append(journal, [lineOf(entry)])
      this.#continueReplay()
      return
    }
    if (this.#state.replay) this.#state.replay = undefined
    // The memory is invalid if this handler throws before it has written what it applies.
    execution.reader.row = Infinity
    if (entry?.entry === 'end') this.#noteIfSlow(entry)
    if (entry !== undefined) this.#record(entry)
    try {
      this.#proceed()
    } catch (error) {
      this.#park(error as Error)
    }
    append(journal, this.#lines)
    execution.reader.row = journal.count()
  }

  #noteIfSlow({ id, atMs }: End): void {
    const start = this.#execution.steps.startOf(id)
    const ms = start?.type === 'run' ? atMs - start.atMs : 0
    if (ms >= (this.#state.slowest?.ms ?? SLOW_STEP_MS)) this.#state.slowest = { step: id, ms }
  }

  /** Replays that do not fit in memory together would evict each other forever, so they back off. */
  #continueReplay(): void {
    const { row } = this.#execution.reader
    const { row: before = 0, losses = 0 } = this.#state.replay ?? {}
    const isLost = row <= before
    this.#state.replay = isLost ? { row: 0, losses: losses + 1 } : { row, losses }
    const backoffMs = Math.min(RETRY.maxMs, REPLAY_BACKOFF_MS * 2 ** losses)
    this.#context.setTimer('proceed', isLost ? backoffMs * this.#context.random() : 0)
  }

  #readAhead(): void {
    const { journal, signals } = this.#context.collections
    // A put reads the row that it replaces.
    journal.range({ from: journal.count(), limit: 1 })
    for (const name of signals.count() > 0 ? Object.keys(this.#workflow.signals ?? {}) : []) {
      const [oldest] = signals.range({ prefix: [name], limit: 1 })
      if (oldest !== undefined) this.#signals.set(name, oldest)
    }
  }

  /** This reads the tasks' rows too. */
  #cancelTasks(): void {
    const { steps, failure } = this.#execution
    for (const step of failure ? [] : steps.todo.values().take(MAX_CANCELS)) {
      const task = pendingTask(step)
      if (task === undefined) continue
      this.#context.cancel(task)
      this.#cancelled.add(step)
      if (step.start?.isLarge) return
    }
  }

  /** Throws what parks the run. */
  #proceed(): void {
    const [state, context, execution] = [this.#state, this.#context, this.#execution]
    let progress = this.#act()
    while (progress === 'acted') progress = this.#act()
    const ending = progress === 'idle' ? execution.ending : undefined
    const outcome = ending && 'ok' in ending ? this.#outcomeToKeep(ending) : undefined
    if (outcome === 'stalled') progress = outcome
    const isCheckpoint = ending !== undefined && 'checkpoint' in ending
    if (isCheckpoint) this.#checkpoint(ending.checkpoint)
    if (state.status === 'parked') this.#unpark(isCheckpoint)
    const waiting = execution.steps.waitingFor(SHOWN_STEPS)
    state.waitingFor = waiting.map(({ id }) => id)
    state.sinceMs = waiting.map(({ start }) => start?.atMs ?? context.nowMs)
    if (progress === 'idle') this.#setWakeUp()
    if (this.#lines.length > 0) execution.stalls = 0
    if (progress === 'later') context.setTimer('proceed', 0)
    if (progress === 'stalled')
      context.setTimer('proceed', Math.min(STALL.maxMs, STALL.firstMs * 2 ** execution.stalls++))
    if (typeof outcome === 'object') this.#finish(outcome)
  }

  /** Throws if it cannot be stored. */
  #outcomeToKeep(ending: Outcome): RunOutcome | 'stalled' {
    const ended = ending.ok
      ? { status: 'completed', value: ending.value }
      : failureOf(ending.error as ApplicationError)
    const outcome = parseJson(strictJson(ended, 'result')) as RunOutcome
    if (!isLargeOutcome(outcome)) return outcome
    const { messageBytes } = this.#context.budget
    if (messageBytes === 0) return 'stalled'
    if (outcome.status === 'completed' && fitsMessage(outcome, messageBytes)) return outcome
    const limit = outcome.status === 'completed' ? messageBytes : SMALL_BYTES
    const text = `the result exceeds about ${limit} bytes; store it, and return a reference`
    throw withoutStack(new RangeError(text))
  }

  /** Does the next thing that the code waits for. */
  #act(): Progress {
    const { steps, failure } = this.#execution
    if (failure !== undefined) throw failure
    const { write, messageBytes } = this.#context.budget
    if (write.rows < STEP_BUDGET.rows || write.bytes - this.#lineBytes < STEP_BUDGET.bytes)
      return 'later'
    const [step] = steps.todo
    if (step === undefined) return this.#endFirstWait()
    if (pendingTask(step) !== undefined && !this.#cancelled.has(step)) return 'later'
    if (sends(step) && messageBytes === 0) return 'stalled'
    try {
      if (step.start === undefined) this.#begin(step)
      else this.#stop(step.start)
    } catch (error) {
      throw withoutStack(new TypeError(`step "${step.id}": ${(error as Error)?.message}`))
    }
    return 'acted'
  }

  #begin(step: OpenStep): void {
    const { id, command } = step as Required<OpenStep>
    const { type, target, input } = command
    const atMs = this.#context.nowMs
    const begun = command.begin(this.#context, [this.#state.journal, id])
    const start = { entry: 'start', id, atMs, type, target, input: summarize(input) } as const
    const isLarge = type === 'run' && sizeOf(input) > SMALL_BYTES
    if ('value' in begun) {
      this.#record(start)
      this.#record({ entry: 'end', id, atMs, value: begun.value })
    } else this.#record({ ...start, ...begun, ...(isLarge && { isLarge }) })
  }

  #stop({ id, onStop }: Start): void {
    if (onStop !== undefined) {
      const { kind, key, handler, input } = onStop
      const receiver = declareDurableActor(kind, { [handler]: z.unknown() })
      this.#context.send(receiver, key)[handler]?.(input)
    }
    this.#record({ entry: 'stop', id, atMs: this.#context.nowMs })
  }

  /** Goes by when signals arrived and sleeps were due, so that a late handler does not change who wins a race. */
  #endFirstWait(): Progress {
    const { waits } = this.#execution.steps
    const atMs = this.#context.nowMs
    let oldest: (StoredSignal & { id: string }) | undefined
    for (const [name, signal] of this.#signals) {
      const id = waits.firstFor(name)?.id
      if (id === undefined) continue
      if (signal === 'taken') return 'later'
      if (signal.key[1] < (oldest?.key[1] ?? Infinity)) oldest = { ...signal, id }
    }
    const { id = '', dueMs = Infinity } = waits.firstSleep ?? {}
    if (dueMs <= Math.min(atMs, oldest?.value.atMs ?? atMs))
      this.#record({ entry: 'end', id, atMs })
    else if (oldest !== undefined) this.#take(oldest.id, oldest)
    else return 'idle'
    return 'acted'
  }

  #take(id: string, { key, value }: StoredSignal): void {
    const { collections, nowMs } = this.#context
    collections.signals.delete(key)
    this.#signals.set(key[0], 'taken')
    if (collections.signals.count() === 0) this.#signals.clear()
    this.#record({ entry: 'end', id, ...value, atMs: nowMs })
  }

  /** The code gets the entry as a replay would read it. */
  #record(entry: Entry): void {
    const line = lineOf(entry)
    this.#lines.push(line)
    this.#lineBytes += sizeOf(line)
    this.#execution.reader.length += line.length
    if (entry.entry === 'end') this.#trace(entry)
    this.#execution.apply(parseJson(line) as Entry, this.#context.log)
  }

  #trace({ id, error }: End): void {
    const start = this.#execution.steps.startOf(id)
    if (start) this.#context.traceStep(`step ${id}`, { startMs: start.atMs, error: error?.message })
  }

  #setWakeUp(): void {
    const context = this.#context
    const dueMs = this.#execution.steps.waits.firstSleep?.dueMs
    if (dueMs === undefined) context.cancelTimer('wake')
    else context.setTimer('wake', Math.min(dueMs - context.nowMs, 50 * YEAR_MS))
  }

  #checkpoint(input: unknown): void {
    const { data, error } = this.#workflow.input.safeParse(input)
    if (error) throw withoutStack(new TypeError(`step "checkpoint": ${describeIssue(error)}`))
    beginJournal(this.#workflow, this.#state, this.#context, data)
    this.#lines.length = 0
    const message = this.#execution.dueCancellation
    if (message === undefined) this.#state.isCancelled = undefined
    else this.#lines.push(lineOf({ entry: 'cancel', message }))
    this.#context.setTimer('proceed', 0)
  }

  #finish(outcome: RunOutcome): void {
    const context = this.#context
    const end = storeOutcome(this.#state, outcome, context)
    this.#state.endedMs = context.nowMs
    Object.assign(context.memory, { value: undefined, bytes: 0 })
    if (outcome.status === 'completed' || !this.#workflow.authorize) context.emit('ended', end)
    else {
      // End users may subscribe too.
      context.emit('ended', {
        ...outcome,
        error: errorForUser(this.#state, context.self),
      } as RunOutcome)
      logConcealed(this.#state, context)
    }
    context.collections.signals.clear()
    answerWaiters(this.#state, context)
    context.setTimer('expire', this.#workflow.keepMs)
  }

  #park(error: Error): void {
    const [state, context] = [this.#state, this.#context]
    const message = shorten(`${error?.name}: ${error?.message}`, MAX_MESSAGE_LENGTH)
    const stack = userFrames(error)
    const isNew = state.error?.message !== message
    if (isNew)
      context.reportError(Object.assign(new Error(`the run is parked by ${message}`), { stack }))
    state.status = 'parked'
    state.error = { message, stack }
    if (isNew && this.#workflow.authorize) logConcealed(state, context)
    state.waitingFor = []
    state.parkedMs ??= context.nowMs
    const delayMs = RETRY.share * (context.nowMs - state.parkedMs)
    context.setTimer('retry-parked', Math.min(RETRY.maxMs, Math.max(RETRY.minMs, delayMs)))
  }

  #unpark(isNewJournal: boolean): void {
    const [state, context] = [this.#state, this.#context]
    const { parkedMs: atMs = 0, error: { message = '' } = {} } = state
    if (!isNewJournal) this.#record({ entry: 'parked', atMs, endedMs: context.nowMs, message })
    Object.assign(state, { status: 'running', error: undefined, parkedMs: undefined })
    context.cancelTimer('retry-parked')
  }
}

const sends = ({ start, command }: OpenStep): boolean =>
  start ? start.onStop !== undefined : command !== undefined && STEP_TYPES[command.type].sends

const pendingTask = ({ start, end }: OpenStep): number | undefined =>
  end === undefined ? start?.task : undefined

function failureOf(thrown: ApplicationError): RunOutcome {
  const { code, data } = thrown
  const error = { code, message: shorten(thrown.message, MAX_MESSAGE_LENGTH), data }
  if (!(thrown instanceof StepError)) return { status: 'failed', error }
  const { step, reason, isUndetermined } = thrown
  const status = reason === 'cancelled' ? reason : 'failed'
  return { status, error: { ...error, step: step || undefined, isUndetermined } }
}

function userFrames(error: Error): string {
  const frames = `${error?.stack}`.split('\n').filter((line) => /^ {4}at /.test(line))
  const end = frames.findIndex((line) => /RunFlow\.main|#advance|#proceed/.test(line))
  const own = frames.slice(0, end < 0 ? undefined : end)
  return shorten(own.filter((line) => /\d\)?$/.test(line)).join('\n'), MAX_STACK_LENGTH)
}
