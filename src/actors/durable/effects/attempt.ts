/** How a host starts an attempt of an effect, and what is the same wherever that runs. */

import { uuidOf } from '../../../base/crypto.ts'
import { strictJson } from '../../../base/json.ts'
import type { ChunkLog } from '../../../core/durable/chunk-log.ts'
import { abbreviate, checkSize, MAX_REPLY_BYTES } from '../../../core/durable/limits.ts'
import type { Interruption } from '../../../core/durable/lost-attempts.ts'
import type { Task } from '../../../core/durable/record.ts'
import { isFinal } from '../../../core/durable/run.ts'
import type { AttemptReport } from '../../../core/durable/run-tasks.ts'
import type { SavedValues } from '../../../core/durable/saved.ts'
import {
  type AttemptEnd,
  failedAttempts,
  failedOutcome,
  outcomeOf,
  retryDelayMs,
} from '../../../core/durable/tasks.ts'
import type { ActorId, AttemptResult } from '../../../core/durable/types.ts'
import type { Address } from '../../../runtime/index.ts'
import { parseWith } from '../code/prototypes.ts'
import { describeIssues } from '../code/values.ts'
import type { Effect } from '../effect.ts'

/** An attempt that its actor has committed. */
export interface Claim {
  readonly effect: Effect
  readonly actor: ActorId
  readonly task: Task
  readonly saved?: SavedValues | undefined
  /** The attempt appends to it, if its effect streams. */
  readonly chunks?: ChunkLog | undefined
  /** Its last report has its duration, for the actor's history. */
  readonly isTimed?: boolean
  /** The trace context of the attempt's own span, once it starts. */
  readonly trace?: string | undefined
}

/**
 * Runs an attempt outside of any actor, after the current input, and sends `attempt-ended` with the token to `host`.
 * While it has new chunks, it sends `attempt-published` now and then. It has at most one `save` in flight.
 * The returned function aborts the attempt's signal.
 */
export type StartAttempt = (
  claim: Claim,
  host: Address,
  token: number,
) => (reason: 'timeout' | 'cancelled') => void

export const idempotencyKeyOf = ({ kind, key }: ActorId, task: Pick<Task, 'id' | 'key'>): string =>
  uuidOf(task.key === undefined ? `${kind}/${key}/${task.id}` : `${kind}/${key}\0${task.key}`)

/** Returns the JSON text of what the effect's schema makes of it. Throws if that cannot be stored. */
export function encodeOutput(effect: Effect, output: unknown): string {
  const parsed = parseWith(effect.output, output)
  if (!parsed.success) throw new TypeError(describeIssues('output', parsed.error))
  const text = strictJson(parsed.data, 'output')
  const tooLarge = checkSize('it', text, MAX_REPLY_BYTES)
  if (tooLarge) throw new RangeError(`${tooLarge}; store it elsewhere, and return a reference`)
  return text
}

export const unstorable = ({ name }: Effect, reason: string): AttemptResult => ({
  type: 'invalid-output',
  message: abbreviate(`${name} has returned, but its output cannot be stored: ${reason}`),
})

/** Undefined unless another attempt might end differently. */
export function unexpectedError(
  end: AttemptEnd | Interruption,
): { message: string; causes?: string | undefined } | undefined {
  if (end.type === 'returned' || end.type === 'invalid-output') return undefined
  return end.type === 'threw' && isFinal(end) ? undefined : end
}

/** Decides between another attempt and an outcome. `random` returns an integer below its bound. */
export function conclude(
  { effect, task }: Claim,
  end: AttemptEnd,
  random: (bound: number) => number,
): Pick<AttemptReport, 'afterMs' | 'text' | 'causes'> {
  const error = unexpectedError(end)
  const afterMs = error && retryDelayMs(effect.retry, failedAttempts(task) + 1, random)
  if (error !== undefined && afterMs !== undefined)
    return { afterMs, text: error.message || 'it threw', causes: error.causes }
  if (end.type !== 'timeout') return { afterMs, text: outcomeOf(end, 'effect') }
  return {
    afterMs,
    text: failedOutcome({ reason: 'timeout', message: end.message, isUndetermined: true }),
  }
}
