/** Repeats a request with exponential backoff until a deadline. */

import { ActorError } from './error.ts'
import type { ActorTransport, TransportOutcome, TransportProblem } from './transport.ts'

/** Fails over from a node that is paused or partitioned. */
const ATTEMPT_TIMEOUT_MS = 4000
const FIRST_BACKOFF_MS = 25
const MAX_BACKOFF_MS = 400
/** With less time left, another attempt would only hide why the last one failed. */
const MIN_ATTEMPT_MS = 100

export const isTransient = ({ code }: TransportProblem): boolean =>
  code === 'unavailable' || code === 'undetermined' || code === 'overloaded'

/** Makes at least one attempt, and returns the outcome of the last. */
export async function withRetries<T>(
  clock: Pick<ActorTransport, 'nowMs' | 'sleep'>,
  deadlineMs: number,
  attempt: (timeoutMs: number) => Promise<TransportOutcome<T>>,
  shouldRetry: (problem: TransportProblem) => boolean = isTransient,
): Promise<TransportOutcome<T>> {
  for (let backoffMs = FIRST_BACKOFF_MS; ; backoffMs = Math.min(backoffMs * 2, MAX_BACKOFF_MS)) {
    const leftMs = Math.max(Math.ceil(deadlineMs - clock.nowMs()), 1)
    const outcome = await attempt(Math.min(leftMs, ATTEMPT_TIMEOUT_MS))
    if (outcome.ok || !shouldRetry(outcome.problem)) return outcome
    if (clock.nowMs() + backoffMs + MIN_ATTEMPT_MS > deadlineMs) return outcome
    await clock.sleep(backoffMs)
  }
}

/** The error of a request that certainly had no effect. */
export function notApplied({ code, text }: TransportProblem): ActorError {
  const inconclusive = code === 'undetermined' || code === 'session-expired'
  return new ActorError(inconclusive ? 'unavailable' : code, text)
}
