/**
 * Who may do what: asked about every request of every call once it is decoded, before its handler sees it;
 * on a stream, about each message. What decides is chosen by `access` in the config.
 *
 * Left to others: what can be told from a call's fields alone and holds for everybody (`Guard`), and proof of
 * who is at the other end of a connection (`tls`).
 */

import type { Scope } from '../../core/iam/types.ts'
import type { Method } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import type { Caller, Proof } from './caller.ts'
import type { Wanted } from './rules/rule.ts'

/** A call, as the gate sees it. */
export interface Asking extends Proof {
  readonly method: Pick<Method, 'service' | 'name'>
  /** Written by the gate, for the handler; undefined: nobody asked who it is. */
  caller: Caller | undefined
}

export interface Gate {
  /**
   * `request` is decoded; its type is the method's. Undefined: it may. A status ends the call with it. While a promise is
   * out, nothing else of the call goes on.
   */
  admit(call: Asking, request: unknown): Verdict | Promise<Verdict>
  /** Absent with `access: open`. */
  readonly authorizer?: Authorizer
}

/** Further decisions for an admitted call, when its permissions depend on stored state. */
export interface Authorizer {
  /** Decides and audits, as `admit` does. */
  require(call: Asking, wanted: readonly Wanted[]): Verdict
  /** Decides without an audit record, to filter or to probe. False while the policy is unknown. */
  allows(call: Asking, wanted: Wanted): boolean
  /** The scopes of the caller's bindings in which `wanted` is allowed; only the system if it is allowed there. */
  scopesOf(call: Asking, wanted: Wanted): readonly Scope[]
}

export type Verdict = Status | undefined
