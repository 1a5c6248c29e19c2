/**
 * An insertion-ordered map for short-lived entries. It periodically copies its entries to a new
 * Map, which avoids the garbage retention described in number-map.ts.
 */

/** The entries are copied after this many deletions plus twice the current size. */
const MIN_DELETIONS = 64

export class ChurnMap<K, V> {
  #entries = new Map<K, V>()
  #deletions = 0

  get size(): number {
    return this.#entries.size
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)
  }

  has(key: K): boolean {
    return this.#entries.has(key)
  }

  /** Only `set` replaces the underlying Map, so deleting during iteration is safe. */
  set(key: K, value: V): void {
    if (this.#deletions > MIN_DELETIONS + 2 * this.#entries.size) {
      this.#entries = new Map(this.#entries)
      this.#deletions = 0
    }
    this.#entries.set(key, value)
  }

  delete(key: K): boolean {
    if (!this.#entries.delete(key)) return false
    this.#deletions += 1
    return true
  }

  clear(): void {
    this.#entries = new Map()
    this.#deletions = 0
  }

  keys(): MapIterator<K> {
    return this.#entries.keys()
  }

  values(): MapIterator<V> {
    return this.#entries.values()
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.#entries[Symbol.iterator]()
  }
}
