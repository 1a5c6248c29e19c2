/**
 * Rows of the mode that the region is not in go, page by page behind everything else. A namespace can turn again only
 * once they are gone from every disk: what came back from an earlier time would count.
 */

import type { Context } from '../../../runtime/actor.ts'
import { EventualKeys } from '../../../storage/eventual-rows.ts'
import { PAGE } from '../../../storage/pages.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import type { Replica } from './replica.ts'

const TAG = 'wipe:'
const LANDED_TAG = 'wiped:'

export class ModeWiper {
  readonly #replica: Replica
  #left: KeyRange[] = []
  #round = 0
  /** Nothing of the other mode lies on this disk, nor ever did, as far as this region goes. */
  clean = true

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** At a start, after a switch, and where the region got a neighbour's keys or was put in place by a snapshot. */
  expect(context: Context): void {
    this.stop()
    const { state, data, descriptor } = this.#replica
    const { mode, epoch, sealed } = state.mode
    // Of a region that is being carried they are those to come, and the old ones were gone before.
    this.clean = (epoch === 1 && !sealed) || state.carriedAt !== undefined
    if (this.clean) return
    this.#left =
      mode === 'strong'
        ? [new EventualKeys(descriptor.namespace).range(descriptor)]
        : [data.versions(descriptor), data.locks(descriptor)]
    this.#next(context)
  }

  /** From here on rows of the other mode are meant to be there. */
  stop(): void {
    this.#round += 1
    this.#left = []
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG) || tag.startsWith(LANDED_TAG)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    if (tag !== this.#tag(TAG)) return
    context.writeLazily(rows.map(([key]) => ({ type: 'delete', key })))
    if (!more) this.#left.shift()
    this.#next(context)
  }

  landed(tag: string): void {
    if (tag === this.#tag(LANDED_TAG)) this.clean = true
  }

  #next(context: Context): void {
    const [next] = this.#left
    if (next !== undefined) {
      context.scan(next, PAGE, this.#tag(TAG))
      return
    }
    const { state, keys } = this.#replica
    if (state.mode.mode === 'strong') {
      context.writeLazily([{ type: 'delete', key: keys.eventual() }])
    }
    // Said to others: it must not come to nothing with a crash.
    context.whenAllLanded(this.#tag(LANDED_TAG))
  }

  #tag(kind: string): string {
    return `${kind}${this.#round}`
  }
}
