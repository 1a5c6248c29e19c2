/** Wraps a store to inject stalls and a full disk, for `debug.faults`. */

import type { Bytes } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import type {
  Callback,
  KeyRange,
  Page,
  PageLimit,
  Store,
  StoreOp,
  StoreStats,
} from '../../storage/store.ts'

export class FaultyStore implements Store {
  /** Reports no free space. */
  full = false
  readonly #inner: Store
  readonly #delayed = new Fifo<() => void>()
  #stallMs = 0

  constructor(inner: Store) {
    this.#inner = inner
  }

  /** The delay added to every commit. Setting it to 0 releases the commits that are waiting. */
  set stallMs(ms: number) {
    this.#stallMs = ms
    while (ms === 0 && this.#delayed.size > 0) this.#delayed.shift()?.()
  }

  commit(ops: readonly StoreOp[], done: Callback<void>, lazy?: boolean): void {
    if (this.#stallMs === 0) {
      this.#inner.commit(ops, done, lazy)
      return
    }
    // Each timer releases the oldest commit, so that commits stay in order when the delay changes.
    this.#delayed.push(() => this.#inner.commit(ops, done, lazy))
    setTimeout(() => this.#delayed.shift()?.(), this.#stallMs)
  }

  get(key: Bytes): Bytes | undefined {
    return this.#inner.get(key)
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    this.#inner.getMany(keys, done)
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    this.#inner.scan(range, limit, done)
  }

  compact(range: KeyRange, done: Callback<void>): void {
    this.#inner.compact(range, done)
  }

  stats(): StoreStats {
    const stats = this.#inner.stats()
    return this.full ? { ...stats, freeBytes: 0 } : stats
  }
}
