/**
 * Starts the regions that a node finds on its disk: so many at a time, the next as soon as some know who leads
 * them. All at once they would read, tick and campaign for each other's time, and none would come to an end.
 */

import type { Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import { REGION } from '../region/replica.ts'

const AT_ONCE = 256
/** Who does not know a leader by then holds nobody else back. */
const PATIENCE_MS = 1000
const LOOK_MS = 100
export const BEGINNINGS_TIMER = 'beginnings'

export class Beginnings {
  /** The next one last. */
  #left: number[] = []
  /** Started, and since when. */
  readonly #unsettled = new Map<number, number>()

  begin(regions: readonly number[], context: Context): void {
    this.#left = [...regions, ...this.#left.reverse()].reverse()
    this.#go(context)
  }

  settled(region: number, context: Context): void {
    if (this.#unsettled.delete(region)) this.#go(context)
  }

  look(context: Context): void {
    for (const [region, sinceMs] of this.#unsettled) {
      if (context.nowMs - sinceMs >= PATIENCE_MS) this.#unsettled.delete(region)
    }
    this.#go(context)
  }

  #go(context: Context): void {
    while (this.#unsettled.size < AT_ONCE) {
      const region = this.#left.pop()
      if (region === undefined) return
      this.#unsettled.set(region, context.nowMs)
      context.start(REGION, String(region))
      context.sendNow(address(context.self.node, REGION, String(region)), { kind: 'region.stand' })
    }
    context.setTimer(BEGINNINGS_TIMER, LOOK_MS)
  }
}
