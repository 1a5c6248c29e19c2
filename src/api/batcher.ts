/**
 * Gathers what a thread's clients ask for before its shard's next turn, so that it can be asked for at once. What is
 * alone goes as it is, and waits for nobody.
 */

import type { Outside } from '../runtime/outside.ts'

export interface Gathered<Item, Done> {
  readonly items: readonly Item[]
  /** As many, in the same order. */
  readonly done: readonly Done[]
}

/** Whether so many items, of so many bytes in all, may go together. */
export type Fit = (items: number, bytes: number) => boolean

export class Gatherer<Item, Done> {
  readonly #outside: Outside
  readonly #fit: Fit
  readonly #send: (gathered: Gathered<Item, Done>) => void
  #items: Item[] = []
  #done: Done[] = []
  #bytes = 0

  constructor(outside: Outside, fit: Fit, send: (gathered: Gathered<Item, Done>) => void) {
    this.#outside = outside
    this.#fit = fit
    this.#send = send
  }

  add(item: Item, bytes: number, done: Done): void {
    if (!this.#fit(this.#items.length + 1, this.#bytes + bytes)) this.#flush()
    this.#items.push(item)
    this.#done.push(done)
    this.#bytes += bytes
    if (!this.#fit(this.#items.length + 1, this.#bytes)) this.#flush()
    else if (this.#items.length === 1 && !this.#outside.later(0, this.#flush)) this.#flush()
  }

  readonly #flush = (): void => {
    if (this.#items.length === 0) return
    const gathered = { items: this.#items, done: this.#done }
    this.#items = []
    this.#done = []
    this.#bytes = 0
    this.#send(gathered)
  }
}
