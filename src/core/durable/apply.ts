/** Applies calls, messages and timers to an actor's record. User code runs behind `Environment`. */

import { must } from '../../base/assert.ts'
import type { Mark } from '../../base/marks.ts'
import { type CollectionTable, dropCollections } from './collections.ts'
import type { CallAccess, RoutedCall } from './iam.ts'
import { actorRow } from './keys.ts'
import { abbreviate, type DurableLimits, MAX_FAILURES } from './limits.ts'
import { addOverflow, type Delivery, enqueue, placeSends } from './outbox.ts'
import type { ActorRecord, PendingTimer, Send } from './record.ts'
import { addResult, evictAll, lookUpResult } from './sessions.ts'
import type { ActorId, ActorProblem, CallResult, UserCodeLabel } from './types.ts'

/** One run of a handler or timer. */
export interface Invocation extends UserCodeLabel {
  readonly input: string
  readonly source: 'call' | 'message' | 'timer'
  readonly sender: ActorId | undefined
  readonly access?: CallAccess | undefined
  /** Of a timer. */
  readonly dueMs?: number
}

type Threw = Extract<CallResult, { type: 'threw' }>
/** The code did not run, or must be treated as if it had not. */
type Rejected = { readonly type: 'rejected' } & ActorProblem

/** The code needs rows that are not in memory, and must be run again once they are. */
type Missed = { readonly type: 'missed' }

export type CallOutcome = CallResult | Rejected

export type InvocationResult =
  | {
      readonly type: 'returned'
      readonly reply: string
      /** 0 if the handler has deleted its actor. */
      readonly stateVersion: number
      /** All pending timers. */
      readonly timers: readonly PendingTimer[]
      readonly sends: readonly Send[]
      readonly collections: CollectionTable
    }
  | Threw
  | Rejected
  | Missed

export interface Environment {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  readonly limits: DurableLimits
  /** False once the current input has done its share of work. */
  readonly hasBudget: boolean
  /** The state and the rows are changed in place. If the handler has returned, `settle` must follow. */
  invoke(invocation: Invocation, record: ActorRecord): InvocationResult
  settle(outcome: 'kept' | 'deleted' | 'undone'): void
  /** The version of the kind's definition, if it has the `iam` option. */
  iamVersion(kind: string): number | undefined
  /** Reports what became of a message or timer. */
  observe(invocation: Invocation, outcome: CallOutcome): void
  mark(name: Mark): void
}

interface Applied {
  readonly record: ActorRecord
  readonly outcome: CallOutcome | Missed
  /** The messages for the record's last overflow row, which is new. */
  readonly overflow?: readonly Send[]
}

const SESSION_EXPIRED: Rejected = {
  type: 'rejected',
  code: 'session-expired',
  text: 'the actor no longer has the results of this session; open a new session',
}

const OUTBOX_FULL: Rejected = {
  type: 'rejected',
  code: 'overloaded',
  text: "the actor's outbox is full; retry later, or inspect the actor to see which receiver is behind",
}

function overflowFull({ outbox }: ActorRecord, { overflowBytes }: DurableLimits): Threw {
  const oldest = must(outbox[0], 'a stalled outbox has a message')
  const receiver = `${oldest.to.kind}/${abbreviate(oldest.to.key, 100)}`
  const message =
    `the actor's unsent messages have reached the limit of ${overflowBytes} bytes, and ${receiver} ` +
    `does not accept ${oldest.handler}; check that it can run that handler, and that no cycle of actors multiplies its messages`
  return { type: 'threw', name: 'RangeError', message }
}

/**
 * Also records a call that throws or changes nothing. Otherwise a delayed attempt could take effect
 * after the caller was told that the call had none. A query cannot take effect, and is not recorded.
 */
export function applyCall(
  before: ActorRecord,
  call: RoutedCall,
  isQuery: boolean,
  environment: Environment,
): Applied {
  const known = isQuery ? 'new' : lookUpResult(before, call.id)
  if (known !== 'new') {
    environment.mark(known === 'expired' ? 'durable.session-expired' : 'durable.duplicate-call')
    return { record: before, outcome: known === 'expired' ? SESSION_EXPIRED : known }
  }
  const { actor, handler, input, access } = call
  const { kind, key } = actor
  const invocation = {
    kind,
    key,
    handler,
    input,
    source: 'call',
    sender: undefined,
    access,
  } as const
  if (isQuery) return { record: before, outcome: ask(before, invocation, environment) }
  const applied = run(before, invocation, environment)
  const { record, outcome } = applied
  if (outcome.type === 'rejected' || outcome.type === 'missed') return applied
  const { sessions, evicted } = addResult(record, call.id, outcome, environment.limits)
  const evictMs = record.evictMs === undefined ? undefined : nextEvictMs(environment)
  return { record: { ...record, sessions, evicted, evictMs }, outcome }
}

/**
 * Applies the messages above `cursor`, up to the first that must wait or that needs an overflow row.
 * Returns the new cursor.
 */
export function applyMessages(
  before: ActorRecord,
  cursor: number,
  { from, to, messages }: Delivery,
  environment: Environment,
): Omit<Applied, 'outcome'> & { readonly cursor: number } {
  let record = before
  let applied = cursor
  for (const { sequence, handler, input } of messages) {
    if (sequence <= applied) {
      environment.mark('durable.duplicate-message')
      continue
    }
    const invocation = { ...to, handler, input, source: 'message', sender: from } as const
    const next = consume(record, invocation, environment)
    if (typeof next === 'string') break
    record = next.record
    applied = sequence
    if (next.overflow !== undefined) return { record, cursor: applied, overflow: next.overflow }
    if (!environment.hasBudget) break
  }
  return { record, cursor: applied }
}

/** Runs the timers that are due, earliest first. Returns `before` itself if none could run. */
export function applyTimers(
  before: ActorRecord,
  actor: ActorId,
  environment: Environment,
): ActorRecord {
  const due = before.timers.filter(({ dueMs }) => dueMs <= environment.nowMs)
  let record = before
  for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) {
    const timers = record.timers.filter((other) => other !== timer)
    // An earlier timer has cancelled or replaced it.
    if (timers.length === record.timers.length) continue
    const next = consume(
      { ...record, timers },
      {
        ...actor,
        handler: timer.name,
        input: timer.id,
        source: 'timer',
        sender: undefined,
        dueMs: timer.dueMs,
      },
      environment,
    )
    if (next === 'overloaded' || next === 'missed') break
    if (typeof next === 'string') continue
    record = next.record
    if (!environment.hasBudget) break
  }
  return record
}

const nextEvictMs = ({ nowMs, limits }: Environment): number => nowMs + limits.deletedResultsMs

/** Evicts the sessions of a deleted actor, if that is due. */
export const applyEviction = (record: ActorRecord, nowMs: number): ActorRecord =>
  record.evictMs !== undefined && record.evictMs <= nowMs
    ? { ...record, ...evictAll(record), evictMs: undefined }
    : record

/** Runs a message or timer. Returns an error code if it must be tried again later. */
function consume(
  before: ActorRecord,
  invocation: Invocation,
  environment: Environment,
): Applied | ActorProblem['code'] | 'missed' {
  const applied = run(before, invocation, environment)
  if (applied.outcome.type === 'missed') return 'missed'
  // The sender's schema accepted an input that the receiver's does not. Waiting would not help.
  const outcome: CallOutcome =
    applied.outcome.type === 'rejected' && applied.outcome.code === 'invalid'
      ? { type: 'threw', name: 'TypeError', message: applied.outcome.text }
      : applied.outcome
  environment.observe(invocation, outcome)
  if (outcome.type === 'rejected') return outcome.code
  if (outcome.type === 'returned') return applied
  const failure = {
    handler: invocation.handler,
    input: abbreviate(invocation.input),
    message: outcome.message,
    atMs: environment.nowMs,
  }
  const failures = [...before.failures, failure].slice(-MAX_FAILURES)
  const iamVersion = environment.iamVersion(invocation.kind)
  return { record: { ...before, failures, iamVersion }, outcome }
}

function ask(record: ActorRecord, invocation: Invocation, environment: Environment) {
  const result = environment.invoke(invocation, record)
  if (result.type !== 'returned') return result
  environment.settle('undone')
  return { type: result.type, reply: result.reply }
}

function run(record: ActorRecord, invocation: Invocation, environment: Environment): Applied {
  const result = environment.invoke(invocation, record)
  if (result.type !== 'returned') return { record, outcome: result }
  const { reply, stateVersion, timers, sends } = result
  const isDeleted = stateVersion === 0
  const place = placeSends(record, sends, invocation.source === 'message', environment)
  if (place === 'wait' || place === 'fail') environment.settle('undone')
  else environment.settle(isDeleted ? 'deleted' : 'kept')
  if (place === 'wait') {
    environment.mark('durable.outbox-full')
    return { record, outcome: OUTBOX_FULL }
  }
  if (place === 'fail') return { record, outcome: overflowFull(record, environment.limits) }
  // A deletion keeps the sessions and the outbox, so that calls and messages are still applied once.
  const state = isDeleted ? '' : record.state
  const collections = isDeleted
    ? dropCollections(actorRow(invocation), result.collections)
    : result.collections
  const failures = isDeleted ? [] : record.failures
  const evictMs = isDeleted ? nextEvictMs(environment) : undefined
  const iamVersion = environment.iamVersion(invocation.kind)
  const changed = {
    ...record,
    ...collections,
    state,
    stateVersion,
    timers,
    failures,
    evictMs,
    iamVersion,
  }
  const outcome = { type: 'returned', reply } as const
  if (place === 'outbox') return { record: enqueue(changed, sends, environment.nowMs), outcome }
  environment.mark('durable.outbox-overflow')
  return { record: addOverflow(changed, sends), outcome, overflow: sends }
}
