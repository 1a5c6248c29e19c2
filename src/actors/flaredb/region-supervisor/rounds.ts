/**
 * What all regions of a shard are told, a few at a time: what they do about it would else fill the mailbox of
 * whoever asked, and the shard for long.
 */

import type { Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import { REGION } from '../region/replica.ts'

const AT_ONCE = 128
const PAUSE_MS = 10
export const ROUNDS_TIMER = 'rounds'

export class Rounds {
  /** By kind of message: those who have not been told. */
  readonly #left = new Map<string, { readonly message: Message; readonly regions: number[] }>()

  /** The same again begins anew. */
  begin(message: Message, regions: Iterable<number>, context: Context): void {
    this.#left.set(message.kind, { message, regions: [...regions].reverse() })
    this.go(context)
  }

  go(context: Context): void {
    for (const [kind, { message, regions }] of this.#left) {
      for (const region of regions.splice(-AT_ONCE).reverse()) {
        context.sendNow(address(context.self.node, REGION, String(region)), message)
      }
      if (regions.length === 0) this.#left.delete(kind)
    }
    if (this.#left.size > 0) context.setTimer(ROUNDS_TIMER, PAUSE_MS)
  }
}
