/** Checks the calls of one client to an actor that replies with the IDs of its latest calls. */

import type { Outcome } from '../../clients/history.ts'

export class AppliedOnce {
  /** The calls that may still be applied. */
  readonly #open = new Set<number>()
  #acknowledged: number | undefined

  /** Takes the calls in the order in which they were made. Returns what is wrong, if anything. */
  check(id: number, outcome: Outcome<readonly number[]>): string | undefined {
    if (outcome.ok || outcome.indeterminate) this.#open.add(id)
    if (!outcome.ok) return undefined
    const [applied, previous] = [outcome.value, this.#acknowledged]
    this.#acknowledged = id
    const lost = [previous, id].find((each) => each !== undefined && !applied.includes(each))
    if (lost !== undefined) return `call ${lost} was acknowledged and is lost`
    for (const each of applied.slice(previous === undefined ? 0 : applied.indexOf(previous) + 1)) {
      if (!this.#open.delete(each)) return `call ${each} was applied twice, or after its refusal`
    }
    return undefined
  }
}
