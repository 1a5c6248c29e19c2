/** Applies a client's call to an actor's record: once, and in its turn. */

import { deleteState, endLife } from './deletion.ts'
import type { Authorizer } from './end-users.ts'
import { checkUser, denied, durableCallerOf, RESULT_NOT_KEPT } from './end-users.ts'
import { eraseHistory, hasEntries } from './history.ts'
import type { RoutedCall } from './iam.ts'
import { isRepair } from './iam.ts'
import { hashOfCall, keyRow } from './keys.ts'
import { isLarge, LARGE_REPLY_MS, RETENTION_MS } from './limits.ts'
import { EARLY, takeTurn, turnOf } from './order.ts'
import type { Rejected } from './outcomes.ts'
import { MISSED } from './outcomes.ts'
import { generationOf, stillMatches } from './preconditions.ts'
import type { ActorRecord, SessionTable } from './record.ts'
import { exists } from './record.ts'
import { DELETE, DISCARD } from './reserved-names.ts'
import { IN_ROW, readResult, writeResult } from './result-rows.ts'
import type { Applied, Environment, Invocation } from './run.ts'
import { nextEvictMs, outcomeFor, run } from './run.ts'
import { forgetLater } from './saved.ts'
import { inlineBytes, storeTable, tableWith } from './session-rows.ts'
import { addResult, lookUpResult } from './sessions.ts'
import { addTask, takeDeadLetter } from './tasks.ts'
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

const NO_ID: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'the input must be the ID of a dead letter',
}

/** Its client has given it up, or has missed a refusal. No further attempt could succeed. */
const PASSED: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'an earlier attempt of the call was refused or given up, and later calls have passed it',
}

const NOTHING_TO_DO: CallAnswer = { type: 'returned', reply: 'false' }

type CallEnvironment = Environment & Authorizer

/** A query that passes a call is recorded, so that the call has no effect after it. */
export const onlyReads = ({ place, withdraws }: RoutedCall, isQuery: boolean): boolean =>
  isQuery && !place?.passes && withdraws === undefined

/**
 * Also records a call that throws or changes nothing. Otherwise a delayed attempt could take effect
 * after the caller was told that the call had none. A query cannot take effect, and is not recorded.
 */
export function applyCall(
  before: ActorRecord,
  call: RoutedCall,
  isQuery: boolean,
  environment: CallEnvironment,
): Applied {
  const { id, place, withdraws } = call
  if (withdraws !== undefined) return withdraw(before, call, withdraws, environment)
  if (isQuery) return applyQuery(before, call, environment)
  const table = tableWith(place ? [id.session, place.session] : [id.session], before, environment)
  if (environment.rows.hasMissed) return { record: before, outcome: MISSED }
  const turn = place && turnOf(table, place)
  if (turn === 'early') return { record: before, outcome: EARLY }
  const ordered = place && turn === 'due' ? takeTurn(table, place) : table
  const earlier = lookUpEarlier(table, call, environment)
  if (earlier !== undefined) {
    const isTurn = ordered !== table && hasRun(earlier)
    const record =
      earlier.type === 'deferred' ? restoreWaiter(before, earlier.wait, environment) : before
    if (environment.rows.hasMissed) return { record: before, outcome: MISSED }
    return { record: isTurn ? storeTable(ordered, record, environment) : record, outcome: earlier }
  }
  if (turn === 'over') environment.mark('durable.call-passed')
  if (turn === 'over') return { record: before, outcome: PASSED }
  // Only now, because a retry must get its result even if the call itself has removed its user.
  const refusal = turn === 'expired' ? SESSION_EXPIRED : checkCaller(before, call, environment)
  if (refusal !== undefined) return { record: before, outcome: refusal }
  const apply = isRepair(call.handler) ? repair : run
  const applied = meetsPrecondition(before, call, environment)
    ? apply(before, invocationOf(call, environment), environment)
    : { record: before, outcome: NOTHING_TO_DO }
  const { record, outcome } = applied
  if (!hasRun(outcome)) return applied
  const result = storeResult(call, outcome, environment)
  const added = addResult(ordered, id, result, environment.limits, inlineBytes(environment))
  const evictMs = record.evictMs === undefined ? undefined : nextEvictMs(environment)
  return { record: { ...storeTable(added, record, environment), evictMs }, outcome }
}

/** Runs a call before its turn and discards that, so that its rows are loaded together with those of the calls before it. */
export function rehearseCall(
  record: ActorRecord,
  call: RoutedCall,
  environment: CallEnvironment,
): void {
  if (isRepair(call.handler) || environment.checkTime(call) !== undefined) return
  if (checkCaller(record, call, environment) !== undefined) return
  if (call.once !== undefined) environment.rows.get(keyRowOf(call, environment))
  environment.rows.forceMiss()
  runQuery(record, invocationOf(call, environment), environment)
}

const hasRun = (outcome: Applied['outcome']): outcome is CallAnswer =>
  outcome.type !== 'rejected' && outcome.type !== 'missed'

function invocationOf(call: RoutedCall, environment: CallEnvironment): Invocation {
  const { actor, handler, input, id, access, trace, once, user } = call
  const { kind, key } = actor
  const caller = durableCallerOf(call)
  const waiterOf = () => ({ owner: ownerOf(call, environment), user: user?.id, hasKey: !!once })
  const digestOf = once && !user ? () => once.hash + environment.checksumOf(call) : undefined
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

function applyQuery(record: ActorRecord, call: RoutedCall, environment: CallEnvironment): Applied {
  const place = call.place?.after || call.place?.passes ? call.place : undefined
  const table = tableWith(place ? [place.session] : [], record, environment)
  if (environment.rows.hasMissed) return { record, outcome: MISSED }
  const turn = place && turnOf(table, place)
  if (turn === 'early') return { record, outcome: EARLY }
  if (turn === 'expired') return { record, outcome: SESSION_EXPIRED }
  const outcome =
    environment.checkTime(call) ??
    checkCaller(record, call, environment) ??
    runQuery(record, invocationOf(call, environment), environment)
  if (!place?.passes || !hasRun(outcome)) return { record, outcome }
  // Also for a retry, because only the commit makes it linearizable.
  return { record: storeTable(takeTurn(table, place), record, environment), outcome }
}

/** The reply may have come just before. */
function withdraw(
  before: ActorRecord,
  call: RoutedCall,
  wait: string,
  environment: CallEnvironment,
): Applied {
  const outOfTime = environment.checkTime(call)
  if (outOfTime !== undefined) return { record: before, outcome: outOfTime }
  const outcome = outcomeOfWait(before, wait, ownerOf(call, environment), environment)
  if (environment.rows.hasMissed) return { record: before, outcome: MISSED }
  if (outcome.type === 'deferred')
    return { record: withdrawWait(before, wait, environment), outcome: WAIT_WITHDRAWN }
  return { record: before, outcome: checkCaller(before, call, environment) ?? outcome }
}

function meetsPrecondition(
  record: ActorRecord,
  { actor, onlyIf }: RoutedCall,
  environment: Environment,
): boolean {
  if (onlyIf === undefined) return true
  const isSame =
    generationOf(record, environment.runStateOf(actor.kind, record)) === onlyIf.generation
  return isSame && stillMatches(actor.kind, record, JSON.parse(onlyIf.where))
}

function checkCaller(record: ActorRecord, call: RoutedCall, authorizer: Authorizer) {
  const { actor, handler: name, input, user } = call
  if (user === undefined) return undefined
  if (isRepair(name)) return denied(`only an operator may call ${name}`)
  return checkUser({ actor, type: 'call', name, input }, call, record, authorizer)
}

export function runQuery(
  record: ActorRecord,
  invocation: Invocation,
  environment: Environment,
): Applied['outcome'] {
  const result = environment.invoke(invocation, record)
  environment.settle('undone')
  return outcomeFor(result, invocation)
}

/** Returns the result of an earlier attempt or of a call with the same key, or why the call cannot run now. */
function lookUpEarlier(
  table: SessionTable,
  call: RoutedCall,
  environment: CallEnvironment,
): Applied['outcome'] | undefined {
  const known = lookUpResult(table, call.id)
  if (known !== 'new' && !isInRow(known)) {
    environment.mark(known === 'expired' ? 'durable.session-expired' : 'durable.duplicate-call')
    return known === 'expired' ? SESSION_EXPIRED : known
  }
  // Only now, because a slow call is sent again while it runs, and may itself use up its user's time.
  const outOfTime = environment.checkTime(call)
  if (outOfTime !== undefined) return outOfTime
  if (known === 'new') return call.once && lookUpKey(call, environment)
  const found = lookUpKey(call, environment)
  // The call was applied, so no other error may suggest that it was not.
  return found === undefined || found === KEY_REUSED ? SESSION_EXPIRED : found
}

const isInRow = (known: ReturnType<typeof lookUpResult>): boolean =>
  typeof known === 'object' && known.type === 'returned' && known.reply === IN_ROW.reply

const keyRowOf = ({ once, id }: RoutedCall, { rows }: Environment) =>
  keyRow(rows.actor, once?.hash ?? hashOfCall(id))

const checksumOf = (call: RoutedCall, environment: Authorizer): string =>
  call.once === undefined ? '' : environment.checksumOf(call)

function lookUpKey(call: RoutedCall, environment: CallEnvironment) {
  const { rows, nowMs } = environment
  const stored = readResult(rows, keyRowOf(call, environment), nowMs)
  if (rows.hasMissed) return MISSED
  if (stored === undefined) return undefined
  environment.mark('durable.duplicate-key')
  if (stored.checksum !== checksumOf(call, environment)) return KEY_REUSED
  return stored.isDropped ? RESULT_NOT_KEPT : stored.result
}

/** Writes the row of a call that needs one, and returns what its session keeps. */
function storeResult(
  call: RoutedCall,
  result: CallAnswer,
  environment: CallEnvironment,
): CallAnswer | undefined {
  const { once, user } = call
  const isKept = environment.mayStore(user?.id, result, once ? RETENTION_MS : LARGE_REPLY_MS)
  const needsRow = isKept && result.type === 'returned' && isLarge(result.reply)
  // A webhook that has met a bug is sent again, and should work once that is fixed.
  const isBug = result.type === 'threw' && result.code === undefined
  if (needsRow || (once !== undefined && !isBug)) {
    const [row, checksum] = [keyRowOf(call, environment), checksumOf(call, environment)]
    writeResult(environment, row, checksum, isKept ? result : undefined)
    environment.keepRows()
  }
  if (!isKept) return undefined
  return needsRow ? IN_ROW : result
}

/** Replays or discards a dead letter, or deletes the actor. None of these needs its code. */
function repair(before: ActorRecord, call: Invocation, environment: Environment): Applied {
  const { rows, nowMs } = environment
  if (call.handler === DELETE) {
    if (!environment.checkAudience(before)) return { record: before, outcome: MISSED }
    const deleted = deleteState(rows.actor, eraseHistory(before), nextEvictMs(environment))
    environment.announce(before, deleted, [])
    environment.settle('deleted')
    const record = endLife(deleted, environment)
    return {
      record,
      outcome: { type: 'returned', reply: `${exists(before) || hasEntries(before)}` },
    }
  }
  if (!/^\d{1,16}$/.test(call.input)) return { record: before, outcome: NO_ID }
  const taken = takeDeadLetter(before, rows, Number(call.input))
  if (rows.hasMissed) return { record: before, outcome: MISSED }
  const outcome = { type: 'returned', reply: `${taken !== undefined}` } as const
  if (taken === undefined) return { record: before, outcome }
  // An effect has lacked code, not attempts, and their numbers order its saved values and chunks.
  const attempts = taken.task.type === 'effect' ? taken.task.attempts : 0
  const task = { ...taken.task, attempts, worker: undefined, dueMs: nowMs }
  const record =
    call.handler === DISCARD
      ? forgetLater(taken.record, task.id, environment)
      : addTask(taken.record, rows, task)
  environment.keepRows()
  return { record, outcome }
}
