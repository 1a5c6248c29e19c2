/** What becomes of a call or a handler's run. */

import type { ActorProblem, CallAnswer, CallResult } from './types.ts'

export type Threw = Extract<CallResult, { type: 'threw' }>
/** The code did not run, or must be treated as if it had not. */
export type Rejected = { readonly type: 'rejected' } & ActorProblem
/** The code needs rows that are not in memory, and must be run again once they are. */
export type Missed = { readonly type: 'missed' }

export type CallOutcome = CallAnswer | Rejected

/** A client that waits for the deferred reply to its call. See `waits.ts`. */
export interface Waiter {
  /** A hash of the caller and the call, from `ownerOf`. */
  readonly owner: string
  /** The ID of the end user, who pays for the stored reply. */
  readonly user?: string | undefined
  /** True if the actor can still reply after the client has given up, because the call may be repeated with its key. */
  readonly isKept?: true
}

/** A wait has begun or ended. */
export interface WaitChange {
  readonly id: string
  readonly hasEnded: boolean
  readonly reply?: Waiter & { readonly result: CallResult }
}
