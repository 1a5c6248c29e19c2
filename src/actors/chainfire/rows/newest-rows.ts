import { type Bytes, ownBytes } from '../../../base/bytes.ts'
import type { GroupId } from '../../../base/ids.ts'
import { GroupKeys } from '../../../storage/keyspace.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import { readRevisions } from './revision-block.ts'

const decoder = new TextDecoder()

/**
 * Collects the latest values of a group's keys from its rows, for tools that read a stopped node's
 * disk.
 */
export class NewestRows {
  readonly #keys: GroupKeys
  readonly #prefixes: readonly string[]
  readonly #found = new Map<string, Bytes>()
  #revision = 0

  /** Only keys with one of the `prefixes` are collected. */
  constructor(group: GroupId, prefixes: readonly string[]) {
    this.#keys = new GroupKeys(group)
    this.#prefixes = prefixes
  }

  /** The range whose rows must be passed to `add`, in order. */
  get range(): KeyRange {
    return this.#keys.section('R')
  }

  take(rows: readonly Row[]): void {
    const versions = rows.flatMap((row) => readRevisions(this.#keys, ...row))
    for (const { at, key: bytes, kv } of versions) {
      this.#revision = Math.max(this.#revision, at.main)
      const key = decoder.decode(bytes)
      if (!this.#prefixes.some((prefix) => key.startsWith(prefix))) continue
      if (kv === undefined) this.#found.delete(key)
      else this.#found.set(key, ownBytes(kv.value))
    }
  }

  /** The highest revision seen, of any key. */
  get revision(): number {
    return this.#revision
  }

  get found(): ReadonlyMap<string, Bytes> {
    return this.#found
  }
}
