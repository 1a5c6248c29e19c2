/** What was written here leaves for the other replicas: one block under way to each, confirmed when it is on its disk. */

import type { AskOutcome, Context } from '../../../../runtime/actor.ts'
import type { Row } from '../../../../storage/store.ts'
import type { EventualPush } from '../../../../wire/messages/eventual.ts'
import { packRows } from '../../../../wire/row-block.ts'
import type { Replica } from '../replica.ts'
import type { Others } from './others.ts'
import type { Shelf } from './shelf.ts'

const TAG = 'eventual:push:'
const ASK_MS = 3000

export class Pushes {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #others: Others
  /** The push under way to each. */
  readonly #sent = new Map<number, number>()
  #number = 0
  /** Packed once for all who get the same. */
  #packed: { readonly rows: readonly Row[]; readonly block: Uint8Array } | undefined

  constructor(replica: Replica, shelf: Shelf, others: Others) {
    this.#replica = replica
    this.#shelf = shelf
    this.#others = others
  }

  flush(context: Context): void {
    for (const { peer, store } of this.#others.all) {
      const parcel = this.#shelf.outbox.take(peer)
      if (parcel === undefined) continue
      this.#number += 1
      this.#sent.set(peer, this.#number)
      const block = this.#pack(parcel.rows)
      const push: EventualPush = { kind: 'eventual.push', block, onward: false }
      const tag = `${TAG}${peer} ${this.#number}`
      context.ask(this.#replica.actorAt(store), push, { tag, timeoutMs: ASK_MS })
    }
    this.#packed = undefined
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  answered(tag: string, outcome: AskOutcome, context: Context): void {
    const [peer = 0, number] = tag.slice(TAG.length).split(' ').map(Number)
    if (this.#sent.get(peer) !== number) return
    this.#sent.delete(peer)
    const other = this.#others.find(peer)
    if (other === undefined) return
    if (outcome.ok && outcome.message.kind === 'eventual.pushed') {
      this.#shelf.outbox.confirmed(peer)
      this.flush(context)
    } else {
      context.mark('eventual.push-lost')
      this.#others.behind(other, context)
    }
  }

  #pack(rows: readonly Row[]): Uint8Array {
    if (this.#packed?.rows !== rows) this.#packed = { rows, block: packRows(rows) }
    return this.#packed.block
  }
}
