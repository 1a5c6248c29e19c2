/** Delays work that must not use the date of a node that has just started, and may be wrong. */

import type { Context } from '../../../runtime/actor.ts'

/** A node that reaches no majority for this long goes on with the dates that it has. */
const WAIT_MS = 2000

export class DateVerification {
  #sinceMs: number | undefined

  /** Whether to wait for `context.wallMs` to be verified. The wait begins with the first call. */
  isPending({ wallUnverified, nowMs }: Context): boolean {
    if (!wallUnverified) return false
    this.#sinceMs ??= nowMs
    return nowMs - this.#sinceMs < WAIT_MS
  }
}
