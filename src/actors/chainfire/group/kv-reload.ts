/**
 * Rebuilds the KV machine from its rows: at start, and when a snapshot is in place. Reads leases, then
 * versions, page by page off the thread.
 */

import type { KvMeta } from '../../../core/kv/applied.ts'
import type { KvMachine } from '../../../core/kv/machine.ts'
import { KvRestore } from '../../../core/kv/restore.ts'
import type { Context } from '../../../runtime/actor.ts'
import type { GroupKeys, GroupRoom } from '../../../storage/keyspace.ts'
import { readLease } from '../../../storage/kvrows.ts'
import { after, PAGE } from '../../../storage/pages.ts'
import { RevisionRows } from '../../../storage/revision-rows.ts'
import type { Row } from '../../../storage/store.ts'

/** A machine, and where the versions lie that it knows of. */
export interface ReloadedKv {
  readonly kv: KvMachine
  readonly revisions: RevisionRows
}

export class KvReload {
  readonly #keys: GroupKeys
  readonly #restore: KvRestore
  readonly #revisions: RevisionRows
  #room: GroupRoom = 'e'

  constructor(keys: GroupKeys, meta: KvMeta) {
    this.#keys = keys
    this.#restore = new KvRestore(meta)
    this.#revisions = new RevisionRows(keys)
  }

  begin(context: Context): void {
    context.scan(this.#keys.room(this.#room), PAGE, 'reload')
  }

  /** Takes one page; gives the machine after the last. */
  page(rows: readonly Row[], more: boolean, context: Context): ReloadedKv | undefined {
    for (const row of rows) this.#take(row)
    if (more) {
      context.scan(after(this.#keys.room(this.#room), rows), PAGE, 'reload')
      return undefined
    }
    if (this.#room === 'R') return { kv: this.#restore.finish(), revisions: this.#revisions }
    this.#room = 'R'
    context.scan(this.#keys.room('R'), PAGE, 'reload')
    return undefined
  }

  #take(row: Row): void {
    if (this.#room === 'e') {
      this.#restore.lease(readLease(this.#keys, row))
      return
    }
    for (const version of this.#revisions.found(row)) this.#restore.version(version)
  }
}
