/**
 * Reads what a target must know of its source, from the rows of the source's peer on this disk: it was sealed, and all
 * of it landed, before anybody could propose the entry that waits for this.
 */

import { must } from '../../../base/assert.ts'
import type { ReplicaMeta, SealedState, SessionRecord } from '../../../core/region/applied.ts'
import type { LockRow } from '../../../core/region/rows.ts'
import type { RegionDescriptor } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { GroupKeys } from '../../../storage/keyspace.ts'
import { after, PAGE } from '../../../storage/pages.ts'
import { NamespaceKeys } from '../../../storage/region-keyspace.ts'
import { readLockRow, readSession } from '../../../storage/region-rows.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import { regionGroup } from './replica.ts'
import { sealedSource } from './sealed-source.ts'

export const ABSORB_TAG = 'absorb'

export class Absorption {
  readonly #meta: ReplicaMeta
  readonly #sessions: SessionRecord[] = []
  readonly #locks: LockRow[] = []
  readonly #left: KeyRange[]

  constructor(source: RegionDescriptor, context: Context) {
    this.#meta = must(sealedSource(source, context), `region ${source.id} lies here, sealed`)
    const rooms = new GroupKeys(regionGroup(source.id))
    this.#left = [rooms.room('s'), new NamespaceKeys(source.namespace).locks(source)]
    this.#scan(context)
  }

  /** Takes one page; gives all of it after the last. */
  page(rows: readonly Row[], more: boolean, context: Context): SealedState | undefined {
    const range = must(this.#left.shift(), 'a page of something')
    if (this.#left.length > 0) this.#sessions.push(...rows.map(readSession))
    else this.#locks.push(...rows.map(([key, value]) => readLockRow([key.slice(), value.slice()])))
    if (more) this.#left.unshift(after(range, rows))
    if (this.#left.length > 0) {
      this.#scan(context)
      return undefined
    }
    return { meta: this.#meta, sessions: this.#sessions, locks: this.#locks }
  }

  #scan(context: Context): void {
    context.scan(must(this.#left[0], 'something is left'), PAGE, ABSORB_TAG)
  }
}
