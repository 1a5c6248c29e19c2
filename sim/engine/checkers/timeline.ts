/**
 * The true history of a key-value store, revision by revision, against which client histories are
 * checked. It deliberately shares only types with the MVCC code under test.
 */

import type { Bytes } from '../../../src/base/bytes.ts'
import type { Event, KeyValue } from '../../../src/core/chainfire/kv/types.ts'

/** Decodes bytes as Latin-1, which keeps their order and makes them usable as map keys. */
export function keyText(key: Bytes): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1')
}

interface Version {
  readonly revision: number
  /** Undefined if the key was deleted. */
  readonly kv: KeyValue | undefined
}

export const FIRST_REVISION = 1

export class Timeline {
  readonly #keys = new Map<string, Version[]>()
  readonly #events = new Map<number, readonly Event[]>()
  /** Virtual time at which each revision first became durable on any disk. */
  readonly #seenUs = new Map<number, number>()
  /** The revision before the first write of a client. Earlier ones are imported, and have gaps. */
  readonly first: number
  #last: number

  constructor(first = FIRST_REVISION) {
    this.first = first
    this.#last = first
  }

  /** Throws a `RangeError` unless `revision` is imported, or directly follows the last one. */
  append(revision: number, events: readonly Event[], atUs = 0): void {
    const isImported = revision < this.first && this.#last === this.first
    if (revision !== this.#last + 1 && !isImported) {
      throw new RangeError(`revision ${revision} follows ${this.#last}`)
    }
    if (!isImported) this.#last = revision
    this.#events.set(revision, events)
    this.#seenUs.set(revision, atUs)
    for (const event of events) {
      const name = keyText(event.kv.key)
      const versions = this.#keys.get(name) ?? []
      this.#keys.set(name, versions)
      versions.push({ revision, kv: event.type === 'put' ? event.kv : undefined })
    }
  }

  get last(): number {
    return this.#last
  }

  eventsAt(revision: number): readonly Event[] {
    return this.#events.get(revision) ?? []
  }

  seenUs(revision: number): number {
    return this.#seenUs.get(revision) ?? 0
  }

  /** Returns the key-value pair as of `revision`. */
  get(key: string, revision: number): KeyValue | undefined {
    const versions = this.#keys.get(key)
    if (versions === undefined) return undefined
    let low = 0
    let high = versions.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((versions[middle] as Version).revision <= revision) low = middle + 1
      else high = middle
    }
    return low === 0 ? undefined : versions[low - 1]?.kv
  }

  /**
   * Returns a range in key order. As in etcd, an empty `end` selects one key and `\0` all keys from
   * `key` on.
   */
  range(key: string, end: string, revision: number): KeyValue[] {
    if (end === '') {
      const kv = this.get(key, revision)
      return kv ? [kv] : []
    }
    return [...this.#keys.keys()]
      .filter((name) => inRange(name, key, end))
      .sort((a, b) => (a < b ? -1 : a > b ? 1 : 0))
      .flatMap((name) => this.get(name, revision) ?? [])
  }
}

export function inRange(name: string, key: string, end: string): boolean {
  if (end === '') return name === key
  return name >= key && (end === '\0' || name < end)
}
