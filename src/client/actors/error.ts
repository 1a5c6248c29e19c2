/** The error of every failed request to an actor. */

import type { Problem, Thrown } from './transport.ts'

/**
 * `threw`: the handler threw. `withdrawn`: it has run, and the wait for its deferred reply was given up. `undetermined`: it
 * may have run. After any other code it has not.
 */
export type ActorFailureCode = Exclude<Problem['code'], 'session-expired' | 'early'>

interface Details {
  readonly thrown?: Thrown | undefined
  readonly callId?: string | undefined
  readonly retry?: (() => Promise<unknown>) | undefined
  readonly cause?: unknown
}

export class ActorError extends Error {
  override readonly name = 'ActorError'
  readonly code: ActorFailureCode
  /** The handler's exception, if the code is `threw`. `message` is then the exception's message. */
  readonly thrown: Thrown | undefined
  /** Set if an `undetermined` call can be repeated. See `CallOptions.callId`. */
  readonly callId: string | undefined
  readonly #retry: Details['retry']

  constructor(code: ActorFailureCode, message: string, details: Details = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.thrown = details.thrown
    this.callId = details.callId
    this.#retry = details.retry
  }

  /**
   * Sends an `undetermined` call again, so that it is applied once in total, and returns its reply. It rejects with this
   * error if that is not possible.
   */
  retry(): Promise<unknown> {
    return this.#retry?.() ?? Promise.reject(this)
  }
}

export const invalid = (text: string): ActorError => new ActorError('invalid', text)

export function errorOf({ code, text, thrown }: Problem): ActorError {
  if (code === 'early') return new ActorError('overloaded', BEHIND_OTHERS)
  return new ActorError(code === 'session-expired' ? 'unavailable' : code, text, { thrown })
}

/** The error of a request that certainly had no effect. */
export const notApplied = (problem: Problem): ActorError =>
  errorOf(problem.code === 'undetermined' ? { ...problem, code: 'unavailable' } : problem)

export const BEHIND_OTHERS = 'timed out behind earlier calls to the same actor'
