/**
 * Applies a client's call to an actor, at most once and in the order in which the client made its
 * calls.
 *
 * A client keeps a call's session and sequence number in every retry. The actor stores each result
 * under those numbers (`sessions.ts`), or under the call's idempotency key, and answers a retry
 * from there. A new call runs its handler only after the calls that precede it (`order.ts`).
 */

import { deleteState, endGeneration, nextEvictMs } from './deletion.ts'
import { denied, durableCallerOf, RESULT_NOT_KEPT } from './end-users.ts'
import { eraseHistory, hasEntries } from './history.ts'
import type { RoutedCall } from './iam.ts'
import { isRepair } from './iam.ts'
import { inlineBytes, isLarge } from './inline.ts'
import type { Invocation } from './invocation.ts'
import { hashOfCall, keyRow } from './keys.ts'
import { LARGE_REPLY_MS, RETENTION_MS } from './limits.ts'
import { advanceOrder, EARLY, orderOf } from './order.ts'
import type { CallOutcome, Rejected } from './outcomes.ts'
import { generationOf, stillMatches } from './preconditions.ts'
import type { SessionTable } from './record.ts'
import { exists } from './record.ts'
import { DELETE, DISCARD } from './reserved-names.ts'
import { IN_ROW, mayStore, readResult, writeResult } from './result-rows.ts'
import { outcomeFor, runHandler } from './run.ts'
import { forgetLater, savedIdOf } from './saved.ts'
import { storeTable, tableWith } from './session-rows.ts'
import { addResult, lookUpResult } from './sessions.ts'
import { addTask, readTask, takeDeadLetter } from './tasks.ts'
import type { ActorHost, ActorTransaction } from './transaction.ts'
import type { CallAnswer } from './types.ts'
import { outcomeOfWait, ownerOf, restoreWaiter, WAIT_WITHDRAWN } from './waits.ts'
import { withdrawWait } from './withdrawals.ts'

const SESSION_EXPIRED: Rejected = {
  type: 'rejected',
  code: 'session-expired',
  text: 'the actor no longer has the results of this session; open a new session',
}

const KEY_REUSED: Rejected = {
  type: 'rejected',
  code: 'key-reused',
  text: 'this idempotency key was used for another handler or input; use a new key for each operation',
}

const ALREADY_REPEATED: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: "the actor has started this dead letter's work again; discard the dead letter, or replay it when that work has ended",
}

const NO_ID: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'the input must be the ID of a dead letter',
}

/**
 * Refuses a call that later calls have overtaken, because its client gave it up or missed a
 * refusal. No further attempt could succeed.
 */
const PASSED: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'an earlier attempt of the call was refused or given up, and later calls have overtaken it; make a new call',
}

const NOTHING_TO_DO: CallAnswer = { type: 'returned', reply: 'false' }

/**
 * Tells whether a call needs no write. A query that overtakes a given-up call does need one, so
 * that the given-up call cannot take effect afterwards.
 */
export const onlyReads = ({ position, withdraws }: RoutedCall, isQuery: boolean): boolean =>
  isQuery && !position?.passes && withdraws === undefined

/**
 * Runs a call and records its result, or returns the result of an earlier attempt.
 *
 * A call that throws or changes nothing is recorded too. Otherwise a delayed attempt could take
 * effect after the caller was told that the call had none. A query cannot take effect, so its
 * result is not recorded.
 */
export function applyCall(tx: ActorTransaction, call: RoutedCall, isQuery: boolean): CallOutcome {
  const { id, position, withdraws } = call
  const { limits } = tx.host
  if (withdraws !== undefined) return withdraw(tx, call, withdraws)
  if (isQuery) return applyQuery(tx, call)
  const table = tableWith(tx, position ? [id.session, position.session] : [id.session])
  const order = position && orderOf(table, position)
  if (order === 'early') return EARLY
  const ordered = position && order === 'due' ? advanceOrder(table, position) : table

  const earlier = lookUpEarlier(tx, table, call)
  if (earlier !== undefined) {
    if (earlier.type === 'deferred') restoreWaiter(tx, earlier.wait)
    if (ordered !== table && earlier.type !== 'rejected') storeTable(tx, ordered)
    return earlier
  }
  if (order === 'over') tx.host.mark('durable.call-passed')
  if (order === 'over') return PASSED
  // The caller is checked only now, because a retry must get its result even if the call itself has
  // removed its user.
  const refusal = order === 'expired' ? SESSION_EXPIRED : checkCaller(tx, call)
  if (refusal !== undefined) return refusal

  const apply = isRepair(call.handler) ? repair : runHandler
  const outcome = meetsPrecondition(tx, call)
    ? apply(tx, invocationOf(call, tx.host))
    : NOTHING_TO_DO
  if (outcome.type === 'rejected') return outcome
  const result = storeResult(tx, call, outcome)
  storeTable(tx, addResult(ordered, id, result, limits, inlineBytes(limits)))
  if (tx.record.evictMs !== undefined) tx.update({ evictMs: nextEvictMs(tx) })
  return outcome
}

/**
 * Makes a dry run of a call that has arrived early, so that its rows are loaded together with those
 * of the calls before it.
 */
export function rehearseCall(tx: ActorTransaction, call: RoutedCall): void {
  if (isRepair(call.handler) || tx.host.usage.checkTime(call) !== undefined) return
  if (checkCaller(tx, call) !== undefined) return
  tx.rehearse((rows) => {
    if (call.once !== undefined) rows.get(keyRowOf(tx, call))
    runQuery(tx, invocationOf(call, tx.host))
  })
}

function invocationOf(call: RoutedCall, host: ActorHost): Invocation {
  const { actor, handler, input, id, access, trace, once, user } = call
  const { kind, key } = actor
  const caller = durableCallerOf(call)
  const waiterOf = () => ({ owner: ownerOf(call, host), user: user?.id, hasKey: !!once })
  const digestOf = once && !user ? () => once.hash + host.checksumOf(call) : undefined
  return {
    kind,
    key,
    handler,
    input,
    source: 'call',
    id,
    caller,
    access,
    trace,
    waiterOf,
    digestOf,
  }
}

function applyQuery(tx: ActorTransaction, call: RoutedCall): CallOutcome {
  const position = call.position?.after || call.position?.passes ? call.position : undefined
  const table = tableWith(tx, position ? [position.session] : [])
  const order = position && orderOf(table, position)
  if (order === 'early') return EARLY
  if (order === 'expired') return SESSION_EXPIRED
  const outcome =
    tx.host.usage.checkTime(call) ??
    checkCaller(tx, call) ??
    runQuery(tx, invocationOf(call, tx.host))
  // A retry stores the table too, because only the commit makes such a query linearizable.
  if (position?.passes && outcome.type !== 'rejected') storeTable(tx, advanceOrder(table, position))
  return outcome
}

/**
 * Ends a wait that its client has given up. If the reply has come just before, the client gets it
 * after all.
 */
function withdraw(tx: ActorTransaction, call: RoutedCall, wait: string): CallOutcome {
  const outOfTime = tx.host.usage.checkTime(call)
  if (outOfTime !== undefined) return outOfTime
  const outcome = outcomeOfWait(tx, wait, ownerOf(call, tx.host))
  if (outcome.type !== 'deferred') return checkCaller(tx, call) ?? outcome
  withdrawWait(tx, wait)
  return WAIT_WITHDRAWN
}

/**
 * Tells whether the actor is still the one that a bulk job has selected. See `preconditions.ts`.
 */
function meetsPrecondition(tx: ActorTransaction, { actor, onlyIf }: RoutedCall): boolean {
  if (onlyIf === undefined) return true
  const { record, host } = tx
  const run = host.kinds.traitsOf(actor.kind).hasRunId ? host.handlers.runStateOf(tx) : undefined
  const isSame = generationOf(record, run) === onlyIf.generation
  return isSame && stillMatches(actor.kind, record, JSON.parse(onlyIf.where))
}

/**
 * Returns why an end user may not make this call. IAM has already decided about the calls of
 * principals.
 */
function checkCaller(tx: ActorTransaction, call: RoutedCall): Rejected | undefined {
  const { actor, handler: name, input, user } = call
  if (user === undefined) return undefined
  if (isRepair(name)) return denied(`only an operator may call ${name}`)
  return tx.host.handlers.authorize(tx, { actor, type: 'call', name, input, user }).denial
}

/** Runs a handler for its reply, and leaves the transaction unchanged. */
export function runQuery(tx: ActorTransaction, invocation: Invocation): CallOutcome {
  const savepoint = tx.savepoint()
  const { result } = tx.host.handlers.invoke(tx, invocation)
  tx.rollBackTo(savepoint)
  return outcomeFor(result, invocation)
}

/**
 * Returns the result of an earlier attempt or of a call with the same key, or why the call cannot
 * run now.
 */
function lookUpEarlier(
  tx: ActorTransaction,
  table: SessionTable,
  call: RoutedCall,
): CallOutcome | undefined {
  const known = lookUpResult(table, call.id)
  if (known !== 'new' && !isInRow(known)) {
    tx.host.mark(known === 'expired' ? 'durable.session-expired' : 'durable.duplicate-call')
    return known === 'expired' ? SESSION_EXPIRED : known
  }
  // The time is checked only now, because a slow call is sent again while it runs, and may itself
  // use up its user's time.
  const outOfTime = tx.host.usage.checkTime(call)
  if (outOfTime !== undefined) return outOfTime
  if (known === 'new') return call.once && lookUpKey(tx, call)
  const found = lookUpKey(tx, call)
  // The call was applied, so no other error may suggest that it was not.
  return found === undefined || found === KEY_REUSED ? SESSION_EXPIRED : found
}

const isInRow = (known: ReturnType<typeof lookUpResult>): boolean =>
  typeof known === 'object' && known.type === 'returned' && known.reply === IN_ROW.reply

const keyRowOf = ({ rows }: ActorTransaction, { once, id }: RoutedCall) =>
  keyRow(rows.actor, once?.hash ?? hashOfCall(id))

const storedChecksumOf = ({ host }: ActorTransaction, call: RoutedCall): string =>
  call.once === undefined ? '' : host.checksumOf(call)

function lookUpKey(tx: ActorTransaction, call: RoutedCall) {
  const stored = readResult(tx.rows, keyRowOf(tx, call), tx.nowMs)
  if (stored === undefined) return undefined
  tx.host.mark('durable.duplicate-key')
  if (stored.checksum !== storedChecksumOf(tx, call)) return KEY_REUSED
  return stored.isDropped ? RESULT_NOT_KEPT : stored.result
}

/**
 * Writes a result to a row of its own if the reply is large or the call has an idempotency key.
 * Returns what the session should keep: the result, the placeholder `IN_ROW`, or undefined if the
 * end user's budget is used up.
 */
function storeResult(
  tx: ActorTransaction,
  call: RoutedCall,
  result: CallAnswer,
): CallAnswer | undefined {
  const { once, user } = call
  const isKept = mayStore(tx, user?.id, result, once ? RETENTION_MS : LARGE_REPLY_MS)
  const needsRow = isKept && result.type === 'returned' && isLarge(result.reply)
  // An unexpected exception is not stored under the key, so that a webhook which is sent again
  // works once the bug is fixed.
  const isBug = result.type === 'threw' && result.code === undefined
  if (needsRow || (once !== undefined && !isBug))
    writeResult(tx, keyRowOf(tx, call), storedChecksumOf(tx, call), isKept ? result : undefined)
  if (!isKept) return undefined
  return needsRow ? IN_ROW : result
}

/**
 * Replays or discards a dead letter, or deletes the actor. None of these needs the actor's code.
 */
function repair(tx: ActorTransaction, { handler, input }: Invocation): CallOutcome {
  if (handler === DELETE) return deleteActor(tx)
  if (!/^\d{1,16}$/.test(input)) return NO_ID
  const untouched = tx.savepoint()
  const task = takeDeadLetter(tx, Number(input))
  if (task === undefined) return NOTHING_TO_DO
  if (handler !== DISCARD && readTask(tx, task.id) !== undefined) {
    tx.rollBackTo(untouched)
    return ALREADY_REPEATED
  }
  // An effect becomes a dead letter for lack of code, not of attempts. It keeps its count, because
  // attempt numbers order its saved values and chunks.
  const attempts = task.type === 'effect' ? task.attempts : 0
  if (handler === DISCARD) forgetLater(tx, savedIdOf(task))
  else addTask(tx, { ...task, attempts, worker: undefined, dueMs: tx.nowMs })
  return { type: 'returned', reply: 'true' }
}

function deleteActor(tx: ActorTransaction): CallOutcome {
  const before = tx.record
  tx.host.subscriptions?.checkBeforeChange(tx)
  tx.keepState({ before, broadcasts: [] })
  eraseHistory(tx)
  deleteState(tx)
  endGeneration(tx)
  return { type: 'returned', reply: `${exists(before) || hasEntries(before)}` }
}
