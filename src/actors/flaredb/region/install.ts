/**
 * Puts a whole staged snapshot in the place of data and log. First a durable mark that this began, then page by
 * page the old rows go and the new ones come, at last one batch takes the mark away and records what the log
 * begins after. After a crash the mark is found and all of it is done again. A region that took in another one, whose
 * peer is still here, puts itself in the place of both: its last batch writes that one's tombstone, too.
 */

import type { SnapshotMeta } from '../../../core/raft/types.ts'
import type { RegionDescriptor } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import { after, PAGE } from '../../../storage/pages.ts'
import { baseOp } from '../../../storage/raftlog.ts'
import { openRecord, sealRecord } from '../../../storage/record.ts'
import { NamespaceKeys } from '../../../storage/region-keyspace.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import type { TreeOptions } from '../../options.ts'
import { halfCarriedOp } from './eventual/birth.ts'
import { absorbedMark, sealedSource } from './sealed-source.ts'
import type { Staging } from './staging.ts'

/** Who became part of the region elsewhere, and is still here as it was sealed. */
export interface LeftSource {
  readonly descriptor: RegionDescriptor
  readonly tombstone: StoreOp
}

export function stagedSource(
  staging: Staging,
  options: TreeOptions,
  context: Context,
): LeftSource | undefined {
  const absorbed = staging.absorbed(context)
  const left = absorbed && sealedSource(absorbed, context)
  return left && { descriptor: left.descriptor, tombstone: absorbedMark(left.descriptor, options) }
}

const TAG = 'install:'
type Step = 'wipe' | 'place' | 'finish'

export class Installation {
  readonly snapshot: SnapshotMeta
  readonly #keys: GroupKeys
  readonly #staging: Staging
  /** What lies where the snapshot comes: the region may have been wider. */
  readonly #wipe: KeyRange[]
  #left: KeyRange

  readonly #source: LeftSource | undefined
  #carried = false

  /** `before`: what the region was on this disk until now. */
  constructor(
    snapshot: SnapshotMeta,
    keys: GroupKeys,
    staging: Staging,
    before: RegionDescriptor,
    source: LeftSource | undefined,
  ) {
    const data = new NamespaceKeys(before.namespace)
    const places = source === undefined ? [before] : [before, source.descriptor]
    const rows = places.flatMap((place) => [data.versions(place), data.locks(place)])
    this.#source = source
    this.snapshot = snapshot
    this.#keys = keys
    this.#staging = staging
    this.#wipe = [...rows, keys.room('s'), keys.room('l')]
    this.#left = staging.all
  }

  /** What a crash interrupted, if its mark is on disk. */
  static interrupted(keys: GroupKeys, context: Context): SnapshotMeta | undefined {
    const record = context.read(keys.installing())
    if (record === undefined) return undefined
    const text = new TextDecoder().decode(openRecord(keys.installing(), record))
    return JSON.parse(text) as SnapshotMeta
  }

  begin(context: Context): void {
    this.#carried = this.#staging.carried(context)
    const key = this.#keys.installing()
    const payload = new TextEncoder().encode(JSON.stringify(this.snapshot))
    context.write([{ type: 'put', key, value: sealRecord(key, payload) }])
    this.#then('wipe', context)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  /** True when all of it is on disk. */
  landed(tag: string, context: Context): boolean {
    const step = tag.slice(TAG.length) as Step
    if (step === 'finish') return true
    const next = step === 'wipe' ? this.#wipe[0] : this.#left
    if (next !== undefined) context.scan(next, PAGE, tag)
    else context.scan(this.#left, PAGE, `${TAG}place`)
    return false
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    if (tag === `${TAG}wipe`) {
      if (!more) this.#wipe.shift()
      context.write(rows.map(([key]) => ({ type: 'delete', key })))
      this.#then('wipe', context)
      return
    }
    this.#left = after(this.#left, rows)
    context.write(this.#staging.place(rows))
    if (more) this.#then('place', context)
    else this.#finish(context)
  }

  #finish(context: Context): void {
    const mark = this.#keys.installing()
    const source = this.#source === undefined ? [] : [this.#source.tombstone]
    const carried = this.#carried ? [halfCarriedOp(this.#keys)] : []
    const ops = [baseOp(this.#keys, this.snapshot), ...source, ...carried]
    context.write([{ type: 'delete', key: mark }, ...ops])
    context.meter.count('plasma_region_snapshots_total')
    this.#then('finish', context)
  }

  #then(step: Step, context: Context): void {
    context.whenLanded(`${TAG}${step}`)
  }
}
