/**
 * The writes of a shard that are not on disk yet – queued, lazy, in flight – as reads must see them: the
 * latest write of each key. Nothing is looked at before somebody reads: most writes land unread.
 */

import type { Bytes } from '../base/bytes.ts'
import { OrderedMap } from '../base/ordered-map.ts'
import { ChurnMap } from '../base/passing-map.ts'
import { keyToString } from '../storage/key-name.ts'
import { fetchMerged, type PendingRow, scanMerged, pendingValue } from '../storage/pending-rows.ts'
import type { Callback, KeyRange, Page, PageLimit, Store, StoreOp } from '../storage/store.ts'
import { namesOf, type Write } from './batch.ts'

export interface Pending extends PendingRow {
  readonly write: Write
}

export class Overlay {
  readonly #latest = new OrderedMap<Pending>()
  /** Writes that nobody has asked about yet, by sequence, in their order. */
  readonly #fresh = new ChurnMap<number, Write>()

  get size(): number {
    return this.#latest.size + this.#fresh.size
  }

  /** Reads one value, synchronously. */
  read(store: Store, key: Bytes): Bytes | undefined {
    const pending = this.size === 0 ? undefined : this.#get(key)
    return pending === undefined ? store.get(key) : pendingValue(pending)
  }

  /** Reads values in the background. The result includes the writes that are pending now. */
  fetch(store: Store, keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    fetchMerged(
      keys.map((key) => this.#get(key)),
      store,
      keys,
      done,
    )
  }

  /** Reads a page in the background. The result includes the writes that are pending now. */
  scan(store: Store, range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    scanMerged(this.#within(range), store, range, limit, done)
  }

  add(write: Write): void {
    this.#fresh.set(write.sequence, write)
  }

  /** It has landed: what it wrote last is now read from disk. */
  drop(write: Write): void {
    if (this.#fresh.delete(write.sequence)) return
    for (const name of namesOf(write)) {
      if (this.#latest.get(name)?.write === write) this.#latest.delete(name)
    }
  }

  /** What is pending in a range now, in the range's order. */
  #within(range: KeyRange): readonly Pending[] {
    this.#index()
    const from = keyToString(range.from)
    const to = keyToString(range.to)
    const found: Pending[] = []
    this.#latest.walk(from, to, (_name, pending) => {
      found.push(pending)
      return true
    })
    return range.reverse ? found.reverse() : found
  }

  #get(key: Bytes): Pending | undefined {
    this.#index()
    return this.#latest.get(keyToString(key))
  }

  #index(): void {
    for (const write of this.#fresh.values()) {
      const names = namesOf(write)
      for (let i = 0; i < names.length; i++) {
        const name = names[i] as string
        this.#latest.set(name, { name, op: write.ops[i] as StoreOp, write })
      }
    }
    this.#fresh.clear()
  }
}
