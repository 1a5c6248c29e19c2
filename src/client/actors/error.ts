/** The error of every failed request to an actor. */

import type { TransportProblem } from './transport.ts'

/** Only after `undetermined` may the call have been applied. `threw`: the handler threw. */
export type ActorFailureCode = Exclude<TransportProblem['code'], 'session-expired'> | 'threw'

interface Details {
  readonly thrown?: {
    readonly name: string
    readonly message: string
    /** Only of an `ApplicationError`. */
    readonly code?: string
    readonly data?: unknown
  }
  readonly callId?: string
  readonly retry?: () => Promise<unknown>
}

export class ActorError extends Error {
  override readonly name = 'ActorError'
  readonly code: ActorFailureCode
  /** The handler's exception, if the code is `threw`. `message` is then the exception's message. */
  readonly thrown: Details['thrown']
  /** Set if an `undetermined` call can be repeated. See `CallOptions.callId`. */
  readonly callId: string | undefined
  readonly #retry: Details['retry']

  constructor(code: ActorFailureCode, message: string, details: Details = {}) {
    super(message)
    this.code = code
    this.thrown = details.thrown
    this.callId = details.callId
    this.#retry = details.retry
  }

  /**
   * Sends the call again with its `callId`, so that it is applied once in total, and returns its
   * reply. Rejects with this error if it has no `callId`.
   */
  retry(): Promise<unknown> {
    return this.#retry?.() ?? Promise.reject(this)
  }
}
