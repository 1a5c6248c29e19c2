/**
 * The hash of a store's versions, like etcd's `HashKV`. It covers those that exist at one revision
 * once a compaction has finished, so neither the progress of physical compaction nor the division
 * of versions into rows affects it.
 */

import { keyText } from '../../../base/bytes.ts'
import { RollingHash } from '../../../base/rolling-hash.ts'
import type { KeyIndex } from '../mvcc/key-index.ts'
import type { KeyValue, StoredVersion } from './types.ts'

/** Its compact revision must stay pinned until the last version is added. */
export class DataHash {
  readonly revision: number
  readonly compactRevision: number
  readonly #index: KeyIndex
  readonly #hash = new RollingHash()

  constructor(index: KeyIndex, revision: number, compactRevision: number) {
    this.revision = revision
    this.compactRevision = compactRevision
    this.#index = index
    this.#hash.number(revision)
    this.#hash.number(compactRevision)
  }

  /** Below 2^53. */
  get value(): number {
    return this.#hash.value
  }

  /** Call it for every version on disk, in revision order. */
  add(version: StoredVersion): void {
    const { revisionId, key, kv } = version
    if (revisionId.main > this.revision || this.#isCompacted(version)) return
    this.#hash.number(revisionId.main)
    this.#hash.number(revisionId.sub)
    if (kv === undefined) this.#hash.bytes(key)
    else hashPair(this.#hash, kv)
  }

  #isCompacted({ revisionId: { main, sub }, key }: StoredVersion): boolean {
    if (main > this.compactRevision) return false
    const history = this.#index.get(keyText(key))
    if (history === undefined) return true
    const oldest = history.countCompactable(this.compactRevision)
    if (oldest === history.slots) return true
    return history.mainAt(oldest) !== main || history.subAt(oldest) !== sub
  }
}

export function hashPair(hash: RollingHash, kv: KeyValue): void {
  hash.bytes(kv.key)
  hash.bytes(kv.value)
  hash.number(kv.createRevision)
  hash.number(kv.modRevision)
  hash.number(kv.version)
  hash.id(kv.lease)
}
