/**
 * The end of a peer that is no member any more, or whose region became part of another: its tombstone first, then page by page all of its rows, its
 * descriptor last, so that a crash in between finds that something is left; at last its store stops it.
 */

import type { PeerId } from '../../../base/ids.ts'
import type { RegionDescriptor, RegionId } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import { EventualKeys } from '../../../storage/eventual-rows.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import { PAGE } from '../../../storage/pages.ts'
import { NamespaceKeys } from '../../../storage/region-keyspace.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import type { StoreDestroy } from '../../../wire/messages/store.ts'

const ASK_TAG = 'destroy'
const CLEAR_TAG = 'clear'
const ASK_MS = 3000
const AGAIN_MS = 200
const TIMER = 'destroy-again'

export class Death {
  readonly #region: RegionId
  readonly #self: PeerId
  readonly #keys: GroupKeys
  #left: KeyRange[]

  /** `absorbed`: its rows stay, for they are another region's. */
  static of(descriptor: RegionDescriptor, self: PeerId, keys: GroupKeys, absorbed: boolean): Death {
    const data = new NamespaceKeys(descriptor.namespace)
    const eventual = new EventualKeys(descriptor.namespace).range(descriptor)
    const rooms = (['l', 's', 'i', 'v'] as const).map((room) => keys.room(room))
    const rows = absorbed ? [] : [data.versions(descriptor), data.locks(descriptor), eventual]
    return new Death(descriptor.id, self, keys, [...rows, ...rooms])
  }

  /** Its thread fell when all rows had gone, and before its store had stopped it. */
  static done(region: RegionId, self: PeerId, keys: GroupKeys): Death {
    return new Death(region, self, keys, [])
  }

  private constructor(region: RegionId, self: PeerId, keys: GroupKeys, left: KeyRange[]) {
    this.#region = region
    this.#self = self
    this.#keys = keys
    this.#left = left
  }

  begin(context: Context): void {
    this.#ask(false, context)
  }

  /**
   * The tombstone is there: of an earlier life, or from the target, of which the store may not have heard. It is not
   * written anew, for only this one says whose the rows are.
   */
  goOn(context: Context): void {
    context.whenAllLanded(CLEAR_TAG)
  }

  ownsTag(tag: string): boolean {
    return tag === ASK_TAG || tag === CLEAR_TAG || tag === TIMER
  }

  /** The tombstone is on disk, or the store knows that nothing is left. */
  answered(outcome: AskOutcome, context: Context): void {
    if (!outcome.ok) context.setTimer(TIMER, AGAIN_MS)
    else if (this.#left.length > 0) this.#clear(context)
  }

  again(context: Context): void {
    this.#ask(this.#left.length === 0, context)
  }

  page(rows: readonly Row[], more: boolean, context: Context): void {
    context.write(rows.map(([key]) => ({ type: 'delete', key })))
    if (!more) this.#left.shift()
    if (this.#left.length > 0) {
      this.#clear(context)
      return
    }
    const last = [this.#keys.hardState(), this.#keys.logStart(), this.#keys.applied()]
    context.write([...last, this.#keys.descriptor()].map((key) => ({ type: 'delete', key })))
    context.whenAllLanded(CLEAR_TAG)
  }

  landed(context: Context): void {
    if (this.#left.length > 0) this.#clear(context)
    else this.#ask(true, context)
  }

  #clear(context: Context): void {
    const [next] = this.#left
    if (next !== undefined) context.scan(next, PAGE, CLEAR_TAG)
  }

  #ask(cleared: boolean, context: Context): void {
    const { node } = context.self
    const destroy: StoreDestroy = {
      kind: 'store.destroy',
      region: this.#region,
      peer: this.#self,
      cleared,
    }
    context.ask(address(node, 'store', node), destroy, { tag: ASK_TAG, timeoutMs: ASK_MS })
  }
}
