/**
 * Runs one of a user's handlers within a transaction, and applies what it has done: its record,
 * messages, effects, events and history. Calls, messages, timers and tasks all come through
 * `runHandler`.
 */

import { must } from '../../base/assert.ts'
import { deleteState, endGeneration, PROBE } from './deletion.ts'
import { startEffects } from './effects.ts'
import { writeEvents } from './events.ts'
import { addEntry, eraseHistory } from './history.ts'
import type { HandlerRun, Invocation, InvocationResult } from './invocation.ts'
import { storeInputs, withoutInput } from './large-messages.ts'
import { abbreviate, type DurableLimits, MAX_FAILURES } from './limits.ts'
import {
  addOverflow,
  canRefuseRequest,
  destinationOf,
  enqueue,
  newSend,
  nextSequence,
} from './outbox.ts'
import type { CallOutcome, Rejected, Threw } from './outcomes.ts'
import type { ActorRecord, Send } from './record.ts'
import { isBeforeDeletion } from './record.ts'
import { forgetLater } from './saved.ts'
import { outcomeOf } from './tasks.ts'
import { tracedRecord, tracedSends } from './traces.ts'
import type { ActorHost, ActorTransaction, Savepoint } from './transaction.ts'
import type { ActorProblem, CallResult } from './types.ts'
import { changeWait, waitOf } from './waits.ts'

const OUTBOX_FULL: Rejected = {
  type: 'rejected',
  code: 'overloaded',
  text: "the actor's outbox is full; retry later, or inspect the actor to see which receiver is behind",
}

/** The name of the error for code that is not run again, because it has ended its process. */
export const HANDLER_STUCK = 'HandlerStuck'
/** The name of the error for work that has waited too long for code that can handle it. */
export const HANDLER_UNAVAILABLE = 'HandlerUnavailable'
const CODE_PROBLEMS: readonly ActorProblem['code'][] = ['not-found', 'incompatible', 'unavailable']

/** Whether another attempt would end in the same way. */
export const isFinal = ({ name, code }: Threw): boolean =>
  code !== undefined || name === HANDLER_STUCK || name === HANDLER_UNAVAILABLE

/**
 * Tells whether work that has lacked its code since `sinceMs` has waited long enough to be given
 * up.
 */
export const hasWaitedForCode = (sinceMs: number, { nowMs, kinds, limits }: ActorHost): boolean =>
  Math.min(nowMs - sinceMs, kinds.codeAgeMs()) >= limits.codeWaitMs

type Returned = Extract<InvocationResult, { type: 'returned' }>

/**
 * Runs a handler. If it returns, and its messages fit in the outbox, the transaction has all its
 * changes. If it throws, the transaction gains only the reply to a request, and what the history
 * and the list of failures keep of the exception. If the outcome is a rejection, the transaction is
 * unchanged.
 *
 * A handler whose changes are not kept is rolled back to `savepoint`. Pass an earlier one to undo
 * your own changes with it.
 */
export function runHandler(
  tx: ActorTransaction,
  invocation: Invocation,
  savepoint = tx.savepoint(),
): CallOutcome {
  const { host, record: before } = tx
  const run = withTrace(tx, invoke(tx, invocation))
  const { result } = run
  const outcome = outcomeFor(result, invocation)
  if (outcome.type === 'rejected') {
    tx.rollBackTo(savepoint)
    return outcome
  }

  const { source, task } = invocation
  const sends = result.type === 'returned' ? [...result.sends] : []
  if (source === 'request' && outcome.type !== 'deferred') sends.push(replyTo(invocation, outcome))
  const stored = asStored(sends, result.type === 'returned' ? result.record : before, tx.nowMs)
  // An incoming message blocks its sender while it waits, so it may use the outbox's reserve. A
  // failed message that is retried as a task was already acknowledged, and blocks nobody.
  const isIncoming = source === 'request' || (source === 'message' && task === undefined)
  const destination = destinationOf(before, stored, isIncoming, host)
  if (destination === 'wait' || destination === 'fail') {
    tx.rollBackTo(savepoint)
    host.mark('durable.outbox-full')
    return destination === 'wait' ? OUTBOX_FULL : refuse(tx, invocation, run)
  }

  conclude(tx, invocation, run, savepoint)
  if (outcome.type === 'threw' && outcome.code === undefined)
    addFailure(tx, invocation, result.type === 'threw' ? result : outcome)
  storeInputs(tx, sends, stored)
  if (destination === 'outbox') enqueue(tx, stored)
  else addOverflow(tx, stored)
  // This comes last, so that the handler's own messages and tasks belong to the generation that it
  // has ended.
  if (result.type === 'returned' && tx.record.stateVersion === 0) endGeneration(tx)
  return outcome
}

/**
 * Runs the user's code. Work that has waited too long for a missing handler, or for code that can
 * read the state, counts as having thrown.
 */
function invoke(tx: ActorTransaction, invocation: Invocation): HandlerRun {
  const { host, record } = tx
  if (invocation.source === 'request' && invocation.handler === PROBE) {
    const isAlive = record.stateVersion > 0 && !isBeforeDeletion(record, Number(invocation.input))
    return { result: { type: 'answered', reply: `${isAlive}` }, durationMs: 0 }
  }
  host.subscriptions?.checkBeforeChange(tx)
  const run = host.handlers.invoke(tx, invocation)
  const { result } = run
  const { handler, sinceMs = invocation.dueMs } = invocation
  if (result.type !== 'rejected' || sinceMs === undefined || !CODE_PROBLEMS.includes(result.code))
    return run
  const { text: message, stack = '' } = result
  // Work whose failure is already known waits only while the code is new. Otherwise each further
  // message would block its sender's outbox for the full time.
  const isKnown = record.failures.some(
    (each) => each.handler === handler && each.message === message,
  )
  if (!hasWaitedForCode(isKnown ? 0 : sinceMs, host)) return run
  const causes = JSON.stringify([{ name: HANDLER_UNAVAILABLE, message }])
  const forRequester = invocation.source === 'request' && { causes }
  return {
    ...run,
    result: { type: 'threw', name: HANDLER_UNAVAILABLE, message, stack, ...forRequester },
  }
}

/** Returns the messages as the record will have them, which is without their large inputs. */
function asStored(sends: readonly Send[], record: ActorRecord, nowMs: number) {
  if (sends.length === 0) return sends
  const first = nextSequence(record, nowMs)
  return sends.map((send, index) => withoutInput(send, first + index))
}

/** Adds the run's trace context to the timers, tasks and messages that it has created. */
function withTrace(tx: ActorTransaction, run: HandlerRun): HandlerRun {
  const { trace, result } = run
  if (trace === undefined || result.type !== 'returned') return run
  const record = tracedRecord(tx.record, result, trace, tx.rows)
  return { ...run, result: { ...result, record, sends: tracedSends(result.sends, trace) } }
}

/**
 * Keeps or rolls back the changes of a run that counts, and adds the run to the history and the
 * log.
 */
function conclude(
  tx: ActorTransaction,
  invocation: Invocation,
  run: HandlerRun,
  savepoint: Savepoint,
): void {
  const { result, publish } = run
  const kept = tx.host.kinds.historyOf(invocation.kind)
  const erasesHistory =
    result.type === 'returned' && result.record.stateVersion === 0 && !result.keepsHistory
  const needsEntry = !erasesHistory && kept?.only === 'all' && result.type !== 'answered'
  // The entry shows what has changed, so it is made while the transaction still has the old record.
  const entry = needsEntry && tx.host.handlers.describe(tx, invocation, run, kept)

  if (result.type !== 'returned') tx.rollBackTo(savepoint)
  if (publish !== undefined) tx.afterCommit(publish)
  if (result.type === 'returned') keep(tx, result, invocation)
  if (erasesHistory) eraseHistory(tx)
  if (entry) addEntry(tx, entry, kept)
}

function replyTo({ caller, task }: Invocation, result: CallResult): Send {
  const requester = must(caller.actor, 'a request has a sender')
  return newSend(requester, '', outcomeOf(result, 'request'), task)
}

/**
 * Fails a message or a request whose actor has no space for what it sends. That ends a deadlock.
 */
function refuse(
  tx: ActorTransaction,
  invocation: Invocation,
  { result, publish }: HandlerRun,
): CallOutcome {
  const { limits } = tx.host
  const outcome = overflowFull(tx.record, limits)
  if (invocation.source !== 'request') return outcome
  if (!canRefuseRequest(tx.record, limits)) return OUTBOX_FULL
  // The handler will not run again, so this is the only chance to log why it threw.
  if (result.type !== 'returned' && publish !== undefined) tx.afterCommit(publish)
  addOverflow(tx, [replyTo(invocation, outcome)])
  return outcome
}

/** All that an end user learns of an unexpected exception. The node's log has the rest. */
export const concealed = (errorId: string): string =>
  `an unexpected error has occurred (ID ${errorId})`

/**
 * Converts a handler's result to what its caller gets, which has no stack and no concealed details.
 */
export function outcomeFor(result: HandlerRun['result'], { source }: Invocation): CallOutcome {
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
  // The sender's schema accepted an input that the receiver's does not. Waiting would stop its
  // later messages.
  const isMismatch = result.type === 'rejected' && result.code === 'invalid' && source !== 'call'
  return isMismatch ? { type: 'threw', name: 'TypeError', message: result.text } : result
}

function keep(tx: ActorTransaction, result: Returned, invocation: Invocation): void {
  const { source, caller, savedId = 0 } = invocation
  tx.keepState({ before: tx.record, broadcasts: result.broadcasts })
  tx.record = {
    ...result.record,
    iamVersion: tx.host.kinds.iamVersion(invocation.kind),
    evictMs: undefined,
  }
  startEffects(tx, invocation, result.effects)
  if (source === 'result' && caller.actor === undefined && !result.keepsSaved)
    forgetLater(tx, savedId)
  for (const change of result.waits ?? []) changeWait(tx, change)
  writeEvents(tx, result.events)
  if (tx.record.stateVersion === 0) deleteState(tx)
}

/**
 * Stores a handler's latest unexpected exception in the record, where an operator can inspect it.
 */
function addFailure(
  tx: ActorTransaction,
  { kind, handler, input, source }: Invocation,
  { message, stack = '' }: { readonly message: string; readonly stack?: string },
): void {
  // A client's input may hold a secret, which the handler would not have stored.
  const shown = source === 'call' || source === 'connect' ? '' : abbreviate(input)
  const failure = { handler, input: shown, message, stack, atMs: tx.nowMs }
  const others = tx.record.failures.filter((each) => each.handler !== handler)
  const failures = [...others, failure].slice(-MAX_FAILURES)
  tx.update({ failures, iamVersion: tx.host.kinds.iamVersion(kind) ?? tx.record.iamVersion })
}

function overflowFull({ outbox }: ActorRecord, { overflowBytes }: DurableLimits): Threw {
  const oldest = must(outbox[0], 'a stalled outbox has a message')
  const receiver = `${oldest.to.kind}/${abbreviate(oldest.to.key, 100)}`
  const message =
    `the actor's unsent messages have reached the limit of ${overflowBytes} bytes, and ${receiver} ` +
    `does not accept ${oldest.handler || 'a reply'}; check that it can run that handler, and that no cycle of actors multiplies its messages`
  return { type: 'threw', name: 'RangeError', message }
}
