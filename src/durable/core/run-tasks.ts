/**
 * Advances an actor's tasks (`tasks.ts`): starts the attempts of effects, times out requests, and
 * retries handlers that threw. When an effect or a request gets its *outcome*, which is its value
 * or error as JSON text, this file runs its result handler through `run.ts`.
 */

import { assert } from '../../base/assert.ts'
import type { ChunkRange } from './chunk-log.ts'
import { block } from './effects.ts'
import { addAttempt } from './history.ts'
import type { Invocation, Observed } from './invocation.ts'
import { actorOfRow, parseTaskIndexRow, taskIndexRow } from './keys.ts'
import { abbreviate } from './limits.ts'
import { isLost, lossOf, lostAttempts, MAX_LOST_WORKERS } from './lost-attempts.ts'
import type { CallOutcome, Threw } from './outcomes.ts'
import type { ActorRecord, Task } from './record.ts'
import { isBeforeDeletion } from './record.ts'
import { HANDLER_UNAVAILABLE, hasWaitedForCode, isFinal, runHandler } from './run.ts'
import { addSaved, readSaved, type SavedValue, savedIdOf } from './saved.ts'
import type { LeasedTask } from './task-queues.ts'
import {
  addDeadLetter,
  addTask,
  awaitsOutcome,
  errorOf,
  failedOutcome,
  findTaskIndex,
  readTask,
  removeTask,
  replaceTask,
  resultOf,
  updateTaskIndex,
  waitUntilMs,
} from './tasks.ts'
import type { ActorHost, ActorRows, ActorTransaction, Reserve } from './transaction.ts'
import type { Transactor } from './transactor.ts'
import type { ActorId } from './types.ts'
import { isOwnTask, runOwnTask, withdrawRequest } from './withdrawals.ts'

/** What the thread that runs an attempt of an effect knows about it. */
export interface AttemptReport {
  readonly actor: ActorId
  readonly task: number
  readonly attempt: number
  /**
   * The delay until the next attempt is due, which is the lease or the backoff. Undefined if the
   * effect has its outcome.
   */
  readonly afterMs: number | undefined
  /**
   * The effect's outcome if `afterMs` is undefined. Otherwise why the attempt has failed, or empty
   * while it runs.
   */
  readonly text: string
  /**
   * Chunks that the attempt has published. A report with chunks says nothing else, and changes no
   * row.
   */
  readonly chunks?: ChunkRange | undefined
  /** How long the attempt took. Set only once it has ended, and if its kind keeps a history. */
  readonly durationMs?: number | undefined
  readonly endedMs?: number | undefined
  /** What the attempt has thrown, as JSON for the history, unless the outcome includes it. */
  readonly causes?: string | undefined
  /** A value that the attempt saves. A report with such a value says nothing else. */
  readonly saved?: SavedValue | undefined
}

export type ChunkReport = Pick<AttemptReport, 'actor' | 'task' | 'attempt' | 'chunks'>

/** The most tasks of one task index that one work item handles. */
const TASKS_PER_ITEM = 16

const REQUEST_TIMEOUT = failedOutcome({
  reason: 'timeout',
  message: 'no reply arrived in time; the request may have been applied, or may still be',
  isUndetermined: true,
})

/**
 * Returns the outcome of an effect whose attempts were lost. The workflow library recognizes the
 * cause's name, and parks the run.
 */
const lostOutcome = (message: string): string =>
  failedOutcome({
    reason: 'timeout',
    message,
    isUndetermined: true,
    causes: [{ name: 'AttemptsLost', message }],
  })

const ATTEMPTS_LOST = lostOutcome(
  'every attempt ended with its thread, node or worker; the effect may have taken place',
)

/** Runs a handler for which no client waits. */
export function consume(tx: ActorTransaction, invocation: Invocation): CallOutcome {
  const outcome = runHandler(tx, invocation)
  observe(tx, invocation, outcome)
  return outcome
}

function observe(tx: ActorTransaction, invocation: Invocation, outcome: Observed): void {
  const { handlers } = tx.host
  tx.afterCommit(() => handlers.observe(invocation, outcome))
}

/**
 * Keeps the input of a handler that threw: as a task, or after its last attempt as a dead letter.
 */
export function setAside(
  tx: ActorTransaction,
  invocation: Invocation,
  task: Task,
  threw: Threw,
): void {
  const { kinds } = tx.host
  const { kind, trace } = invocation
  const failed = { ...task, attempts: task.attempts + 1, error: threw.message, trace }
  const delayMs = isFinal(threw) ? undefined : kinds.retryDelayMs(kind, failed.attempts)
  if (delayMs === undefined) {
    addDeadLetter(tx, failed)
    observe(tx, invocation, { type: 'dead' })
  } else addTask(tx, { ...failed, dueMs: tx.nowMs + delayMs })
  tx.update({ iamVersion: kinds.iamVersion(kind) ?? tx.record.iamVersion })
}

/**
 * Passes the outcome of an effect or a request to its result handler. Only the first outcome of a
 * task counts.
 */
export function applyOutcome(
  tx: ActorTransaction,
  actor: ActorId,
  id: number,
  outcome: string,
): void {
  const task = readTask(tx, id)
  if (awaitsOutcome(task)) runTask(tx, actor, task, outcome)
  else tx.host.mark('durable.late-outcome')
}

/**
 * Applies what an attempt has reported. Returns whether its effect was still waiting for an
 * outcome.
 */
export function applyReport(tx: ActorTransaction, report: AttemptReport): boolean {
  if (report.saved !== undefined) return applySave(tx, report, report.saved)
  const { actor, task: id, attempt, afterMs, text } = report
  const task = readTask(tx, id)
  const isWanted = awaitsOutcome(task)
  if (isWanted) recordAttempt(tx, task, report)
  if (afterMs === undefined) applyOutcome(tx, actor, id, text)
  else if (isWanted && task.attempts === attempt) {
    const isNewFailure = text !== '' && task.failed !== undefined && task.failed.last < attempt
    const failed = isNewFailure ? { count: task.failed.count + 1, last: attempt } : task.failed
    replaceTask(tx, task, {
      ...task,
      dueMs: tx.nowMs + afterMs,
      error: text || task.error,
      failed,
      worker: undefined,
      // The worker has survived this attempt.
      lost: undefined,
    })
  }
  return isWanted
}

/**
 * Stores a value that an attempt has saved. Returns false if the attempt has ended or been
 * replaced, or the value is invalid.
 */
function applySave(
  tx: ActorTransaction,
  { actor, task: id, attempt }: AttemptReport,
  value: SavedValue,
): boolean {
  const task = readTask(tx, id)
  tx.needsSpace = true
  if (task?.type !== 'effect' || task.attempts !== attempt || task.failed?.last === attempt)
    return false
  const message = addSaved(tx, task, value)
  if (message === undefined) return true
  runTask(
    tx,
    actor,
    task,
    failedOutcome({ reason: 'invalid-output', message, isUndetermined: true }),
  )
  return false
}

/** Adds an attempt that has ended to the history, once, although its report may arrive twice. */
function recordAttempt(
  tx: ActorTransaction,
  task: Task,
  { actor, attempt, afterMs, text, durationMs, endedMs = Infinity, causes }: AttemptReport,
): void {
  const isOutcome = afterMs === undefined
  const isNew = isOutcome || (task.attempts === attempt && (task.failed?.last ?? 0) < attempt)
  if (durationMs === undefined || !isNew || isBeforeDeletion(tx.record, task.id)) return
  const error = isOutcome ? errorOf(text) : { message: text, causes: causes && JSON.parse(causes) }
  // The report may have waited for rows or a commit. Or its node's clock may be ahead.
  const atMs = Math.min(endedMs, tx.nowMs)
  const entry = { attempt, atMs, durationMs, error: error?.message, causes: error?.causes }
  addAttempt(tx, actor.kind, task, entry)
}

/**
 * Handles the first due tasks of one task index, each in its own transaction. When the backlog
 * dispatches the actor, it passes a `reserve` that has the permit or the worker which has become
 * free.
 */
export function applyDueTasks(
  actor: Transactor,
  name: string,
  reserve = actor.host.attempts.reserve,
): void {
  actor.transact((tx) => loadDueTasks(tx, name))
  for (let steps = 0; findTaskIndex(actor.record, name) !== undefined; steps++) {
    const first = actor.transact((tx) => findFirstDue(tx, name))
    if (first === undefined || steps === TASKS_PER_ITEM || (steps > 0 && !actor.hasBudget)) return
    const progress = actor.transact((tx) => {
      const task = readTask(tx, first.id)
      const progress = task ? applyDue(tx, actorOfRow(actor.row), task, reserve) : 'postponed'
      if (progress === 'postponed') postpone(tx, name, first.dueMs)
      if (progress === 'blocked') block(tx, name)
      return progress
    })
    if (progress !== 'advanced') return
  }
}

/**
 * Reads all the tasks that one work item may handle, so that they take one load instead of one
 * each.
 */
function loadDueTasks(tx: ActorTransaction, name: string): void {
  const { record, nowMs } = tx
  tx.readTogether((rows) => {
    for (const { id, dueMs } of firstEntries(record, rows, name, TASKS_PER_ITEM + 1))
      if (dueMs <= nowMs) readTask({ record, rows }, id)
  })
}

/** Notes the first entry of a task index in the record, and returns that entry if it is due. */
function findFirstDue(tx: ActorTransaction, name: string) {
  const [entry] = firstEntries(tx.record, tx.rows, name, 1)
  // If the rows lack a task that the record counts, the actor must not be woken without pause.
  if (entry === undefined) postpone(tx, name, tx.nowMs)
  else updateTaskIndex(tx, name, { firstMs: entry.dueMs, firstId: entry.id, wakeMs: entry.dueMs })
  return entry !== undefined && entry.dueMs <= tx.nowMs ? entry : undefined
}

function firstEntries(record: ActorRecord, rows: ActorRows, name: string, limit: number) {
  const entries: ReturnType<typeof parseTaskIndexRow>[] = []
  const index = findTaskIndex(record, name)
  if (index === undefined) return entries
  const { firstMs: dueMs, firstId: id, count } = index
  if (id !== 0 && Math.min(limit, count) === 1) return [{ dueMs, id }]
  const from = taskIndexRow(rows.actor, name, dueMs, 0)
  const to = taskIndexRow(rows.actor, name, Number.MAX_SAFE_INTEGER, 0)
  const scan = { from, to, limit: Math.min(limit, count), reverse: false }
  rows.scan(scan, (row) => entries.push(parseTaskIndexRow(row)))
  return entries
}

const postpone = (tx: ActorTransaction, name: string, sinceMs: number): void =>
  updateTaskIndex(tx, name, { wakeMs: waitUntilMs(sinceMs, tx.host) })

/**
 * What has become of a due task. A `blocked` one waits for a permit or a worker, and a `postponed`
 * one for a later wake-up.
 */
type Progress = 'advanced' | 'blocked' | 'postponed'

function applyDue(tx: ActorTransaction, actor: ActorId, task: Task, reserve: Reserve): Progress {
  const { nowMs } = tx
  if (isOwnTask(task)) runOwnTask(tx, task)
  else if (task.type === 'request') timeOut(tx, actor, task)
  else if (task.type !== 'effect') runTask(tx, actor, task, undefined)
  else if (deservesGrace(task, tx.host)) extendLease(tx, task)
  else if (isLost(task, nowMs) && lostAttempts(task, nowMs) >= MAX_LOST_WORKERS)
    giveUpSuspect(tx, actor, task)
  else return beginAttempt(tx, actor, task, reserve)
  return 'advanced'
}

function beginAttempt(
  tx: ActorTransaction,
  actor: ActorId,
  task: Task,
  reserve: Reserve,
): Progress {
  const reservation = reserve(tx, actor, task, readSaved(tx, task))
  switch (reservation.type) {
    case 'blocked':
      return 'blocked'
    case 'no-code':
      if (!hasWaitedForCode(task.dueMs ?? 0, tx.host)) return 'postponed'
      if (reservation.failsEffect) runTask(tx, actor, task, unavailableOutcome(reservation.reason))
      else giveUpEffect(tx, actor, task, reservation.reason)
      return 'advanced'
    case 'exhausted':
      runTask(tx, actor, task, ATTEMPTS_LOST)
      return 'advanced'
    default:
      replaceTask(tx, task, reservation.task)
      if (reservation.type === 'reserved') recordLoss(tx, actor, task)
      return 'advanced'
  }
}

/**
 * Adds the task's latest attempt to the metrics and the history, if that attempt has never reported
 * its end.
 */
function recordLoss(tx: ActorTransaction, actor: ActorId, task: Task): void {
  if (isLost(task, tx.nowMs))
    tx.host.attempts.onInterrupted(tx, actor, task, { type: 'lost', message: lossOf(task) })
  if ((task.failed?.last ?? Infinity) >= task.attempts || isBeforeDeletion(tx.record, task.id))
    return
  addAttempt(tx, actor.kind, task, { attempt: task.attempts, error: lossOf(task), atMs: tx.nowMs })
}

/** Fails an effect that keeps ending its workers. */
function giveUpSuspect(tx: ActorTransaction, actor: ActorId, task: LeasedTask): void {
  const outcome = lostOutcome(
    `at least ${MAX_LOST_WORKERS} attempts in a row were lost with their workers, most recently ${task.worker.name}; check whether this input makes a worker crash or run out of memory`,
  )
  recordLoss(tx, actor, task)
  runTask(tx, actor, task, `${outcome.slice(0, -1)},"failures":${task.failed?.count ?? 0}}`)
}

/**
 * Tells whether a worker's lease should start again with this host, because the worker could not
 * renew it while the actor had no host. That happens only once, or a series of new hosts would keep
 * the lease forever.
 */
function deservesGrace(
  { dueMs = 0, worker }: Task,
  { nowMs, openedMs, limits }: ActorHost,
): boolean {
  if (worker === undefined) return false
  const wasExtended = dueMs > worker.renewedMs + limits.leaseMs
  return worker.renewedMs < openedMs && !wasExtended && nowMs < openedMs + limits.leaseMs
}

function extendLease(tx: ActorTransaction, task: Task): void {
  const { host } = tx
  host.mark('durable.lease-extended')
  replaceTask(tx, task, { ...task, dueMs: host.openedMs + host.limits.leaseMs })
}

function timeOut(tx: ActorTransaction, actor: ActorId, request: Task): void {
  tx.host.mark('durable.request-timeout')
  runTask(tx, actor, request, REQUEST_TIMEOUT)
  withdrawRequest(tx, request)
}

/** Makes a dead letter of an effect that the code has long been unable to start. */
function giveUpEffect(tx: ActorTransaction, actor: ActorId, task: Task, error: string): void {
  const { handler, input } = task
  removeTask(tx, task)
  // A deleted actor keeps no dead letter.
  const type = isBeforeDeletion(tx.record, task.id) ? 'dropped' : 'dead'
  if (type === 'dead') addDeadLetter(tx, { ...task, error: abbreviate(error) })
  observe(tx, { ...actor, handler, input, source: 'result', caller: {} }, { type })
}

function unavailableOutcome(text: string): string {
  const message = abbreviate(text)
  const causes = [{ name: HANDLER_UNAVAILABLE, message }]
  return failedOutcome({ reason: 'threw', message, isUndetermined: true, causes })
}

/**
 * Removes a task and runs its handler, with its outcome if it has waited for one. If the handler
 * does not return, the task is stored again.
 */
function runTask(
  tx: ActorTransaction,
  actor: ActorId,
  stored: Task,
  taskOutcome: string | undefined,
): void {
  const task = taskOutcome === undefined ? stored : resultOf(stored, taskOutcome, tx.nowMs)
  const { id, type: source, handler, input, peer, createdMs: sinceMs, trace } = task
  assert(source !== 'effect' && source !== 'request', 'a result handler runs only with an outcome')
  const invocation = {
    ...actor,
    handler,
    input,
    source,
    caller: { actor: peer },
    task: id,
    savedId: savedIdOf(task),
    sinceMs,
    trace,
  }
  removeTask(tx, stored)
  // Only a handler that has returned starts an effect or a request, so an actor without a state was
  // deleted since.
  if (isBeforeDeletion(tx.record, id) || (source === 'result' && tx.record.stateVersion === 0)) {
    observe(tx, invocation, { type: 'dropped' })
    return
  }
  const outcome = consume(tx, invocation)
  if (outcome.type === 'threw') setAside(tx, invocation, task, outcome)
  if (outcome.type === 'rejected') addTask(tx, { ...task, dueMs: waitUntilMs(sinceMs, tx.host) })
}
