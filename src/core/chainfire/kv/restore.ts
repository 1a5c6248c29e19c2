import { assert } from '../../../base/assert.ts'
import { Lessor } from '../lease/lessor.ts'
import { KeyIndex } from '../mvcc/key-index.ts'
import { keyText } from '../mvcc/key-text.ts'
import { compareRevisions, type RevisionId } from '../mvcc/revision.ts'
import type { KvMeta, LeaseRecord } from './applied.ts'
import { type HistoryRow, KvMachine } from './machine.ts'

/**
 * Rebuilds a machine from its rows, at startup and after a snapshot is installed. An interrupted
 * physical compaction resumes afterwards.
 */
export class KvRestore {
  readonly #meta: KvMeta
  readonly #index = new KeyIndex()
  readonly #lessor = new Lessor()
  #last: RevisionId = { main: 0, sub: 0 }

  constructor(meta: KvMeta) {
    this.#meta = meta
  }

  /** All leases must be added before the first version. */
  lease(record: LeaseRecord): void {
    assert(this.#last.main === 0, 'leases must be restored before versions')
    this.#lessor.add(record)
  }

  /** Must be called for every stored version, in revision order. */
  version({ at, key: bytes, kv }: HistoryRow): void {
    assert(compareRevisions(this.#last, at) < 0, 'versions must be restored in revision order')
    assert(at.main <= this.#meta.revision, 'a stored version is newer than the applied state')
    this.#last = at
    const key = keyText(bytes)
    const history = this.#index.open(key)
    const { main, sub } = at
    if (kv === undefined) {
      this.#index.push(history, main, sub, 0, 0)
      this.#lessor.attach(key, 0n)
    } else {
      this.#index.push(history, main, sub, kv.createRevision, kv.version)
      // If the lease was revoked, a tombstone for this key follows.
      this.#lessor.attach(key, this.#lessor.has(kv.lease) ? kv.lease : 0n)
    }
  }

  finish(): KvMachine {
    return new KvMachine({ index: this.#index, lessor: this.#lessor, meta: this.#meta })
  }
}
