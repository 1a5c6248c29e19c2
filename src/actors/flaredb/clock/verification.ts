/** Delays work that depends on the date until a newly started node has compared it with others. */

import type { Context } from '../../../runtime/index.ts'

/** A node that reaches no majority within this time continues with the dates that it has. */
const MAX_WAIT_MS = 2000

export class DateVerification {
  #sinceMs: number | undefined

  /** Whether to wait for `context.wallMs` to be verified. The wait begins with the first call. */
  isPending({ wallUnverified, nowMs }: Context): boolean {
    if (!wallUnverified) return false
    this.#sinceMs ??= nowMs
    return nowMs - this.#sinceMs < MAX_WAIT_MS
  }
}
