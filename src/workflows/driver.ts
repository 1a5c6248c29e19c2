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
  stringifyJson,
  z,
} from 'plasma-cluster/actors'
import { errorForUser, logConcealed } from './end-users.ts'
import { Execution } from './execution.ts'
import { type Outcome, withoutStack } from './fiber.ts'
import { append, type End, type Entry, lineOf, STEP_TYPES, type Start } from './journal.ts'
import { isLive, type RunContext, type RunState } from './state.ts'
import type { RunOutcome } from './status.ts'
import { StepError } from './step-error.ts'
import type { OpenStep } from './step-table.ts'
import type { WorkflowOptions } from './types.ts'
import { byteLength, describeIssue, shorten, store, summarize } from './values.ts'

/** With the largest further step, a handler stays within its limits for rows and messages. */
const BUDGET_BYTES = 100_000
/** The rows of an effect or a request, without its input and the run's key. */
const TASK_BYTES = 400
const MAX_CANCELS = 32
/** It must fit in the reply of `status`. */
const MAX_OUTCOME_BYTES = 62_000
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

/** Replaces the journal. `input` is the output of its schema. Returns the bytes written. */
export function beginJournal(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  input: unknown,
): number {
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
  return sizeOf(line)
}

/** `spentBytes` is what the handler has written already. */
export function advance(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  { entry, spentBytes = 0 }: { readonly entry?: Entry; readonly spentBytes?: number } = {},
): void {
  if (isLive(state)) new Driver(workflow, state, context, spentBytes).advance(entry)
}

export const sizeOf = (value: unknown): number => byteLength(stringifyJson(value))

class Driver {
  readonly #workflow: Settings
  readonly #state: RunState
  readonly #context: RunContext
  readonly #execution: Execution
  readonly #lines: string[] = []
  /** The oldest signal of each name, or `taken`. */
  readonly #signals = new Map<string, StoredSignal | 'taken'>()
  readonly #cancelled = new Set<OpenStep>()
  readonly #taskBytes: number
  #spentBytes: number

  constructor(workflow: Settings, state: RunState, context: RunContext, spentBytes: number) {
    this.#workflow = workflow
    this.#state = state
    this.#context = context
    this.#execution = Execution.recall(workflow, state, context)
    this.#taskBytes = TASK_BYTES + 4 * byteLength(context.self.key)
    this.#spentBytes = spentBytes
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
      if (task === undefined || this.#spentBytes >= BUDGET_BYTES / 2) continue
      this.#context.cancel(task)
      this.#cancelled.add(step)
      this.#spentBytes += this.#taskBytes + sizeOf(step.id)
      if (step.start?.isLarge) return
    }
  }

  /** Throws what parks the run. */
  #proceed(): void {
    const [state, context, execution] = [this.#state, this.#context, this.#execution]
    let progress = this.#act()
    while (progress === 'acted') progress = this.#act()
    const ending = progress === 'idle' ? execution.ending : undefined
    const outcome = ending && 'ok' in ending ? outcomeOf(ending) : undefined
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
    if (outcome !== undefined) this.#finish(outcome)
  }

  /** Does the next thing that the code waits for. */
  #act(): Progress {
    const { steps, failure } = this.#execution
    if (failure !== undefined) throw failure
    if (this.#spentBytes >= BUDGET_BYTES) return 'later'
    const [step] = steps.todo
    if (step === undefined) return this.#endFirstWait()
    if (pendingTask(step) !== undefined && !this.#cancelled.has(step)) return 'later'
    if (sends(step) && this.#spentBytes + 2 * this.#context.unsentBytes >= BUDGET_BYTES)
      return 'stalled'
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
    const bytes = sizeOf([id, target, input])
    // Messages have half the space of rows.
    this.#spentBytes += this.#taskBytes + (type === 'run' ? 1 : 2) * bytes
    if ('value' in begun) {
      this.#record(start)
      this.#record({ entry: 'end', id, atMs, value: begun.value })
    } else this.#record({ ...start, ...begun, ...(bytes > SMALL_BYTES && { isLarge: true }) })
  }

  #stop({ id, onStop }: Start): void {
    if (onStop !== undefined) {
      const { kind, key, handler, input } = onStop
      const receiver = declareDurableActor(kind, { [handler]: z.unknown() })
      this.#context.send(receiver, key)[handler]?.(input)
      this.#spentBytes += 2 * sizeOf(onStop)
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
    this.#spentBytes += sizeOf(line)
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
    Object.assign(this.#state, outcome, { endedMs: context.nowMs })
    Object.assign(context.memory, { value: undefined, bytes: 0 })
    if (outcome.status === 'completed' || !this.#workflow.authorize) context.emit('ended', outcome)
    else {
      // End users may subscribe too.
      context.emit('ended', {
        ...outcome,
        error: errorForUser(this.#state, context.self),
      } as RunOutcome)
      logConcealed(this.#state, context)
    }
    context.collections.signals.clear()
    if (context.collections.waiters.count() > 0) context.setTimer('answer', 0)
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

/** Throws if it cannot be stored. */
function outcomeOf(outcome: Outcome): RunOutcome {
  const ended = outcome.ok
    ? { status: 'completed', value: outcome.value }
    : failureOf(outcome.error as ApplicationError)
  const text = strictJson(ended, 'result')
  if (byteLength(text) <= MAX_OUTCOME_BYTES) return parseJson(text) as RunOutcome
  throw withoutStack(new RangeError('the result exceeds 60 kB; store it, and return a reference'))
}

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
