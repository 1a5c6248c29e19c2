/**
 * A binary min-heap ordered by due time. There is no update operation: the caller reinserts a
 * postponed item when it pops, so a lease renewal does not touch the heap.
 */

import { assert } from '../../../base/assert.ts'

export class DueHeap<T> {
  readonly #times: number[] = []
  readonly #items: T[] = []

  get size(): number {
    return this.#items.length
  }

  clear(): void {
    this.#times.length = 0
    this.#items.length = 0
  }

  push(time: number, item: T): void {
    let index = this.#items.length
    this.#times.push(time)
    this.#items.push(item)
    while (index > 0) {
      const parent = (index - 1) >>> 1
      if ((this.#times[parent] as number) <= time) break
      this.#swap(index, parent)
      index = parent
    }
  }

  hasDue(now: number): boolean {
    return (this.#times[0] ?? Number.POSITIVE_INFINITY) <= now
  }

  /** Removes and returns the earliest item if it is due. */
  pop(now: number): T | undefined {
    const first = this.#times[0]
    if (first === undefined || first > now) return undefined
    this.#swap(0, this.#items.length - 1)
    this.#times.pop()
    const item = this.#items.pop()
    this.#siftDown()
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
      assert(parent <= (this.#times[index] as number), 'LEASE-I7: the heap is out of order')
    }
  }

  #siftDown(): void {
    let index = 0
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
    this.#times[a] = this.#times[b] as number
    this.#items[a] = this.#items[b] as T
    this.#times[b] = time
    this.#items[b] = item
  }
}
