/**
 * A min-heap of deadlines, with ties in insertion order. Cancellation is lazy: an entry stays until
 * it reaches the top or half of the heap is cancelled.
 */

import { assert } from '../base/assert.ts'
import { Heap } from '../base/heap.ts'

export interface Deadline {
  /** Monotonic milliseconds. */
  readonly atMs: number
  /** True until it is cancelled or due. */
  live: boolean
}

export interface TimerDeadline extends Deadline {
  fire(): void
}

interface Slot<T> {
  readonly atMs: number
  readonly order: number
  readonly item: T
}

const PRUNE_THRESHOLD = 256

const precedes = (a: Slot<unknown>, b: Slot<unknown>): boolean =>
  a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)

export class Deadlines<T extends Deadline> {
  readonly #heap = new Heap<Slot<T>>(precedes)
  #order = 0
  #cancelled = 0

  /** The number of live deadlines. */
  get size(): number {
    return this.#heap.items.length - this.#cancelled
  }

  add(item: T): void {
    assert(item.live && Number.isFinite(item.atMs), 'a new deadline is live and finite')
    this.#heap.push({ atMs: item.atMs, order: this.#order++, item })
  }

  /** The item must still be in this heap. */
  cancel(item: T): void {
    assert(item.live, 'a deadline is cancelled once')
    item.live = false
    this.#cancelled++
    if (this.#cancelled > PRUNE_THRESHOLD && this.#cancelled > this.size) this.#prune()
  }

  /** The earliest live deadline. */
  nextAtMs(): number | undefined {
    this.#skipCancelled()
    return this.#heap.first?.atMs
  }

  /** Removes and returns the earliest item that is due at `nowMs`. */
  popDue(nowMs: number): T | undefined {
    this.#skipCancelled()
    const first = this.#heap.first
    if (first === undefined || first.atMs > nowMs) return undefined
    this.#heap.pop()
    first.item.live = false
    return first.item
  }

  #skipCancelled(): void {
    while (this.#heap.first?.item.live === false) {
      this.#heap.pop()
      this.#cancelled--
    }
  }

  #prune(): void {
    this.#heap.reset(this.#heap.items.filter((slot) => slot.item.live))
    this.#cancelled = 0
  }
}
