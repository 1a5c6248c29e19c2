/**
 * A cache of the keys that were set most recently. When the young generation is full, the old one
 * is evicted at once. This approximates LRU without deleting single keys.
 */

export class GenerationCache<V> {
  readonly #generationSize: number
  readonly #onEvicted: ((value: V) => void) | undefined
  #young = new Map<string, V>()
  #old = new Map<string, V>()
  #pins = 0

  /** `onEvicted` also receives the old values of keys that have been set again. */
  constructor(generationSize: number, onEvicted?: (value: V) => void) {
    this.#generationSize = generationSize
    this.#onEvicted = onEvicted
  }

  get(key: string): V | undefined {
    return this.#young.get(key) ?? this.#old.get(key)
  }

  set(key: string, value: V): void {
    this.#young.set(key, value)
    if (this.#young.size < this.#generationSize || this.#pins > 0) return
    if (this.#onEvicted) for (const evicted of this.#old.values()) this.#onEvicted(evicted)
    this.#old = this.#young
    this.#young = new Map()
  }

  /** Prevents eviction until `release`. */
  pin(): void {
    this.#pins += 1
  }

  release(): void {
    this.#pins -= 1
  }
}
