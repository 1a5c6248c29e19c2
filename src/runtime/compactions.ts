/**
 * Runs the store compactions of a shard one at a time, because each saturates the disk. The queued
 * ranges of one actor are merged, so the queue stays bounded on a slow disk.
 */

import { compareBytes } from '../base/bytes.ts'
import type { Callback, KeyRange } from '../storage/store.ts'

interface CompactionsOptions {
  compact(range: KeyRange, done: Callback<void>): void
  onError(error: Error): void
}

interface Request {
  readonly range: KeyRange
  readonly callbacks: (() => void)[]
}

export class Compactions<Owner> {
  readonly #options: CompactionsOptions
  /** In request order. */
  readonly #waiting = new Map<Owner, Request>()
  #busy = false

  constructor(options: CompactionsOptions) {
    this.#options = options
  }

  /** Merging is safe because the keys between two ranges of an actor also belong to it. */
  request(owner: Owner, range: KeyRange, onDone?: () => void): void {
    const waiting = this.#waiting.get(owner)
    const callbacks = waiting?.callbacks ?? []
    if (onDone !== undefined) callbacks.push(onDone)
    this.#waiting.set(owner, { range: coveringRange(waiting?.range ?? range, range), callbacks })
    this.#next()
  }

  #next(): void {
    if (this.#busy) return
    for (const [owner, { range, callbacks }] of this.#waiting) {
      this.#waiting.delete(owner)
      this.#busy = true
      this.#options.compact(range, (error) => {
        if (error !== undefined) this.#options.onError(error)
        else for (const callback of callbacks) callback()
        this.#busy = false
        this.#next()
      })
      return
    }
  }
}

function coveringRange(a: KeyRange, b: KeyRange): KeyRange {
  return {
    from: compareBytes(a.from, b.from) < 0 ? a.from : b.from,
    to: compareBytes(a.to, b.to) > 0 ? a.to : b.to,
  }
}
