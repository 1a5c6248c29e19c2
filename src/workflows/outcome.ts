/** How a run keeps its outcome, and passes it to those that wait for it. */

import type { QueryContext } from '../actors/index.ts'
import { errorForUser } from './end-users.ts'
import type { collections, RunContext, RunState } from './state.ts'
import type { RunEnd, RunOutcome } from './status.ts'
import { sizeOf } from './values.ts'

/** A larger value stays out of the state and the event. */
const SMALL_OUTCOME_BYTES = 62_000
/** What the reply of `status` adds to an outcome, or that to a waiter with its rows. */
const STATUS_BYTES = 256
const REPLY_BYTES = 4096
const WAITERS_PER_HANDLER = 128

type Rows = Pick<QueryContext<typeof collections>, 'collections'>

export const storedValue = ({ value, isValueLarge }: RunState, { collections }: Rows): unknown =>
  isValueLarge ? collections.result.get('value') : value

export function outcomeFor(isUser: boolean, state: RunState, context: RunContext): RunOutcome {
  const error = isUser ? errorForUser(state, context.self) : state.error
  return { status: state.status, value: storedValue(state, context), error } as RunOutcome
}

export const isLargeOutcome = (outcome: RunOutcome): boolean =>
  sizeOf(outcome) > SMALL_OUTCOME_BYTES

/** Whether it can be sent in a message of this size, also as part of the status. */
export const fitsMessage = (outcome: RunOutcome, messageBytes: number): boolean =>
  sizeOf(outcome) + STATUS_BYTES <= messageBytes

/** Returns what the event says of it. */
export function storeOutcome(state: RunState, outcome: RunOutcome, context: RunContext): RunEnd {
  if (outcome.status !== 'completed' || !isLargeOutcome(outcome)) {
    Object.assign(state, outcome)
    return outcome
  }
  context.collections.result.put('value', outcome.value)
  Object.assign(state, { status: outcome.status, isValueLarge: true })
  return { status: 'large' }
}

/** Replies to as many waiters as fit, and leaves the others to the timer. That waits itself while the outbox is full. */
export function answerWaiters(state: RunState, context: RunContext, atLeast = 0): void {
  const { waiters } = context.collections
  if (waiters.count() === 0) return
  const outcome = outcomeFor(false, state, context)
  const bytes = REPLY_BYTES + sizeOf(outcome)
  for (const [index, { key, value }] of waiters.range({ limit: WAITERS_PER_HANDLER }).entries()) {
    const { write, messageBytes } = context.budget
    if (index >= atLeast && (messageBytes === 0 || write.bytes < 2 * bytes)) break
    context.reply(value, value.isUser && state.error ? outcomeFor(true, state, context) : outcome)
    waiters.delete(key)
  }
  if (waiters.count() > 0) context.setTimer('answer', 0)
}
