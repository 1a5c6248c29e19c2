/**
 * Ends the waits that were given up. An actor that no longer awaits a reply tells its receiver. The receiver forgets the
 * deferred request, or a client's wait, and leaves a task for `onWithdraw`.
 *
 * The requester's side is a task too, so that a full outbox delays no timeout.
 */

import { must } from '../../base/assert.ts'
import { encodeRowKey } from './collection-keys.ts'
import type { Requester } from './deferred.ts'
import { deferredKey, deferredRows, WITHDRAW, WITHDRAWN } from './deferred.ts'
import { taskRow } from './keys.ts'
import { enqueue, newSend, placeSends } from './outbox.ts'
import { addOwnTask, type TaskPlace } from './own-tasks.ts'
import type { ActorRecord, Task } from './record.ts'
import { taskRecord } from './record.ts'
import type { RowEnvironment } from './row-environment.ts'
import { FORGET, forget } from './saved.ts'
import { failedOutcome, removeTask, replaceTask, waitUntilMs } from './tasks.ts'
import type { ActorId } from './types.ts'
import { readWaiter, requesterOf, waitRows, writeAbsentWaiter } from './waits.ts'

/** The task of a deleted actor that lets its requests time out. Its input is the first ID that it has not seen. */
const ABANDON = '$abandon'
const ABANDONED_PER_STEP = 64
/** The task that answers the request in its input with `WITHDRAWN_OUTCOME`. */
const CONFIRM = '$confirm'
const WITHDRAWN_OUTCOME = failedOutcome({
  reason: 'withdrawn',
  message: 'the request was withdrawn while its reply was deferred',
  isUndetermined: true,
})

/** Call it for a request that ends without its reply. */
export const withdrawRequest = (record: ActorRecord, { id, peer }: Task, place: TaskPlace) =>
  addOwnTask(record, { handler: WITHDRAW, input: `${id}`, peer }, place)

/** Call it before the life of a deleted actor ends, likewise. */
export function abandonRequests(record: ActorRecord, place: TaskPlace): ActorRecord {
  if (record.tasks === 0) return record
  const first = (record.formerLife?.lastSequence ?? 0) + 1
  return addOwnTask(record, { handler: ABANDON, input: `${first}` }, place)
}

/** Answers a requester that still waits. Any earlier reply arrives first, and counts instead. */
export function confirm(
  before: ActorRecord,
  peer: ActorId,
  id: number,
  environment: RowEnvironment,
) {
  const record = addOwnTask(before, { handler: CONFIRM, input: `${id}`, peer }, environment)
  environment.keepRows()
  return record
}

const OWN_TASKS = new Map<string, typeof forget>([
  [WITHDRAW, notifyPeer],
  [CONFIRM, notifyPeer],
  [ABANDON, abandon],
  [FORGET, forget],
])

/** These run no code, also in a former life. */
export const isOwnTask = ({ type, handler }: Task): boolean =>
  type === 'message' && OWN_TASKS.has(handler)

/** Returns undefined if rows were missed. */
export function runOwnTask(before: ActorRecord, task: Task, environment: RowEnvironment) {
  const record = OWN_TASKS.get(task.handler)?.(before, task, environment)
  if (record !== undefined) environment.keepRows()
  return record
}

function notifyPeer(record: ActorRecord, task: Task, environment: RowEnvironment): ActorRecord {
  const { rows } = environment
  const peer = must(task.peer, 'a request has two ends')
  const sends = [
    task.handler === WITHDRAW
      ? newSend(peer, WITHDRAW, task.input)
      : newSend(peer, '', WITHDRAWN_OUTCOME, Number(task.input)),
  ]
  if (placeSends(record, sends, false, environment) === 'outbox')
    return enqueue(removeTask(record, rows, task), sends, environment)
  const dueMs = waitUntilMs(task.createdMs, environment)
  return replaceTask(record, rows, task, { ...task, dueMs })
}

function abandon(before: ActorRecord, task: Task, { rows, nowMs }: RowEnvironment) {
  const range = { from: taskRow(rows.actor, Number(task.input)), to: taskRow(rows.actor, task.id) }
  const page: Task[] = []
  rows.scan({ ...range, limit: ABANDONED_PER_STEP, reverse: false }, (_, value) =>
    page.push(taskRecord.decode(value)),
  )
  const last = page.at(-1)
  if (last === undefined) return rows.hasMissed ? undefined : removeTask(before, rows, task)
  // A page of large rows is shorter than the limit, and the next one is not needed yet.
  rows.takeMisses()
  let record = replaceTask(before, rows, task, { ...task, input: `${last.id + 1}` })
  for (const each of page)
    if (each.type === 'request') record = replaceTask(record, rows, each, { ...each, dueMs: nowMs })
  return record
}

/** Applies a `WITHDRAW` message. Returns undefined if rows were missed. */
export function applyWithdrawal(
  record: ActorRecord,
  requester: Omit<Requester, 'number'>,
  environment: RowEnvironment,
): ActorRecord | undefined {
  const { rows } = environment
  const key = deferredKey(requester)
  const json = deferredRows.get(record, rows, key)
  if (json === undefined) return rows.hasMissed ? undefined : record
  return afterWithdrawal(deferredRows.remove(record, rows, key), json, environment)
}

/** Ends a client's wait, if the actor has it. */
export function withdrawWait(record: ActorRecord, id: string, environment: RowEnvironment) {
  const { rows } = environment
  const waiter = readWaiter(record, rows, id)
  if (waiter === undefined) return record
  const after = waitRows.remove(record, rows, encodeRowKey(id))
  if (waiter.isKept) {
    writeAbsentWaiter(id, waiter, environment)
    environment.keepRows()
    return after
  }
  environment.onWaits([{ id, hasEnded: true }])
  return afterWithdrawal(after, JSON.stringify(requesterOf(rows.actor, id)), environment)
}

function afterWithdrawal(before: ActorRecord, requester: string, environment: RowEnvironment) {
  const record = addOwnTask(before, { handler: WITHDRAWN, input: requester }, environment)
  environment.mark('durable.withdrawn')
  environment.keepRows()
  return record
}
