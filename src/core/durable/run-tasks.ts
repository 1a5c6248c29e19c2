/** Advances an actor's tasks: starts effects, passes outcomes to result handlers, and retries handlers that threw. */

import type { ChunkRange } from './chunk-log.ts'
import type { MissingEffect, Taker } from './effects.ts'
import { block, leased } from './effects.ts'
import { addAttempt } from './history.ts'
import { parseQueueRow, queueRow } from './keys.ts'
import { abbreviate } from './limits.ts'
import { isLost, lossOf, lostAttempts, MAX_LOST_WORKERS } from './lost-attempts.ts'
import type { Threw } from './outcomes.ts'
import type { LeasedTask } from './queues.ts'
import type { ActorRecord, Task } from './record.ts'
import { isFormer } from './record.ts'
import {
  type Applied,
  type Environment,
  HANDLER_UNAVAILABLE,
  hasWaitedForCode,
  type Invocation,
  isFinal,
  run,
} from './run.ts'
import { addSaved, readSaved, type SavedValue } from './saved.ts'
import {
  addDeadLetter,
  addTask,
  awaitsOutcome,
  errorOf,
  failedOutcome,
  findQueue,
  readTask,
  removeTask,
  replaceTask,
  resultOf,
  setQueue,
  waitUntilMs,
} from './tasks.ts'
import type { ActorId } from './types.ts'
import { isOwnTask, runOwnTask, withdrawRequest } from './withdrawals.ts'

/** What the thread that runs an attempt of an effect knows about it. */
export interface AttemptReport {
  readonly actor: ActorId
  readonly task: number
  readonly attempt: number
  /** When the next attempt is due: after the lease, or the backoff. Undefined if `text` is the effect's outcome. */
  readonly afterMs: number | undefined
  /** Otherwise why the attempt has failed, or empty while it runs. */
  readonly text: string
  /** A report with these says nothing else, and changes no row. */
  readonly chunks?: ChunkRange | undefined
  /** Of an attempt that has ended, if its kind keeps a history. */
  readonly durationMs?: number | undefined
  readonly endedMs?: number | undefined
  /** Likewise what it has thrown, as JSON, unless the outcome has that. */
  readonly causes?: string | undefined
  /** A report with this says nothing else. */
  readonly saved?: SavedValue | undefined
}

export type ChunkReport = Pick<AttemptReport, 'actor' | 'task' | 'attempt' | 'chunks'>

/** The tasks of one queue that one job handles. */
const QUEUE_STEPS = 16

const REQUEST_TIMEOUT = failedOutcome({
  reason: 'timeout',
  message: 'no reply arrived in time; the request may have been applied, or may still be',
  isUndetermined: true,
})

/** The workflow library knows the name of this cause, and parks the run. */
const lostOutcome = (message: string, names = ['AttemptsLost']): string =>
  failedOutcome({
    reason: 'timeout',
    message,
    isUndetermined: true,
    causes: names.map((name) => ({ name, message })),
  })

const ATTEMPTS_LOST = lostOutcome(
  'every attempt ended with its thread, node or worker; the effect may have taken place',
)

/** Runs a handler for which no client waits. */
export function consume(
  before: ActorRecord,
  invocation: Invocation,
  environment: Environment,
): Applied {
  const applied = run(before, invocation, environment)
  if (applied.outcome.type !== 'missed') environment.observe(invocation, applied.outcome)
  return applied
}

/** Keeps the input of a handler that threw: as a task, or after its last attempt as a dead letter. */
export function setAside(
  record: ActorRecord,
  invocation: Invocation,
  task: Task,
  threw: Threw,
  environment: Environment,
): ActorRecord {
  const { rows, nowMs } = environment
  const { trace } = invocation
  const failed = { ...task, attempts: task.attempts + 1, error: threw.message, trace }
  const delayMs = isFinal(threw)
    ? undefined
    : environment.retryDelayMs(invocation.kind, failed.attempts)
  if (delayMs === undefined) environment.observe(invocation, { type: 'dead' })
  const after =
    delayMs === undefined
      ? addDeadLetter(record, rows, failed)
      : addTask(record, rows, { ...failed, dueMs: nowMs + delayMs })
  environment.keepRows()
  return { ...after, iamVersion: environment.iamVersion(invocation.kind) ?? after.iamVersion }
}

/** Only the first outcome of a task counts. Returns undefined if rows were missed. */
export function applyOutcome(
  record: ActorRecord,
  actor: ActorId,
  id: number,
  outcome: string,
  environment: Environment,
): ActorRecord | undefined {
  const task = readTask(record, environment.rows, id)
  if (environment.rows.hasMissed) return undefined
  if (awaitsOutcome(task)) return runTask(record, actor, task, outcome, environment)
  environment.mark('durable.late-outcome')
  return record
}

/** `isWanted`: the effect had no outcome yet. Returns undefined if rows were missed. */
export function applyReport(
  stored: ActorRecord,
  report: AttemptReport,
  environment: Environment,
): { readonly record: ActorRecord; readonly isWanted: boolean } | undefined {
  if (report.saved !== undefined) return applySave(stored, report, report.saved, environment)
  const { rows, nowMs } = environment
  const { actor, task: id, attempt, afterMs, text } = report
  const task = readTask(stored, rows, id)
  const isWanted = awaitsOutcome(task)
  const before = isWanted ? withAttempt(stored, task, report, environment) : stored
  if (afterMs === undefined || rows.hasMissed) {
    const record = applyOutcome(before, actor, id, text, environment)
    return record && { record, isWanted }
  }
  if (!isWanted || task.attempts !== attempt) return { record: before, isWanted }
  const isNewFailure = text !== '' && task.failed !== undefined && task.failed.last < attempt
  const failed = isNewFailure ? { count: task.failed.count + 1, last: attempt } : task.failed
  const next = {
    ...task,
    dueMs: nowMs + afterMs,
    error: text || task.error,
    failed,
    worker: undefined,
    // The worker has survived this attempt.
    lost: undefined,
  }
  const record = replaceTask(before, rows, task, next)
  environment.keepRows()
  return { record, isWanted }
}

/** `isWanted`: the attempt has neither ended nor been replaced, so its value counts. */
function applySave(
  before: ActorRecord,
  { actor, task: id, attempt }: AttemptReport,
  value: SavedValue,
  environment: Environment,
) {
  const task = readTask(before, environment.rows, id)
  if (environment.rows.hasMissed) return undefined
  if (task?.type !== 'effect' || task.attempts !== attempt || task.failed?.last === attempt)
    return { record: before, isWanted: false }
  const added = addSaved(before, task, value, environment)
  if (typeof added !== 'string') return added && { record: added, isWanted: true }
  const outcome = failedOutcome({ reason: 'invalid-output', message: added, isUndetermined: true })
  const record = applyOutcome(before, actor, id, outcome, environment)
  return record && { record, isWanted: false }
}

/** Adds an attempt that has ended to the history. Its report may arrive twice. */
function withAttempt(
  record: ActorRecord,
  task: Task,
  { actor, attempt, afterMs, text, durationMs, endedMs = Infinity, causes }: AttemptReport,
  environment: Environment,
): ActorRecord {
  const isOutcome = afterMs === undefined
  const isNew = isOutcome || (task.attempts === attempt && (task.failed?.last ?? 0) < attempt)
  if (durationMs === undefined || !isNew || isFormer(record, task.id)) return record
  const error = isOutcome ? errorOf(text) : { message: text, causes: causes && JSON.parse(causes) }
  // The report may have waited for rows or a commit. Or its node's clock may be ahead.
  const atMs = Math.min(endedMs, environment.nowMs)
  const entry = { attempt, atMs, durationMs, error: error?.message, causes: error?.causes }
  return addAttempt(record, actor.kind, task, entry, environment)
}

/** Handles the first tasks of a queue that are due. Those for workers can start only with a `taker`. */
export function applyQueue(
  before: ActorRecord,
  actor: ActorId,
  name: string,
  environment: Environment,
  taker?: Taker,
): ActorRecord {
  const { rows, nowMs } = environment
  const first = (record: ActorRecord, limit: number) => {
    const entries: ReturnType<typeof parseQueueRow>[] = []
    const queue = findQueue(record, name)
    if (queue === undefined) return entries
    const { firstMs: dueMs, firstId: id, count } = queue
    if (id !== 0 && Math.min(limit, count) === 1) return [{ dueMs, id }]
    const from = queueRow(rows.actor, name, dueMs, 0)
    const to = queueRow(rows.actor, name, Number.MAX_SAFE_INTEGER, 0)
    const scan = { from, to, limit: Math.min(limit, count), reverse: false }
    rows.scan(scan, (row) => entries.push(parseQueueRow(row)))
    return entries
  }
  // Also if the rows lack a task that the record counts, or the actor would be woken without pause.
  const postpone = (record: ActorRecord, sinceMs: number) =>
    setQueue(record, name, { wakeMs: waitUntilMs(sinceMs, environment) })
  // What is missed here is loaded together.
  for (const { id, dueMs } of first(before, QUEUE_STEPS + 1))
    if (dueMs <= nowMs) readTask(before, rows, id)
  let record = before
  for (let steps = 0; ; steps++) {
    const [entry] = first(record, 1)
    if (rows.hasMissed || findQueue(record, name) === undefined) return record
    if (entry === undefined) return postpone(record, nowMs)
    const { id, dueMs } = entry
    record = setQueue(record, name, { firstMs: dueMs, firstId: id, wakeMs: dueMs })
    if (dueMs > nowMs || steps === QUEUE_STEPS || (steps > 0 && !environment.hasBudget))
      return record
    const task = readTask(record, rows, id)
    if (rows.hasMissed) return record
    const next = task ? applyDue(record, actor, task, environment, taker) : 'postponed'
    if (next === undefined) return record
    if (next === 'postponed') return postpone(record, dueMs)
    if (next === 'blocked') return block(record, name)
    record = next
  }
}

function applyDue(
  record: ActorRecord,
  actor: ActorId,
  task: Task,
  environment: Environment,
  taker: Taker | undefined,
): ActorRecord | 'blocked' | 'postponed' | undefined {
  if (isOwnTask(task)) return runOwnTask(record, task, environment)
  if (task.type === 'request') return timeOut(record, actor, task, environment)
  if (task.type !== 'effect') return runTask(record, actor, task, undefined, environment)
  const extended = task.worker && extendLease(record, task as LeasedTask, environment)
  if (extended !== undefined) return extended
  const { nowMs } = environment
  if (isLost(task, nowMs) && lostAttempts(task, nowMs) >= MAX_LOST_WORKERS)
    return giveUpSuspect(record, actor, task, environment)
  const saved = readSaved(record, environment.rows, task)
  if (environment.rows.hasMissed) return undefined
  const claimed = leased(task, environment, taker)
  const claim = environment.claim(actor, claimed, saved)
  if (typeof claim === 'object') return giveUpEffect(record, actor, task, claim, environment)
  if (claim === 'blocked') return claim
  if (claim === 'exhausted') return runTask(record, actor, task, ATTEMPTS_LOST, environment)
  const next = claim === 'running' ? { ...task, dueMs: claimed.dueMs } : claimed
  const after = replaceTask(record, environment.rows, task, next)
  environment.keepRows()
  if (claim === 'running') return after
  if (isLost(task, nowMs)) environment.onWorkerLost(actor, task)
  return withLoss(after, actor, task, environment)
}

/** Adds the task's latest attempt to the history, if that has never reported its end. */
function withLoss(record: ActorRecord, { kind }: ActorId, task: Task, environment: Environment) {
  if ((task.failed?.last ?? Infinity) >= task.attempts || isFormer(record, task.id)) return record
  const entry = { attempt: task.attempts, error: lossOf(task), atMs: environment.nowMs }
  return addAttempt(record, kind, task, entry, environment)
}

/** Fails an effect that keeps ending its workers. Returns undefined if rows were missed. */
function giveUpSuspect(
  before: ActorRecord,
  actor: ActorId,
  task: LeasedTask,
  environment: Environment,
) {
  const outcome = lostOutcome(
    `at least ${MAX_LOST_WORKERS} attempts in a row were lost with their workers, most recently ${task.worker.name}; check whether this input makes a worker crash or run out of memory`,
    // The workflow library of 0.4.0 parks a run on this first cause. Otherwise it would count the losses as failures.
    environment.runStateOf(actor.kind, before) ? ['HandlerUnavailable', 'AttemptsLost'] : undefined,
  )
  const withFailures = `${outcome.slice(0, -1)},"failures":${task.failed?.count ?? 0}}`
  const record = runTask(
    withLoss(before, actor, task, environment),
    actor,
    task,
    withFailures,
    environment,
  )
  if (record !== undefined) environment.onWorkerLost(actor, task)
  return record
}

/**
 * A worker could not renew while the actor had no host, so a lease also runs from the start of this one. That happens only
 * once, or new hosts would keep it forever. Returns undefined if the lease is over.
 */
function extendLease(
  record: ActorRecord,
  task: LeasedTask,
  environment: Environment,
): ActorRecord | undefined {
  const { nowMs, openedMs, limits, rows } = environment
  const { dueMs = 0, worker } = task
  const wasExtended = dueMs > worker.renewedMs + limits.leaseMs
  const graceMs = openedMs + limits.leaseMs
  if (worker.renewedMs < openedMs && !wasExtended && nowMs < graceMs) {
    const after = replaceTask(record, rows, task, { ...task, dueMs: graceMs })
    environment.mark('durable.lease-extended')
    environment.keepRows()
    return after
  }
  return undefined
}

function timeOut(before: ActorRecord, actor: ActorId, request: Task, environment: Environment) {
  environment.mark('durable.request-timeout')
  const timedOut = runTask(before, actor, request, REQUEST_TIMEOUT, environment)
  if (timedOut === undefined) return undefined
  const record = withdrawRequest(timedOut, request, environment)
  environment.keepRows()
  return record
}

/** Makes a dead letter or a failure of an effect that the code has long been unable to start. */
function giveUpEffect(
  before: ActorRecord,
  actor: ActorId,
  task: Task,
  { missing: error, isFailure }: MissingEffect,
  environment: Environment,
): ActorRecord | 'postponed' | undefined {
  const { rows } = environment
  const { handler, input, dueMs = 0 } = task
  if (!hasWaitedForCode(dueMs, environment)) return 'postponed'
  if (isFailure) return runTask(before, actor, task, unavailableOutcome(error), environment)
  let record = removeTask(before, rows, task)
  // A deleted actor keeps no dead letter.
  const type = isFormer(before, task.id) ? 'dropped' : 'dead'
  if (type === 'dead') record = addDeadLetter(record, rows, { ...task, error: abbreviate(error) })
  environment.observe({ ...actor, handler, input, source: 'result', caller: {} }, { type })
  environment.keepRows()
  return record
}

function unavailableOutcome(text: string): string {
  const message = abbreviate(text)
  const causes = [{ name: HANDLER_UNAVAILABLE, message }]
  return failedOutcome({ reason: 'threw', message, isUndetermined: true, causes })
}

/** Runs the handler of a task, with its outcome if it waited for one. Returns undefined if rows were missed. */
function runTask(
  before: ActorRecord,
  actor: ActorId,
  stored: Task,
  taskOutcome: string | undefined,
  environment: Environment,
): ActorRecord | undefined {
  const { rows, nowMs } = environment
  const task = taskOutcome === undefined ? stored : resultOf(stored, taskOutcome, nowMs)
  const { id, handler, input, peer } = task
  const source = task.type as 'result' | 'message' | 'timer'
  const invocation = {
    ...actor,
    handler,
    input,
    source,
    caller: { actor: peer },
    task: id,
    sinceMs: task.createdMs,
    trace: task.trace,
  }
  // Only a handler that has returned starts an effect or a request, so an actor without a state was deleted since.
  if (isFormer(before, id) || (task.type === 'result' && before.stateVersion === 0)) {
    const record = removeTask(before, rows, stored)
    environment.keepRows()
    environment.observe(invocation, { type: 'dropped' })
    return record
  }
  const { record, outcome } = consume(removeTask(before, rows, stored), invocation, environment)
  if (outcome.type === 'returned') return record
  if (outcome.type === 'missed') return undefined
  // The removal was undone with the handler's changes, but only in the rows.
  removeTask(before, rows, stored)
  if (outcome.type === 'threw') return setAside(record, invocation, task, outcome, environment)
  const after = addTask(record, rows, { ...task, dueMs: waitUntilMs(task.createdMs, environment) })
  environment.keepRows()
  return after
}
