/** The newest versions of a group's keys, as its member's disk has them: for those who read the disk of a stopped node. */

import { type Bytes, ownBytes } from '../../../base/bytes.ts'
import type { GroupId } from '../../../base/ids.ts'
import { GroupKeys } from '../../../storage/keyspace.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import { readRevisions } from './revision-block.ts'

const decoder = new TextDecoder()

export class NewestRows {
  readonly #keys: GroupKeys
  readonly #prefixes: readonly string[]
  readonly #found = new Map<string, Bytes>()
  #revision = 0

  /** Of keys that begin with one of these. */
  constructor(group: GroupId, prefixes: readonly string[]) {
    this.#keys = new GroupKeys(group)
    this.#prefixes = prefixes
  }

  /** Where they lie: read it all, from its beginning. */
  get range(): KeyRange {
    return this.#keys.room('R')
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

  /** Of the newest version that this disk has, of whatever key. */
  get revision(): number {
    return this.#revision
  }

  get found(): ReadonlyMap<string, Bytes> {
    return this.#found
  }
}
