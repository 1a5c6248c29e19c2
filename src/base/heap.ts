/** A binary min-heap. The order of equal items depends only on the sequence of operations. */

import { assert } from './assert.ts'

export class Heap<T> {
  readonly #precedes: (a: T, b: T) => boolean
  readonly #onPlaced: ((item: T, index: number) => void) | undefined
  #items: T[] = []

  /** `onPlaced` receives each new index of an item, which `remove` needs. */
  constructor(precedes: (a: T, b: T) => boolean, onPlaced?: (item: T, index: number) => void) {
    this.#precedes = precedes
    this.#onPlaced = onPlaced
  }

  /** In no particular order. */
  get items(): readonly T[] {
    return this.#items
  }

  get first(): T | undefined {
    return this.#items[0]
  }

  push(item: T): void {
    this.#siftUp(item, this.#items.length)
  }

  pop(): T | undefined {
    const { first } = this
    if (first !== undefined) this.remove(first, 0)
    return first
  }

  /** Does nothing unless the item is at `index`. */
  remove(item: T, index: number): void {
    if (this.#items[index] !== item) return
    const last = this.#items.pop() as T
    if (index === this.#items.length) return
    if (this.#siftUp(last, index) === index) this.#siftDown(last, index)
  }

  /** Replaces the contents in linear time, and takes ownership of `items`. */
  reset(items: T[] = []): void {
    this.#items = items
    for (let i = items.length - 1; i >= 0; i--) this.#siftDown(items[i] as T, i)
  }

  /** Throws if the heap order is violated. */
  checkInvariants(): void {
    for (let index = 1; index < this.#items.length; index++) {
      const parent = this.#items[(index - 1) >>> 1] as T
      assert(!this.#precedes(this.#items[index] as T, parent), 'the heap is out of order')
    }
  }

  /** Places the item at `from` or above, and returns where. */
  #siftUp(item: T, from: number): number {
    let index = from
    while (index > 0) {
      const parent = (index - 1) >>> 1
      if (!this.#precedes(item, this.#items[parent] as T)) break
      this.#place(this.#items[parent] as T, index)
      index = parent
    }
    this.#place(item, index)
    return index
  }

  #siftDown(item: T, from: number): void {
    const items = this.#items
    let index = from
    for (let child = 2 * index + 1; child < items.length; child = 2 * index + 1) {
      if (child + 1 < items.length && this.#precedes(items[child + 1] as T, items[child] as T))
        child++
      if (!this.#precedes(items[child] as T, item)) break
      this.#place(items[child] as T, index)
      index = child
    }
    this.#place(item, index)
  }

  #place(item: T, index: number): void {
    this.#items[index] = item
    this.#onPlaced?.(item, index)
  }
}
