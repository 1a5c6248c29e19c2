/**
 * Advances a workflow run during one handler. The driver replays the part of the journal that the
 * in-memory execution (`execution.ts`) has not seen, records the event that caused the handler, and
 * begins the steps that the code asks for next, all in one commit. Work that exceeds the handler's
 * budget continues in the timer `proceed`.
 *
 * Generators cannot be rewound, so a handler that is discarded after it has advanced the code costs
 * a full replay. The driver therefore reads the rows that it needs first, and sends nothing into a
 * full outbox.
 */

import { declareDurableActor, parseJson, stringifyJson, z } from 'plasma-cluster/actors'
import { assert } from '../../base/assert.ts'
import { backoffMs } from '../../base/backoff.ts'
import { extendLineage, type Origin } from './commands.ts'
import { Execution } from './execution.ts'
import { Faults } from './faults.ts'
import { withoutStack } from './fiber.ts'
import { valuesOf } from './indexes.ts'
import { recordInput } from './inputs.ts'
import {
  append,
  type End,
  type Entry,
  encodeEntry,
  type Input,
  type Refusal,
  STEP_TYPES,
  type Start,
} from './journal.ts'
import { finish, outcomeToKeep } from './outcome.ts'
import { errorOfBug, errorOfFault, park, RETRY, unpark } from './parking.ts'
import type { Settings } from './settings.ts'
import { hideWaits, storeWaits } from './shown-waits.ts'
import { Inbox, reportUnread } from './signals.ts'
import { encodeTicket, isLive, type RunContext, type RunState } from './state.ts'
import type { RunOutcome } from './status.ts'
import type { OpenStep } from './step-table.ts'
import { hashOf, type Stored, sizeOf } from './values.ts'

/**
 * The write budget that a handler must have left to begin a step. It covers the largest step, which
 * is a checkpoint.
 */
const STEP_BUDGET = { rows: 400, bytes: 2_260_000 }
const MAX_CANCELS = 32
/**
 * The limit on an input entry's size. It allows for an input of 1 MiB, whose JSON is escaped again
 * in the journal's rows.
 */
const MAX_INPUT_ENTRY_BYTES = 2_100_000
/**
 * The size above which an effect's input is large. Cancelling a task reads it, so a handler cancels
 * at most one large task.
 */
const SMALL_BYTES = 65_536
const SLOW_STEP_MS = 1000
const REPLAY_BACKOFF_MS = 500
const STALL = { firstMs: 10, maxMs: 10_000 }
const YEAR_MS = 365 * 24 * 60 * 60 * 1000

/**
 * The result of trying to do the next thing that the code waits for. After `out-of-budget`, a later
 * handler goes on.
 */
type Progress = 'advanced' | 'out-of-budget' | 'outbox-full' | 'waiting'

export const newId = ({ random }: RunContext): string => (random() * 2 ** 53).toString(36)

/**
 * Begins the round `id`, at a run's start or a checkpoint, by replacing the journal with one that
 * begins with `input`.
 */
export function beginJournal(
  state: RunState,
  context: RunContext,
  id: string,
  input: Input,
  note?: Entry,
): void {
  const { journal, replaced } = context.collections
  const encodedEntry = encodeEntry(input)
  if (sizeOf(encodedEntry) > MAX_INPUT_ENTRY_BYTES)
    throw new RangeError('the input is too large; keep the data in an actor, and pass its key')
  journal.clear()
  append(journal, note ? [encodedEntry, encodeEntry(note)] : [encodedEntry])
  if (replaced.count() > 0) replaced.clear()
  context.discardSaved?.()
  Object.assign(state, { journal: id, tries: undefined })
  // The execution in memory may come from a discarded handler that began a round with the same ID.
  context.memory.value = undefined
}

/**
 * Records `entry`, if given, and advances the run as far as this handler can. Does nothing unless
 * the run is running or parked.
 */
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
  readonly #inbox: Inbox
  readonly #faults: Faults
  readonly #pendingEntries: string[] = []
  /** The steps whose tasks this handler has cancelled or withdrawn. */
  readonly #released = new Set<OpenStep>()
  /** Total size of the encoded entries that this handler has yet to write. */
  #pendingBytes = 0

  constructor(workflow: Settings, state: RunState, context: RunContext) {
    this.#workflow = workflow
    this.#state = state
    this.#context = context
    this.#execution = Execution.recall(workflow, state, context)
    this.#inbox = new Inbox(state, context)
    this.#faults = new Faults(state, context, this.#execution)
  }

  advance(entry: Entry | undefined): void {
    const [context, execution] = [this.#context, this.#execution]
    const { journal } = context.collections
    const isReplayed = execution.replay(context, context.log) === 'done'
    context.memory.bytes = execution.bytes
    // Prefetch the row after the journal's end, which append() will read. A cache miss at that
    // point would discard this handler after the code has advanced, and force a full replay.
    journal.range({ from: journal.count(), limit: 1 })
    // An index may need the view, so put off this check if the code may be about to publish its
    // first view.
    if (!isReplayed || !this.#workflow.view || this.#state.view !== undefined)
      this.#haltOnError(() => this.#checkIndexes())
    if (isReplayed && entry === undefined) this.#haltOnError(() => this.#handleTasks())
    this.#faults.readAhead()
    if (isReplayed) this.#inbox.readAhead(this.#workflow, execution.steps.waits)
    if (context.hasMissedRows) {
      // The missing rows may have caused the failure, so the rerun must not find the halted
      // execution.
      if (execution.failure !== undefined) context.memory.value = undefined
      return
    }
    if (!isReplayed && execution.failure === undefined) {
      if (entry !== undefined) append(journal, [encodeEntry(entry)])
      this.#continueReplay()
      return
    }
    if (this.#state.replay) this.#state.replay = undefined
    assert(
      execution.failure !== undefined || execution.reader.row === journal.count(),
      'the code sees new entries only after a complete replay',
    )
    // If this handler is discarded before it writes the entries that it applies, this position
    // makes `Execution.recall` drop the execution.
    execution.reader.row = Infinity
    if (entry?.entry === 'end') this.#noteIfSlow(entry)
    for (const each of entry ? [entry] : this.#faults.ends) this.#record(each)
    this.#proceedOrPark()
    append(journal, this.#pendingEntries)
    execution.reader.row = journal.count()
  }

  #haltOnError(work: () => void): void {
    try {
      if (this.#execution.failure === undefined) work()
    } catch (error) {
      this.#execution.halt(error)
    }
  }

  /**
   * Throws if one of the user's indexes fails, so that the run parks. Otherwise that index would
   * fail every handler of the run.
   */
  #checkIndexes(): void {
    const [workflow, state, execution] = [this.#workflow, this.#state, this.#execution]
    if (workflow.indexes === undefined || state.forced !== undefined) return
    const indexed = `${state.journal} ${stringifyJson(state.view)}`
    if (execution.indexed !== indexed) valuesOf(workflow, state, this.#context)
    if (!this.#context.hasMissedRows) execution.indexed = indexed
  }

  #noteIfSlow({ id, atMs }: End): void {
    const start = this.#execution.steps.startOf(id)
    const ms = start?.type === 'run' ? atMs - start.atMs : 0
    if (ms >= (this.#state.slowest?.ms ?? SLOW_STEP_MS)) this.#state.slowest = { step: id, ms }
  }

  /**
   * Schedules the next slice of a long replay. A replay that has lost its progress backs off,
   * because replays that do not fit in memory together would evict each other forever.
   */
  #continueReplay(): void {
    const { row } = this.#execution.reader
    const { row: before = 0, losses = 0 } = this.#state.replay ?? {}
    const isLost = row <= before
    this.#state.replay = isLost ? { row: 0, losses: losses + 1 } : { row, losses }
    const delayMs = backoffMs(REPLAY_BACKOFF_MS, RETRY.maxMs, losses)
    this.#context.setTimer('proceed', isLost ? delayMs * this.#context.random() : 0)
  }

  /** Cancels, withdraws and repeats tasks. That reads their rows, and does not advance the code. */
  #handleTasks(): void {
    const context = this.#context
    // A retry of the run may begin a cancelled effect again, which then needs its saved values.
    context.keepSaved()
    for (const step of this.#execution.steps.todo.values().take(MAX_CANCELS)) {
      const task = pendingTask(step)
      if (task === undefined) continue
      if (step.waiter === undefined) context.cancel(task)
      else if (this.#obstacleTo(step)) break
      else if (!this.#faults.isIdle(task)) step.command?.withdraw?.(context, task)
      this.#released.add(step)
      if (step.start?.isLarge) break
    }
    this.#faults.review({
      hasSpaceFor: () => !this.#obstacleTo(undefined) && context.budget.messageBytes > 0,
      repeat: (step, repeats) => this.#beginWork(step, { repeats }),
    })
  }

  /**
   * Returns what keeps this handler from doing more, including the work of `step` if given, or
   * undefined if nothing does.
   */
  #obstacleTo(step: OpenStep | undefined): 'out-of-budget' | 'outbox-full' | undefined {
    const { write, messageBytes } = this.#context.budget
    if (write.rows < STEP_BUDGET.rows || write.bytes - this.#pendingBytes < STEP_BUDGET.bytes)
      return 'out-of-budget'
    return step && sends(step) && messageBytes === 0 ? 'outbox-full' : undefined
  }

  #proceedOrPark(): void {
    try {
      this.#proceed()
    } catch (error) {
      park(this.#workflow, this.#state, this.#context, errorOfBug(error as Error))
      hideWaits(this.#state)
    }
  }

  /**
   * Advances the code as far as possible, and updates the run's state and timers. An exception from
   * this method parks the run.
   */
  #proceed(): void {
    const [workflow, state, context] = [this.#workflow, this.#state, this.#context]
    const execution = this.#execution
    let progress = this.#act()
    while (progress === 'advanced') progress = this.#act()
    if (progress === 'waiting' && this.#faults.needsReview)
      progress = context.budget.messageBytes === 0 ? 'outbox-full' : 'out-of-budget'
    this.#storeView()
    const ending = progress === 'waiting' ? execution.ending : undefined
    const isCheckpoint = ending !== undefined && 'checkpoint' in ending
    if (isCheckpoint) this.#checkpoint(ending.checkpoint as Stored)
    this.#checkIndexes()
    const outcome = ending && 'ok' in ending ? outcomeToKeep(ending, state, context) : undefined
    const fault = this.#faults.current
    if (fault !== undefined) park(workflow, state, context, errorOfFault(fault))
    else if (state.status === 'parked') {
      const note = unpark(state, context)
      if (!isCheckpoint) this.#record(note)
    }
    storeWaits(state, execution.steps, context)
    this.#scheduleNext(outcome === 'outbox-full' ? outcome : progress)
    if (typeof outcome === 'object') this.#finish(outcome)
  }

  /** Does the next thing that the code waits for. */
  #act(): Progress {
    const { steps, failure, refusal } = this.#execution
    if (failure !== undefined) throw failure
    const [step] = refusal ? [] : steps.todo
    const isReleased = step !== undefined && this.#released.has(step)
    const obstacle = this.#obstacleTo(isReleased && step.waiter ? undefined : step)
    if (obstacle !== undefined) return obstacle
    const atMs = this.#context.nowMs
    if (refusal !== undefined) this.#refuse(refusal)
    else if (step === undefined) return this.#endFirstWait()
    else if (step.start === undefined) this.#begin(step)
    else if (pendingTask(step) !== undefined && !isReleased) return 'out-of-budget'
    else if (step.waiter !== undefined) this.#record({ entry: 'withdraw', id: step.id, atMs })
    else this.#stop(step.start)
    return 'advanced'
  }

  /**
   * Records and logs that a cancellation kept a step from beginning. Code that has caught its
   * cancellation usually expects its next step to run, so operators must learn that it did not.
   */
  #refuse(refusal: Refusal): void {
    const { id: step, type, isRepeated } = refusal
    const { log, nowMs: atMs } = this.#context
    this.#record({ entry: 'refused', atMs, ...refusal })
    log[isRepeated ? 'warn' : 'info']('a step was refused after a cancellation', { step, type })
    this.#context.count('refused-steps')
  }

  #begin(step: OpenStep): void {
    const { id, command, waiter } = step as Required<OpenStep>
    assert(step.start === undefined && step.end === undefined, 'a step starts once, before its end')
    const { type, target, input, timeoutMs, told } = command
    const atMs = this.#context.nowMs
    this.#execution.verifyNew(step)
    const keyRetryNumber = this.#execution.keys.renewalFor(id, command)
    const begun = this.#beginWork(step, { keyRetryNumber })
    const { isCompensating, undoes } = this.#execution
    const marks = isCompensating && ({ isCompensation: true, undoes } as const)
    const start = {
      entry: 'start',
      id,
      atMs,
      type,
      target,
      timeoutMs,
      keyTry: keyRetryNumber,
      answers: waiter?.answering.at(-1),
      told,
      ...recordInput(input),
      ...marks,
    } as const
    const isLarge = type === 'run' && start.digest !== undefined && sizeOf(input) > SMALL_BYTES
    if ('value' in begun) {
      this.#record(start)
      this.#record({ entry: 'end', id, atMs, value: begun.value })
    } else this.#record({ ...start, ...begun, ...(isLarge && { isLarge }) })
  }

  #beginWork(
    step: OpenStep,
    { repeats, keyRetryNumber }: Pick<Origin, 'repeats'> & { keyRetryNumber?: number | undefined },
  ) {
    const { id, command, waiter } = step as Required<OpenStep>
    const { id: run, journal, unread, tries: retryNumber } = this.#state
    const { lineage, isCompensating } = this.#execution
    const { self, nowMs, deployment } = this.#context
    const purpose = this.#execution.purposeOf(command)
    const { timeoutMs } = step.start ?? command
    const elapsedMs = isCompensating ? 0 : nowMs - (step.start?.atMs ?? nowMs)
    try {
      return command.begin(this.#context, {
        data: encodeTicket({ journal, step: id, purpose, deployment, retryNumber }),
        ...this.#execution.keys.keyOf(id, keyRetryNumber),
        run,
        unread,
        repeats,
        timeoutMs: timeoutMs && timeoutMs - elapsedMs,
        get lineage() {
          return extendLineage(lineage, self, waiter?.permits ?? [])
        },
      })
    } catch (error) {
      throw withoutStack(new TypeError(`step "${id}": ${(error as Error)?.message}`))
    }
  }

  #stop({ id, onStop }: Start): void {
    if (onStop !== undefined) {
      const { kind, key, handler, input } = onStop
      const receiver = declareDurableActor(kind, { [handler]: z.unknown() })
      this.#context.send(receiver, key)[handler]?.(input)
    }
    this.#record({ entry: 'stop', id, atMs: this.#context.nowMs })
  }

  /**
   * Ends one sleep or wait for a signal, if any can end. The order follows the signals' arrival
   * times and the sleeps' due times, so that a late handler does not change who wins a race.
   */
  #endFirstWait(): Progress {
    const { waits } = this.#execution.steps
    const atMs = this.#context.nowMs
    const signal = this.#inbox.next(waits)
    if (signal === 'unknown') return 'out-of-budget'
    const { id = '', dueMs = Infinity } = waits.firstSleep ?? {}
    if (dueMs <= atMs && dueMs < (signal?.value.atMs ?? Infinity))
      this.#endWait({ entry: 'end', id, atMs })
    else if (signal !== undefined) this.#endWait(this.#inbox.take(signal))
    else return 'waiting'
    return 'advanced'
  }

  /** Records the end of a sleep, or of a wait for a signal. */
  #endWait(end: End): void {
    assert(this.#execution.steps.startOf(end.id) !== undefined, 'a wait ends once, after its start')
    this.#record(end)
  }

  /**
   * Buffers an entry for the journal and applies it. The code gets a copy decoded from JSON,
   * exactly as in a replay.
   */
  #record(entry: Entry): void {
    const encodedEntry = encodeEntry(entry)
    this.#pendingEntries.push(encodedEntry)
    this.#pendingBytes += sizeOf(encodedEntry)
    this.#execution.reader.length += encodedEntry.length
    if (entry.entry === 'end') this.#trace(entry)
    this.#execution.apply(parseJson(encodedEntry) as Entry, this.#context.log)
  }

  #trace({ id, error }: End): void {
    const start = this.#execution.steps.startOf(id)
    if (start) this.#context.traceStep(`step ${id}`, { startMs: start.atMs, error: error?.message })
  }

  #storeView(): void {
    const { view } = this.#execution
    if (view !== undefined && view !== stringifyJson(this.#state.view))
      this.#state.view = parseJson(view)
  }

  #scheduleNext(progress: Progress): void {
    const [context, execution] = [this.#context, this.#execution]
    if (this.#pendingEntries.length > 0) execution.stalls = 0
    if (progress === 'out-of-budget') context.setTimer('proceed', 0)
    if (progress === 'outbox-full')
      context.setTimer('proceed', backoffMs(STALL.firstMs, STALL.maxMs, execution.stalls++))
    if (progress !== 'waiting') return
    const dueMs = Math.min(execution.steps.waits.firstSleep?.dueMs ?? Infinity, this.#faults.dueMs)
    if (dueMs === Infinity) context.cancelTimer('wake')
    else context.setTimer('wake', Math.min(dueMs - context.nowMs, 50 * YEAR_MS))
  }

  #checkpoint(input: Stored): void {
    const { lineage, dueCancellation: message } = this.#execution
    const atMs = this.#context.nowMs
    const id = hashOf([this.#state.journal])
    beginJournal(this.#state, this.#context, id, { entry: 'input', atMs, ...input, lineage })
    this.#pendingEntries.length = 0
    if (message === undefined) this.#state.isCancelled = undefined
    else this.#pendingEntries.push(encodeEntry({ entry: 'cancel', message }))
    this.#context.setTimer('proceed', 0)
  }

  #finish(outcome: RunOutcome): void {
    const note = reportUnread(this.#state, this.#context)
    if (note !== undefined) this.#record(note)
    finish(this.#workflow, this.#state, this.#context, outcome)
  }
}

/**
 * Tells whether beginning, withdrawing or stopping the step, whichever is next, needs space in the
 * outbox.
 */
function sends({ start, command, waiter }: OpenStep): boolean {
  if (start === undefined) return command !== undefined && STEP_TYPES[command.type].sends
  return waiter !== undefined || start.onStop !== undefined
}

const pendingTask = ({ start, end }: OpenStep): number | undefined =>
  end === undefined ? start?.task : undefined
