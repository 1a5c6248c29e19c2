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
  readonly #open = new Map<unknown, { items: Item[]; callbacks: Callback[]; bytes: number }>()

  constructor(
    external: ExternalCaller,
    fits: BatchLimit,
    send: (batch: Batch<Item, Callback>) => void,
  ) {
    this.#external = external
    this.#fits = fits
    this.#send = send
  }

  /** Only items of the same `group` share a batch. */
  add(item: Item, bytes: number, callback: Callback, group?: unknown): void {
    const known = this.#open.get(group)
    if (known && !this.#fits(known.items.length + 1, known.bytes + bytes)) this.#flush(group)
    const isFirst = this.#open.size === 0
    const batch = this.#open.get(group) ?? { items: [], callbacks: [], bytes: 0 }
    this.#open.set(group, batch)
    batch.items.push(item)
    batch.callbacks.push(callback)
    batch.bytes += bytes
    if (!this.#fits(batch.items.length + 1, batch.bytes)) this.#flush(group)
    else if (isFirst && !this.#external.after(0, this.#flushAll)) this.#flushAll()
  }

  #flush(group: unknown): void {
    const batch = this.#open.get(group)
    this.#open.delete(group)
    if (batch !== undefined) this.#send(batch)
  }

  readonly #flushAll = (): void => {
    const batches = [...this.#open.values()]
    this.#open.clear()
    for (const batch of batches) this.#send(batch)
  }
}
