/** The errors of the browser's client. */

import type { ActorFailureCode, ActorError as NodeError } from '../actors/error.ts'

/** As a node sends it. */
export interface Problem {
  readonly code: ActorFailureCode
  readonly detail: string
  readonly thrown?: NodeError['thrown']
}

/** As the `ActorError` of `plasma-cluster/client`. */
export class ActorError extends Error {
  override readonly name = 'ActorError'
  readonly code: ActorFailureCode
  /** The handler's exception, if the code is `threw`. */
  readonly thrown: NodeError['thrown']
  /** Set if the code is `undetermined`. A call with this key is applied once in total. */
  readonly idempotencyKey: string | undefined

  constructor({ code, detail, thrown }: Problem, idempotencyKey?: string) {
    super(detail)
    this.code = code
    this.thrown = thrown
    this.idempotencyKey = idempotencyKey
  }
}

export const isTransient = ({ code }: Problem): boolean =>
  code === 'unavailable' || code === 'undetermined' || code === 'overloaded'

export const invalid = (detail: string): ActorError => new ActorError({ code: 'invalid', detail })
