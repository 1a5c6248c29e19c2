/** Applies connections, messages and timers to an actor's record. */

import { encodeRowKey } from './collection-keys.ts'
import { CONNECT, connectionRows, DISCONNECT, readConnection } from './connections.ts'
import { WITHDRAW } from './deferred.ts'
import { type Authorizer, checkUser, durableCallerOf } from './end-users.ts'
import { type Delivery, nextSequence, sentMsOf } from './outbox.ts'
import type { Rejected } from './outcomes.ts'
import { MISSED } from './outcomes.ts'
import type { ActorRecord, PendingTimer } from './record.ts'
import { isFormer } from './record.ts'
import { type Applied, type Environment, isFinal, run } from './run.ts'
import { applyOutcome, consume, setAside } from './run-tasks.ts'
import { addTask, NEW_TASK } from './tasks.ts'
import type { ActorId, ClientIdentity } from './types.ts'
import { applyWithdrawal, confirm } from './withdrawals.ts'

const NO_COLLECTION: Rejected = {
  type: 'rejected',
  code: 'invalid',
  text: 'connections take one collection, and this actor has none left',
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
  if (!connectionRows.hasSpaceIn(before)) return { record: before, outcome: NO_COLLECTION }
  const caller = durableCallerOf(client)
  const input = JSON.stringify({ id, ...caller })
  const invocation = { ...actor, handler: CONNECT, input, source: 'connect', caller } as const
  const joined = connectionRows.add(before, rows, encodeRowKey(id), input)
  const { record, outcome } = run(joined, invocation, environment)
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
  const left = connectionRows.remove(before, rows, encodeRowKey(id))
  const record = addTask(left, rows, { ...task, type: 'message' })
  environment.keepRows()
  return record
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
  if (handler === WITHDRAW) {
    const record = applyWithdrawal(before, { ...from, id: Number(input) }, environment)
    return record && { record: task === 0 ? record : confirm(record, from, task, environment) }
  }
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
  if (outcome.type !== 'threw' || task !== 0) return applied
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
  if (outcome.type !== 'threw') return record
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
