/** Applies calls, connections, messages and timers to an actor's record. */

import {
  addConnection,
  CONNECT,
  DISCONNECT,
  hasSpaceForConnections,
  readConnection,
  removeConnection,
} from './connections.ts'
import { deleteState, endLife, isFormer } from './deletion.ts'
import {
  type Authorizer,
  checkUser,
  denied,
  durableCallerOf,
  RESULT_NOT_KEPT,
} from './end-users.ts'
import { eraseHistory, hasEntries } from './history.ts'
import { DELETE, DISCARD, isRepair, type RoutedCall } from './iam.ts'
import { hashOfCall, keyRow, ttlMsOf } from './keys.ts'
import { isLarge, LARGE_REPLY_MS, RETENTION_MS } from './limits.ts'
import { type Delivery, nextSequence, sentMsOf } from './outbox.ts'
import { type ActorRecord, exists, keyRecord, type PendingTimer } from './record.ts'
import {
  type Applied,
  type Environment,
  type Invocation,
  isFinal,
  nextEvictMs,
  outcomeFor,
  type Rejected,
  run,
} from './run.ts'
import { applyOutcome, consume, setAside } from './run-tasks.ts'
import { inlineBytes, storeTable, tableWith } from './session-rows.ts'
import { addResult, lookUpResult } from './sessions.ts'
import { addTask, NEW_TASK, takeDeadLetter } from './tasks.ts'
import type { ActorId, CallResult, ClientIdentity } from './types.ts'

const MISSED = { type: 'missed' } as const

/** What a session has instead of a large reply, which has a row of its own. It is not JSON. */
const IN_ROW = { type: 'returned', reply: '$' } as const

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

const NO_COLLECTION: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'connections take one collection, and this actor has none left',
}

/**
 * Also records a call that throws or changes nothing. Otherwise a delayed attempt could take effect
 * after the caller was told that the call had none. A query cannot take effect, and is not recorded.
 */
export function applyCall(
  before: ActorRecord,
  call: RoutedCall,
  isQuery: boolean,
  environment: Environment & Authorizer,
): Applied {
  const { actor, handler, input, id, access, once, trace } = call
  const { kind, key } = actor
  const caller = durableCallerOf(call)
  const invocation = {
    kind,
    key,
    handler,
    input,
    source: 'call',
    id,
    caller,
    access,
    trace,
  } as const
  if (isQuery) {
    const refusal = environment.checkTime(call) ?? checkCaller(before, call, environment)
    return { record: before, outcome: refusal ?? runQuery(before, invocation, environment) }
  }
  const table = tableWith(id.session, before, environment)
  if (environment.rows.hasMissed) return { record: before, outcome: MISSED }
  const known = lookUpResult(table, id)
  if (known !== 'new' && !isInRow(known)) {
    environment.mark(known === 'expired' ? 'durable.session-expired' : 'durable.duplicate-call')
    return { record: before, outcome: known === 'expired' ? SESSION_EXPIRED : known }
  }
  // Only now, because a slow call is sent again while it runs, and may itself use up its user's time.
  const outOfTime = environment.checkTime(call)
  if (outOfTime !== undefined) return { record: before, outcome: outOfTime }
  if (known !== 'new') return { record: before, outcome: lookUpLargeReply(call, environment) }
  const earlier = once && lookUpKey(call, environment)
  if (earlier !== undefined) return { record: before, outcome: earlier }
  // Only now, because a retry must get its result even if the call itself has removed its user.
  const denial = checkCaller(before, call, environment)
  if (denial !== undefined) return { record: before, outcome: denial }
  const applied = (isRepair(handler) ? repair : run)(before, invocation, environment)
  const { record, outcome } = applied
  if (outcome.type === 'rejected' || outcome.type === 'missed') return applied
  const result = storeResult(call, outcome, environment)
  const added = addResult(table, id, result, environment.limits, inlineBytes(environment))
  const stored = storeTable(added, record, environment)
  const evictMs = record.evictMs === undefined ? undefined : nextEvictMs(environment)
  return { record: { ...stored, evictMs }, outcome }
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

/** Adds a connection and runs `onConnect`, unless the actor has it already. If that throws, there is no connection. */
export function applyConnect(
  before: ActorRecord,
  id: string,
  client: ClientIdentity & { readonly actor: ActorId },
  environment: Environment & Authorizer,
): Applied {
  const { rows } = environment
  const { actor } = client
  if (readConnection(before, rows, id) !== undefined)
    return { record: before, outcome: { type: 'returned', reply: '' } }
  if (rows.hasMissed) return { record: before, outcome: MISSED }
  const request = { actor, type: 'connect', name: '', input: '' } as const
  const denial = checkUser(request, client, before, environment)
  if (denial !== undefined) return { record: before, outcome: denial }
  if (!hasSpaceForConnections(before)) return { record: before, outcome: NO_COLLECTION }
  const caller = durableCallerOf(client)
  const input = JSON.stringify({ id, ...caller })
  const invocation = { ...actor, handler: CONNECT, input, source: 'connect', caller } as const
  const { record, outcome } = run(addConnection(before, rows, id, input), invocation, environment)
  if (outcome.type === 'returned') return { record, outcome }
  const { failures, iamVersion, history } = record
  if (failures === before.failures && history === before.history) return { record: before, outcome }
  return { record: { ...before, failures, iamVersion, history }, outcome }
}

/** Removes a connection if the actor has it, and adds a task for `onDisconnect`. */
export function applyDisconnect(
  before: ActorRecord,
  id: string,
  environment: Environment,
): ActorRecord {
  const { rows, nowMs: dueMs } = environment
  const input = readConnection(before, rows, id)
  if (input === undefined) return before
  const task = { ...newTask(before, environment), handler: DISCONNECT, input, dueMs }
  const record = addTask(removeConnection(before, rows, id), rows, { ...task, type: 'message' })
  environment.keepRows()
  return record
}

const isInRow = (known: ReturnType<typeof lookUpResult>): boolean =>
  typeof known === 'object' && known.type === 'returned' && known.reply === IN_ROW.reply

const keyRowOf = ({ once, id }: RoutedCall, { rows }: Environment) =>
  keyRow(rows.actor, once?.hash ?? hashOfCall(id))

const checksumOf = (call: RoutedCall, environment: Authorizer): string =>
  call.once === undefined ? '' : environment.checksumOf(call)

function lookUpLargeReply(call: RoutedCall, environment: Environment & Authorizer) {
  const found = lookUpKey(call, environment)
  // The call was applied, so no other error may suggest that it was not.
  return found === undefined || found === KEY_REUSED ? SESSION_EXPIRED : found
}

function lookUpKey(call: RoutedCall, environment: Environment & Authorizer) {
  const { rows, nowMs } = environment
  const row = keyRowOf(call, environment)
  const value = rows.get(row)
  if (rows.hasMissed) return MISSED
  const stored = value && keyRecord.decode(value)
  // The copy in memory may outlast the row.
  if (stored === undefined || stored.atMs + ttlMsOf(row) <= nowMs) return undefined
  environment.mark('durable.duplicate-key')
  if (stored.checksum !== checksumOf(call, environment)) return KEY_REUSED
  return stored.isDropped ? RESULT_NOT_KEPT : stored.result
}

/** Writes the row of a call that needs one, and returns what its session keeps. */
function storeResult(
  call: RoutedCall,
  result: CallResult,
  environment: Environment & Authorizer,
): CallResult | undefined {
  const { once, user } = call
  const ttlMs = once === undefined ? LARGE_REPLY_MS : RETENTION_MS
  const isKept = user === undefined || environment.mayStore(user, result, ttlMs)
  const needsRow = isKept && result.type === 'returned' && isLarge(result.reply)
  // A webhook that has met a bug is sent again, and should work once that is fixed.
  const isBug = result.type === 'threw' && result.code === undefined
  if (needsRow || (once !== undefined && !isBug)) {
    const stored = isKept ? { result, isDropped: undefined } : { result: IN_ROW, isDropped: true }
    const row = { ...stored, checksum: checksumOf(call, environment), atMs: environment.nowMs }
    environment.rows.set(keyRowOf(call, environment), keyRecord.encode(row))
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
  const task = { ...taken.task, attempts: 0, failed: undefined, dueMs: nowMs }
  const record = call.handler === DISCARD ? taken.record : addTask(taken.record, rows, task)
  environment.keepRows()
  return { record, outcome }
}

/**
 * Applies the messages above `cursor`, up to the first that must wait or that needs an overflow row.
 * Returns the new cursor.
 */
export function applyMessages(
  before: ActorRecord,
  cursor: number,
  delivery: Delivery,
  environment: Environment,
): Omit<Applied, 'outcome'> & { readonly cursor: number } {
  let record = before
  let applied = cursor
  for (const message of delivery.messages) {
    if (message.sequence <= applied) {
      environment.mark('durable.duplicate-message')
      continue
    }
    const next = applyMessage(record, delivery, message, environment)
    if (next === undefined) break
    record = next.record
    applied = message.sequence
    if (next.overflow !== undefined) return { record, cursor: applied, overflow: next.overflow }
    if (!environment.hasBudget) break
  }
  return { record, cursor: applied }
}

/** Returns undefined if the message must be delivered again. */
function applyMessage(
  before: ActorRecord,
  { from, to }: Delivery,
  { handler, input, task, sequence, trace }: Delivery['messages'][number],
  environment: Environment,
): Omit<Applied, 'outcome'> | undefined {
  const isFromFormerLife =
    isFormer(before, sequence) && from.kind === to.kind && from.key === to.key
  // A request among those ends like a reply, which only removes its task.
  if (handler === '' || isFromFormerLife) {
    const record = applyOutcome(before, to, task, input, environment)
    return record && { record }
  }
  const kind =
    task === 0 ? ({ source: 'message' } as const) : ({ source: 'request', task } as const)
  const invocation = {
    ...to,
    handler,
    input,
    caller: { actor: from },
    sinceMs: sentMsOf(sequence),
    trace,
    ...kind,
  }
  const applied = consume(before, invocation, environment)
  const { record, outcome } = applied
  if (outcome.type === 'rejected' || outcome.type === 'missed') return undefined
  // The exception of a request is its reply.
  if (outcome.type === 'returned' || task !== 0) return applied
  if (record.taskBytes >= environment.limits.taskBytes) return undefined
  const failed = {
    ...newTask(record, environment),
    type: 'message',
    handler,
    input,
    peer: from,
  } as const
  return { record: setAside(record, invocation, failed, outcome, environment) }
}

const newTask = (record: ActorRecord, { nowMs }: Environment) => ({
  ...NEW_TASK,
  id: nextSequence(record, nowMs),
  createdMs: nowMs,
  dueMs: undefined,
})

/** Runs the timers that are due, earliest first. Returns `before` itself if none could run. */
export function applyTimers(
  before: ActorRecord,
  actor: ActorId,
  environment: Environment,
): ActorRecord {
  const due = before.timers.filter(({ dueMs }) => dueMs <= environment.nowMs)
  let record = before
  for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) {
    // An earlier timer has cancelled or replaced it.
    if (!record.timers.includes(timer)) continue
    const next = applyTimer(record, actor, timer, environment)
    if (next === 'overloaded' || next === 'missed') break
    if (typeof next === 'string') continue
    record = next
    if (!environment.hasBudget) break
  }
  return record
}

/** Returns a reason if the timer must wait. Until its last attempt it stays a timer, so it can be cancelled. */
function applyTimer(
  before: ActorRecord,
  actor: ActorId,
  timer: PendingTimer,
  environment: Environment,
): ActorRecord | Rejected['code'] | 'missed' {
  const { name: handler, id: input, dueMs } = timer
  const others = before.timers.filter((other) => other !== timer)
  const nextMs = timer.repeat === '' ? undefined : environment.nextDueMs(timer)
  const timers =
    nextMs === undefined ? others : [...others, { ...timer, dueMs: nextMs, attempts: 0 }]
  const cause = { dueMs, trace: timer.trace, isRepeating: timer.repeat !== '' }
  const invocation = { ...actor, handler, input, source: 'timer', caller: {}, ...cause } as const
  const { record, outcome } = consume({ ...before, timers }, invocation, environment)
  if (outcome.type === 'rejected') return outcome.code
  if (outcome.type === 'missed') return 'missed'
  if (outcome.type === 'returned') return record
  const attempts = timer.attempts + 1
  const delayMs = isFinal(outcome) ? undefined : environment.retryDelayMs(actor.kind, attempts)
  if (delayMs !== undefined) {
    const retry = { ...timer, attempts, dueMs: environment.nowMs + delayMs }
    return { ...record, timers: [...others, retry] }
  }
  if (record.taskBytes >= environment.limits.taskBytes) return 'no-space'
  const failed = { ...newTask(record, environment), type: 'timer', handler, input } as const
  return setAside(record, invocation, { ...failed, attempts: timer.attempts }, outcome, environment)
}
