/** Wraps a store to inject stalls and a full disk, for `debug.faults`. */

import type { Bytes } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import type { GroupId } from '../../base/ids.ts'
import type { LogOp, LogPage } from '../../storage/raft-log.ts'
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

  /** The delay added to every write. Setting it to 0 releases the writes that are waiting. */
  set stallMs(ms: number) {
    this.#stallMs = ms
    while (ms === 0 && this.#delayed.size > 0) this.#delayed.shift()?.()
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.#delay(() => this.#inner.commit(ops, done))
  }

  writeLog(ops: readonly LogOp[], done: Callback<void>): void {
    this.#delay(() => this.#inner.writeLog(ops, done))
  }

  readLog(group: GroupId, from: number, maxBytes: number): LogPage {
    return this.#inner.readLog(group, from, maxBytes)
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

  #delay(write: () => void): void {
    if (this.#stallMs === 0) {
      write()
      return
    }
    // Each timer releases the oldest write, so that writes stay in order when the delay changes.
    this.#delayed.push(write)
    setTimeout(() => this.#delayed.shift()?.(), this.#stallMs)
  }
}
