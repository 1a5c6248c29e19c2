/**
 * A binary min-heap ordered by due time. There is no update operation: the caller reinserts a
 * postponed item when it pops, so a lease renewal does not touch the heap.
 */

import { assert } from '../../../base/assert.ts'

export class DueHeap<Field extends string, T extends Record<Field, number>> {
  readonly #field: Field
  readonly #times: number[] = []
  readonly #items: T[] = []

  /** The heap keeps each item's position in this field of the item. */
  constructor(field: Field) {
    this.#field = field
  }

  get size(): number {
    return this.#items.length
  }

  clear(): void {
    this.#times.length = 0
    this.#items.length = 0
  }

  /** The item must not be in the heap. */
  push(time: number, item: T): void {
    this.#place(this.#items.length, time, item)
    this.#siftUp(this.#items.length - 1)
  }

  /** Does nothing if the item is not in the heap. */
  remove(item: T): void {
    const index = item[this.#field]
    if (this.#items[index] !== item) return
    const time = this.#times.pop() as number
    const last = this.#items.pop() as T
    if (last === item) return
    this.#place(index, time, last)
    this.#siftUp(index)
    this.#siftDown(index)
  }

  hasDue(now: number): boolean {
    return (this.#times[0] ?? Number.POSITIVE_INFINITY) <= now
  }

  /** Removes and returns the earliest item if it is due. */
  pop(now: number): T | undefined {
    if (!this.hasDue(now)) return undefined
    const item = this.#items[0] as T
    this.remove(item)
    return item
  }

  /** Returns every item with the time at which it was pushed. */
  entries(): Map<T, number> {
    return new Map(this.#items.map((item, i) => [item, this.#times[i] as number]))
  }

  /** Throws if the heap order is violated. */
  checkInvariants(): void {
    for (let index = 1; index < this.#times.length; index++) {
      const parent = this.#times[(index - 1) >>> 1] as number
      assert(parent <= (this.#times[index] as number), 'the heap is out of order')
    }
  }

  #siftUp(from: number): void {
    for (let index = from; index > 0; ) {
      const parent = (index - 1) >>> 1
      if ((this.#times[parent] as number) <= (this.#times[index] as number)) return
      this.#swap(index, parent)
      index = parent
    }
  }

  #siftDown(from: number): void {
    let index = from
    for (;;) {
      const left = 2 * index + 1
      if (left >= this.#items.length) return
      const right = left + 1
      const times = this.#times as readonly number[]
      const rightFirst = right < times.length && (times[right] as number) < (times[left] as number)
      const child = rightFirst ? right : left
      if ((times[index] as number) <= (times[child] as number)) return
      this.#swap(index, child)
      index = child
    }
  }

  #swap(a: number, b: number): void {
    const time = this.#times[a] as number
    const item = this.#items[a] as T
    this.#place(a, this.#times[b] as number, this.#items[b] as T)
    this.#place(b, time, item)
  }

  #place(index: number, time: number, item: T): void {
    const positions: Record<Field, number> = item
    positions[this.#field] = index
    this.#times[index] = time
    this.#items[index] = item
  }
}
