/**
 * The writes of a shard that are not on disk yet – queued, lazy, in flight – as reads must see them: the
 * latest write of each key. Nothing is looked at before somebody reads: most writes land unread.
 */

import type { Bytes } from '../base/bytes.ts'
import { OrderedMap } from '../base/ordered-map.ts'
import { PassingMap } from '../base/passing-map.ts'
import { keyName } from '../storage/key-name.ts'
import { fetchOver, type PendingRow, scanOver, valueIn } from '../storage/pending-rows.ts'
import type { Done, KeyRange, Page, PageLimit, Store, StoreOp } from '../storage/store.ts'
import { namesOf, type Write } from './batch.ts'

export interface Pending extends PendingRow {
  readonly write: Write
}

export class Overlay {
  readonly #latest = new OrderedMap<Pending>()
  /** Writes that nobody has asked about yet, by sequence, in their order. */
  readonly #fresh = new PassingMap<number, Write>()

  get size(): number {
    return this.#latest.size + this.#fresh.size
  }

  /** Reads one value, synchronously. */
  read(store: Store, key: Bytes): Bytes | undefined {
    const pending = this.size === 0 ? undefined : this.#get(key)
    return pending === undefined ? store.get(key) : valueIn(pending)
  }

  /** Reads values in the background. The result includes the writes that are pending now. */
  fetch(store: Store, keys: readonly Bytes[], done: Done<readonly (Bytes | undefined)[]>): void {
    fetchOver(
      keys.map((key) => this.#get(key)),
      store,
      keys,
      done,
    )
  }

  /** Reads a page in the background. The result includes the writes that are pending now. */
  scan(store: Store, range: KeyRange, limit: PageLimit, done: Done<Page>): void {
    scanOver(this.#within(range), store, range, limit, done)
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
    const from = keyName(range.from)
    const to = keyName(range.to)
    const found: Pending[] = []
    this.#latest.walk(from, to, (_name, pending) => {
      found.push(pending)
      return true
    })
    return range.reverse ? found.reverse() : found
  }

  #get(key: Bytes): Pending | undefined {
    this.#index()
    return this.#latest.get(keyName(key))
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
