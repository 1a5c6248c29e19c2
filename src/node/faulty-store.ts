/** Wraps a store to inject stalls and a full disk, for `debug.faults`. */

import type { Bytes } from '../base/bytes.ts'
import type {
  Callback,
  KeyRange,
  Page,
  PageLimit,
  Store,
  StoreOp,
  StoreStats,
} from '../storage/store.ts'

export class FaultyStore implements Store {
  /** The delay added to every commit. */
  stallMs = 0
  /** Reports no free space. */
  full = false
  readonly #inner: Store

  constructor(inner: Store) {
    this.#inner = inner
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    const { stallMs } = this
    if (stallMs === 0) this.#inner.commit(ops, done)
    else setTimeout(() => this.#inner.commit(ops, done), stallMs)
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
