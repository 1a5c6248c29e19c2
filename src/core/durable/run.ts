/** Runs one handler, and adds what it has done to its actor's record. User code is behind `Environment`. */

import { must } from '../../base/assert.ts'
import type { Bytes, KeyText } from '../../base/bytes.ts'
import type { Broadcast } from './attachments.ts'
import type { Requester } from './deferred.ts'
import { deleteState, endLife, PROBE } from './deletion.ts'
import { type EffectEnvironment, startEffects } from './effects.ts'
import { writeEvents } from './events.ts'
import { addEntry, eraseHistory, type HistoryEnvironment, type KeptHistory } from './history.ts'
import type { RunEntry } from './history-entry.ts'
import type { CallAccess } from './iam.ts'
import { actorRow } from './keys.ts'
import { storeInputs, withoutInput } from './large-messages.ts'
import { abbreviate, type DurableLimits, MAX_FAILURES } from './limits.ts'
import {
  addOverflow,
  canRefuseRequest,
  enqueue,
  newSend,
  nextSequence,
  placeSends,
} from './outbox.ts'
import type { CallOutcome, Missed, Rejected, Threw, WaitChange, Waiter } from './outcomes.ts'
import type { RunIdentity } from './preconditions.ts'
import type { LeasedTask } from './queues.ts'
import type { ActorRecord, PendingTimer, Send } from './record.ts'
import { isFormer } from './record.ts'
import type { RowEnvironment } from './row-environment.ts'
import { forgetLater } from './saved.ts'
import { outcomeOf } from './tasks.ts'
import { tracedRecord, tracedSends } from './traces.ts'
import type {
  ActorCall,
  ActorId,
  ActorProblem,
  CallResult,
  DurableCaller,
  Exception,
  UserCodeLabel,
} from './types.ts'
import { waitOf, writeReplies } from './waits.ts'

/** One run of a handler or timer. */
export interface Invocation extends UserCodeLabel {
  readonly input: string
  readonly source: 'call' | 'message' | 'request' | 'timer' | 'result' | 'connect'
  readonly caller: DurableCaller
  /** Is called if the handler looks at its caller. */
  readonly onCallerRead?: (() => void) | undefined
  readonly access?: CallAccess | undefined
  /** Of a call. */
  readonly id?: ActorCall['id'] | undefined
  /** Of a call that may be deferred. */
  readonly waiterOf?: (() => Waiter & { readonly hasKey: boolean }) | undefined
  /** Of a call with an idempotency key. */
  readonly digestOf?: (() => string) | undefined
  /** Of a timer. */
  readonly dueMs?: number | undefined
  /** Since when a message, a request or a task has been waiting. */
  readonly sinceMs?: number | undefined
  /** The ID of the task that runs, or of the requester's task. */
  readonly task?: number | undefined
  /** The trace context of its cause, if that was sampled. */
  readonly trace?: string | undefined
  /** Of a timer. */
  readonly isRepeating?: boolean | undefined
}

/** `dead`: it has become a dead letter. `dropped`: it did not run, because its actor was deleted. */
export type Observed = CallOutcome | { readonly type: 'dead' } | { readonly type: 'dropped' }

export type InvocationResult =
  | {
      readonly type: 'returned'
      readonly reply: string
      /** With the handler's timers, collections and tasks. Its version is 0 if the handler has deleted its actor. */
      readonly record: ActorRecord
      readonly sends: readonly Send[]
      readonly events: readonly Bytes[]
      readonly broadcasts: readonly Broadcast[]
      /** The IDs of its new effects, which are in no queue yet. */
      readonly effects: readonly number[]
      /** A later handler replies to the request or the call. */
      readonly deferred?: Requester | undefined
      readonly waits?: readonly WaitChange[]
      /** Its effect's saved values stay. */
      readonly keepsSaved?: boolean
      /** Although it has deleted its actor. */
      readonly keepsHistory?: boolean
      /** An unexpected exception that it has caught. */
      readonly reported?: (Exception & { readonly stack: string }) | undefined
    }
  | { readonly type: 'answered'; readonly reply: string }
  | ((Threw | Rejected) & {
      readonly stack?: string
      /** The caller gets only this. */
      readonly errorId?: string
      /** For a request, as JSON. */
      readonly causes?: string
    })
  | Missed

export interface Environment extends EffectEnvironment, HistoryEnvironment, RowEnvironment {
  /** For how long this thread has had its code. 0 if that is known to be out of date. */
  codeAgeMs(): number
  /** When the host has begun, in cluster time. */
  readonly openedMs: number
  /** Counts and logs that the task's latest attempt was lost with its worker, if the batch commits. */
  onWorkerLost(actor: ActorId, task: LeasedTask): void
  /** Returns the current state of a workflow's run, which may be newer than the record's. Undefined for any other kind. */
  runStateOf(kind: string, record: ActorRecord): RunIdentity | undefined
  /** As in the region's descriptor. */
  readonly recoveredMs?: number | undefined
  /** False once the current input has done its share of work. */
  readonly hasBudget: boolean
  /** Between `invoke` and `settle`: the trace context to store with the work that the handler has started. */
  readonly trace?: string | undefined
  readonly rows: RowEnvironment['rows']
  /** Writes a row that the actor never reads. */
  write(row: KeyText, value: Bytes | undefined, ttlMs?: number): void
  /** Describes the last run, before it is settled. `record` is as the handler found it. */
  describe(
    invocation: Invocation,
    record: ActorRecord,
    result: InvocationResult,
    kept: KeptHistory,
  ): RunEntry
  /** Before a change: removes the end users whom the last one has shut out. Returns false if rows were missed. */
  checkAudience(record: ActorRecord): boolean
  /** After a change, and before it is settled. The broadcasts are sent once the batch is committed. */
  announce(before: ActorRecord, after: ActorRecord, broadcasts: readonly Broadcast[]): void
  /** The state and the rows are changed in place, so `settle` must follow. A query has `answered`. */
  invoke(invocation: Invocation, record: ActorRecord): InvocationResult
  settle(outcome: 'kept' | 'deleted' | 'undone'): void
  /** The version of the kind's definition, if it has the `iam` option. */
  iamVersion(kind: string): number | undefined
  /** When a handler of the kind that has thrown so many times runs again. Undefined if it does not. */
  retryDelayMs(kind: string, attempts: number): number | undefined
  /** When a repeating timer runs next. Undefined if its schedule has ended. */
  nextDueMs(timer: PendingTimer): number | undefined
  /** Reports what became of a handler that no client waits for. */
  observe(invocation: Invocation, outcome: Observed): void
}

export interface Applied {
  readonly record: ActorRecord
  readonly outcome: CallOutcome | Missed
  /** The messages for the record's last overflow row, which is new. */
  readonly overflow?: readonly Send[]
}

const OUTBOX_FULL: Rejected = {
  type: 'rejected',
  code: 'overloaded',
  text: "the actor's outbox is full; retry later, or inspect the actor to see which receiver is behind",
}

/** The name of the error for code that is not run again, because it has ended its process. */
export const HANDLER_STUCK = 'HandlerStuck'
/** The same for work that the code has long been unable to take. */
export const HANDLER_UNAVAILABLE = 'HandlerUnavailable'
const CODE_PROBLEMS: readonly ActorProblem['code'][] = ['not-found', 'incompatible', 'unavailable']

/** Whether another attempt would end in the same way. */
export const isFinal = ({ name, code }: Threw): boolean =>
  code !== undefined || name === HANDLER_STUCK || name === HANDLER_UNAVAILABLE

/** Whether work that cannot run since then should become a dead letter. */
export const hasWaitedForCode = (sinceMs: number, environment: Environment): boolean =>
  Math.min(environment.nowMs - sinceMs, environment.codeAgeMs()) >= environment.limits.codeWaitMs

/** Runs the code. Work that has waited for long enough for a handler, or for a state that fits, counts as having thrown. */
function invoke(
  record: ActorRecord,
  invocation: Invocation,
  environment: Environment,
): InvocationResult {
  if (invocation.source === 'request' && invocation.handler === PROBE) {
    const isAlive = record.stateVersion > 0 && !isFormer(record, Number(invocation.input))
    return { type: 'answered', reply: `${isAlive}` }
  }
  if (!environment.checkAudience(record)) return { type: 'missed' }
  const result = environment.invoke(invocation, record)
  const { handler, sinceMs = invocation.dueMs } = invocation
  if (result.type !== 'rejected' || sinceMs === undefined || !CODE_PROBLEMS.includes(result.code))
    return result
  const { text: message, stack = '' } = result
  // Otherwise each further message would block its sender's outbox again.
  const isKnown = record.failures.some(
    (each) => each.handler === handler && each.message === message,
  )
  if (!hasWaitedForCode(isKnown ? 0 : sinceMs, environment)) return result
  const causes = JSON.stringify([{ name: HANDLER_UNAVAILABLE, message }])
  const forRequester = invocation.source === 'request' && { causes }
  return { type: 'threw', name: HANDLER_UNAVAILABLE, message, stack, ...forRequester }
}

export const nextEvictMs = ({ nowMs, limits }: Environment): number => nowMs + limits.resultsMs

/**
 * Unless the handler has returned, the rows are as they were after the last `settle`, and the record has at most
 * gained the exception and the reply to a request.
 */
export function run(
  before: ActorRecord,
  invocation: Invocation,
  environment: Environment,
): Applied {
  const result = traced(before, invoke(before, invocation, environment), environment)
  const { source, task } = invocation
  const outcome = outcomeFor(result, invocation)
  if (outcome.type === 'rejected' || outcome.type === 'missed') {
    environment.settle('undone')
    return { record: before, outcome }
  }
  const sends = result.type === 'returned' ? [...result.sends] : []
  if (source === 'request' && outcome.type !== 'deferred') sends.push(replyTo(invocation, outcome))
  const placed = asStored(sends, result.type === 'returned' ? result.record : before, environment)
  // A task can wait without keeping its sender's later messages out.
  const isIncoming = source === 'request' || (source === 'message' && task === undefined)
  const place = placeSends(before, placed, isIncoming, environment)
  if (place === 'wait' || place === 'fail') {
    environment.settle('undone')
    environment.mark('durable.outbox-full')
    if (place === 'wait') return { record: before, outcome: OUTBOX_FULL }
    return refuse(before, invocation, environment)
  }
  const history = historyAfter(before, invocation, result, environment)
  let record = before
  if (result.type === 'returned') record = keep(before, result, invocation, environment)
  else environment.settle('undone')
  if (history !== record.history) record = { ...record, history }
  if (outcome.type === 'threw' && outcome.code === undefined) {
    const stack = ('stack' in result && result.stack) || ''
    const { message } = result.type === 'threw' ? result : outcome
    record = addFailure(record, invocation, { message, stack }, environment)
  }
  if (place === 'overflow') environment.mark('durable.outbox-overflow')
  record = storeInputs(record, sends, placed, environment)
  record = place === 'outbox' ? enqueue(record, placed, environment) : addOverflow(record, placed)
  if (result.type === 'returned' && record.stateVersion === 0) record = endLife(record, environment)
  return place === 'outbox' ? { record, outcome } : { record, outcome, overflow: placed }
}

function asStored(sends: readonly Send[], record: ActorRecord, environment: Environment) {
  if (sends.length === 0) return sends
  const first = nextSequence(record, environment.nowMs)
  return sends.map((send, index) => withoutInput(send, first + index))
}

function traced(before: ActorRecord, result: InvocationResult, { trace, rows }: Environment) {
  if (trace === undefined || result.type !== 'returned') return result
  const record = tracedRecord(before, result, trace, rows)
  return { ...result, record, sends: tracedSends(result.sends, trace) }
}

function historyAfter(
  before: ActorRecord,
  invocation: Invocation,
  result: InvocationResult,
  environment: Environment,
): ActorRecord['history'] {
  if (result.type === 'returned' && result.record.stateVersion === 0 && !result.keepsHistory)
    return eraseHistory(before).history
  const kept = environment.historyOf(invocation.kind)
  if (kept?.only !== 'all' || result.type === 'answered') return before.history
  const entry = environment.describe(invocation, before, result, kept)
  return addEntry(before, entry, kept, environment).history
}

function replyTo({ caller, task }: Invocation, result: CallResult): Send {
  const requester = must(caller.actor, 'a request has a sender')
  return newSend(requester, '', outcomeOf(result, 'request'), task)
}

/** Fails a message or a request whose actor has no space for what it sends. That ends a deadlock. */
function refuse(record: ActorRecord, invocation: Invocation, { limits }: Environment): Applied {
  const outcome = overflowFull(record, limits)
  if (invocation.source !== 'request') return { record, outcome }
  if (!canRefuseRequest(record, limits)) return { record, outcome: OUTBOX_FULL }
  const overflow = [replyTo(invocation, outcome)]
  return { record: addOverflow(record, overflow), outcome, overflow }
}

/** All that an end user learns of an unexpected exception. The node's log has the rest. */
export const concealed = (errorId: string): string =>
  `an unexpected error has occurred (ID ${errorId})`

export function outcomeFor(result: InvocationResult, { source }: Invocation): Applied['outcome'] {
  if (result.type === 'returned' && result.deferred)
    return { type: 'deferred', wait: waitOf(result.deferred) }
  if (result.type === 'returned' || result.type === 'answered') {
    return { type: 'returned', reply: result.reply }
  }
  if ('errorId' in result) {
    const text = concealed(result.errorId)
    if (result.type === 'rejected') return { type: 'rejected', code: result.code, text }
    return { type: 'threw', name: 'Error', message: text }
  }
  if ('stack' in result) {
    const { stack: _, ...exception } = result
    return exception
  }
  // The sender's schema accepted an input that the receiver's does not. Waiting would stop its later messages.
  const isMismatch = result.type === 'rejected' && result.code === 'invalid' && source !== 'call'
  return isMismatch ? { type: 'threw', name: 'TypeError', message: result.text } : result
}

function keep(
  before: ActorRecord,
  result: Extract<InvocationResult, { type: 'returned' }>,
  invocation: Invocation,
  environment: Environment,
): ActorRecord {
  const { source, caller, task = 0 } = invocation
  let record = startEffects(result.record, invocation, result.effects, environment)
  if (source === 'result' && caller.actor === undefined && !result.keepsSaved)
    record = forgetLater(record, task, environment)
  const isDeleted = record.stateVersion === 0
  const { broadcasts, waits = [] } = result
  writeReplies(waits, environment)
  environment.announce(before, record, broadcasts)
  environment.onWaits(waits)
  environment.settle(isDeleted ? 'deleted' : 'kept')
  const lastEvent = writeEvents(record, result.events, environment)
  const iamVersion = environment.iamVersion(invocation.kind)
  const kept = { ...record, lastEvent, iamVersion, evictMs: undefined }
  if (!isDeleted) return kept
  return deleteState(actorRow(invocation), kept, nextEvictMs(environment))
}

function addFailure(
  record: ActorRecord,
  { kind, handler, input, source }: Invocation,
  exception: { readonly message: string; readonly stack: string },
  environment: Environment,
): ActorRecord {
  // A client's input may hold a secret, which the handler would not have stored.
  const shown = source === 'call' || source === 'connect' ? '' : abbreviate(input)
  const failure = { handler, input: shown, ...exception, atMs: environment.nowMs }
  const others = record.failures.filter((each) => each.handler !== handler)
  const failures = [...others, failure].slice(-MAX_FAILURES)
  return { ...record, failures, iamVersion: environment.iamVersion(kind) ?? record.iamVersion }
}

function overflowFull({ outbox }: ActorRecord, { overflowBytes }: DurableLimits): Threw {
  const oldest = must(outbox[0], 'a stalled outbox has a message')
  const receiver = `${oldest.to.kind}/${abbreviate(oldest.to.key, 100)}`
  const message =
    `the actor's unsent messages have reached the limit of ${overflowBytes} bytes, and ${receiver} ` +
    `does not accept ${oldest.handler || 'a reply'}; check that it can run that handler, and that no cycle of actors multiplies its messages`
  return { type: 'threw', name: 'RangeError', message }
}
