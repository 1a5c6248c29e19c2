/**
 * Rebuilds a machine from its rows, at start and when a snapshot was installed: leases first, then the
 * revisions table in order of revision. A scrub that was interrupted goes on afterwards.
 */

import { assert } from '../../../base/assert.ts'
import { Lessor } from '../lease/lessor.ts'
import { KeyIndex } from '../mvcc/key-index.ts'
import { keyText } from '../mvcc/key-text.ts'
import { compareRevisions, type RevisionId } from '../mvcc/revision.ts'
import type { KvMeta, LeaseRecord } from './applied.ts'
import { type HistoryRow, KvMachine } from './machine.ts'

export class KvRestore {
  readonly #meta: KvMeta
  readonly #index = new KeyIndex()
  readonly #lessor = new Lessor()
  #last: RevisionId = { main: 0, sub: 0 }

  constructor(meta: KvMeta) {
    this.#meta = meta
  }

  /** All leases, before the first version. */
  lease(record: LeaseRecord): void {
    assert(this.#last.main === 0, 'leases come before versions')
    this.#lessor.add(record)
  }

  /** In order of `at`; every version of the table, none above `meta.revision`. */
  version({ at, key: bytes, kv }: HistoryRow): void {
    assert(compareRevisions(this.#last, at) < 0, 'versions come in order of revision')
    assert(at.main <= this.#meta.revision, 'a version above the revision its store is at')
    this.#last = at
    const key = keyText(bytes)
    const history = this.#index.open(key)
    const { main, sub } = at
    if (kv === undefined) {
      this.#index.push(history, main, sub, 0, 0)
      this.#lessor.attach(key, 0n)
    } else {
      this.#index.push(history, main, sub, kv.createRevision, kv.version)
      // A lease that is gone took its keys along: a tombstone of this key follows.
      this.#lessor.attach(key, this.#lessor.has(kv.lease) ? kv.lease : 0n)
    }
  }

  finish(): KvMachine {
    return new KvMachine({ index: this.#index, lessor: this.#lessor, meta: this.#meta })
  }
}
