/**
 * Collects the requests that a thread's clients make before its shard's next turn, so that they can
 * be sent as one message. It adds no delay beyond that turn.
 */

import type { ExternalCaller } from '../runtime/index.ts'

export interface Batch<Item, Callback> {
  readonly items: readonly Item[]
  /** One per item, in the same order. */
  readonly callbacks: readonly Callback[]
}

/** Whether a batch may hold this many items with this total size. A single item is always sent. */
export type BatchLimit = (items: number, bytes: number) => boolean

export class Batcher<Item, Callback> {
  readonly #external: ExternalCaller
  readonly #fits: BatchLimit
  readonly #send: (batch: Batch<Item, Callback>) => void
  #items: Item[] = []
  #callbacks: Callback[] = []
  #bytes = 0

  constructor(
    external: ExternalCaller,
    fits: BatchLimit,
    send: (batch: Batch<Item, Callback>) => void,
  ) {
    this.#external = external
    this.#fits = fits
    this.#send = send
  }

  add(item: Item, bytes: number, callback: Callback): void {
    if (!this.#fits(this.#items.length + 1, this.#bytes + bytes)) this.#flush()
    this.#items.push(item)
    this.#callbacks.push(callback)
    this.#bytes += bytes
    if (!this.#fits(this.#items.length + 1, this.#bytes)) this.#flush()
    else if (this.#items.length === 1 && !this.#external.after(0, this.#flush)) this.#flush()
  }

  readonly #flush = (): void => {
    if (this.#items.length === 0) return
    const batch = { items: this.#items, callbacks: this.#callbacks }
    this.#items = []
    this.#callbacks = []
    this.#bytes = 0
    this.#send(batch)
  }
}
