import { ChurnMap } from '../../../../base/passing-map.ts'
import type { Timestamp } from '../types.ts'

/**
 * The commit timestamps of entries that are proposed but not applied. A read at or above one of
 * them must wait for that entry.
 *
 * IN-FLIGHT-I1: `#minima` is an ascending subsequence of `#commits` that starts with the lowest
 * timestamp.
 */
export class InFlightCommits {
  /** By task id, in log order. */
  readonly #commits = new ChurnMap<number, Timestamp>()
  /** A monotonic queue: the entries that no later entry undercuts. */
  #minima: (readonly [ticket: number, commit: Timestamp])[] = []

  add(taskId: number, commitTs: Timestamp): void {
    this.#commits.set(taskId, commitTs)
    this.#push(taskId, commitTs)
  }

  /** Call when the entry is applied or dropped. */
  remove(taskId: number): void {
    const [first] = this.#commits.keys()
    if (!this.#commits.delete(taskId)) return
    if (first === taskId) {
      if (this.#minima[0]?.[0] === taskId) this.#minima.shift()
      return
    }
    this.#minima = []
    for (const [other, commitTs] of this.#commits) this.#push(other, commitTs)
  }

  lowest(): Timestamp | undefined {
    return this.#minima[0]?.[1]
  }

  #push(taskId: number, commitTs: Timestamp): void {
    while ((this.#minima.at(-1)?.[1] ?? commitTs) > commitTs) this.#minima.pop()
    this.#minima.push([taskId, commitTs])
  }
}
