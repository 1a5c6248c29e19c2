/**
 * On every replica of a target: once all of what took the source in has landed, its store is told to end the source's
 * peer here; and again until nothing is left of that but the rows, which are the target's.
 */

import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { StoreMerge } from '../../../wire/messages/store.ts'
import type { Replica } from './replica.ts'
import { sealedSource } from './sealed-source.ts'

const LANDED_TAG = 'merge-landed'
const ASK_TAG = 'merge-told'
const ASK_MS = 3000

export class Burial {
  readonly #replica: Replica
  #due = false
  #telling = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  get due(): boolean {
    return this.#due
  }

  /** A source was taken in, perhaps in a life before this one: is anything of it left? */
  expect(): void {
    this.#due = true
    this.#replica.burying = true
  }

  /** After each apply and at each tick, while something is left. */
  advance(context: Context): void {
    const { absorbed } = this.#replica.state
    if (!this.#due || this.#telling) return
    this.#due = absorbed !== undefined && sealedSource(absorbed, context) !== undefined
    if (!this.#due) {
      this.#replica.burying = false
      return
    }
    this.#telling = true
    context.whenAllLanded(LANDED_TAG)
  }

  ownsTag(tag: string): boolean {
    return tag === LANDED_TAG || tag === ASK_TAG
  }

  landed(context: Context): void {
    const { id, options, state } = this.#replica
    if (state.absorbed === undefined) return
    const merge: StoreMerge = {
      kind: 'store.merge',
      target: id,
      source: state.absorbed.id,
    }
    const { node } = options
    context.ask(address(node, 'store', node), merge, { tag: ASK_TAG, timeoutMs: ASK_MS })
  }

  /** Whatever the answer was: the disk tells whether anything is left. */
  told(outcome: AskOutcome): void {
    this.#telling = false
    if (outcome.ok) this.#replica.burying = false
  }
}
