/**
 * The leader of a region that is to be carried writes its rows anew, as the other mode keeps them, page by page through
 * the log; then it switches. A leader that comes in between begins anew: the same rows under the same timestamps.
 */

import type { ModeEntry } from '../../../core/region/mode.ts'
import { NewestShown, versionsOf } from '../../../core/region/mode-rows.ts'
import { type RegionWrite, versionBytes } from '../../../core/region/rows.ts'
import type { NamespaceMode, Timestamp } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { EventualKeys, readEventualRow } from '../../../storage/eventual-rows.ts'
import { after } from '../../../storage/pages.ts'
import { readVersionRow } from '../../../storage/region-rows.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import { encodeRegionEntry } from '../../../wire/region-entry.ts'
import type { Replica } from './replica.ts'

const TAG = 'carry:'
/** Of one entry of the log. */
const PAGE = { rows: 256, bytes: 256 * 1024 }
const ROW_BYTES = 32

interface Carrying {
  readonly term: number
  readonly at: Timestamp
  readonly newest: NewestShown
  left: KeyRange
  more: boolean
  /** Read, and not in the log yet. */
  pending: readonly RegionWrite[]
  /** In the log. */
  index: number | undefined
  rows: number
  bytes: number
}

export class ModeCarrier {
  readonly #replica: Replica
  #carrying: Carrying | undefined
  #runs = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** At each tick of a leader that serves: begins, or tries again what the log did not take. */
  advance(context: Context): void {
    const { state, term } = this.#replica
    if (state.carriedAt === undefined || !state.mode.sealed) this.end()
    else if (this.#carrying?.term !== term) this.#begin(state.carriedAt, context)
    else if (this.#carrying.pending.length > 0) this.#write(this.#carrying, context)
    else if (!this.#carrying.more) this.#switch(this.#carrying)
  }

  end(): void {
    this.#carrying = undefined
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const carrying = this.#carrying
    if (carrying === undefined || tag !== `${TAG}${this.#runs}`) return
    carrying.left = after(carrying.left, rows)
    carrying.more = more
    carrying.pending = this.#converted(carrying, rows, context)
    this.#write(carrying, context)
  }

  /** An entry of the log was applied: perhaps the page that went last. */
  applied(index: number, context: Context): void {
    const carrying = this.#carrying
    if (carrying === undefined || carrying.index !== index) return
    carrying.index = undefined
    this.#goOn(carrying, context)
  }

  #begin(at: Timestamp, context: Context): void {
    const { state, data, descriptor, term } = this.#replica
    const eventual = state.mode.mode === 'eventual'
    const all = eventual
      ? new EventualKeys(descriptor.namespace).range(descriptor)
      : data.versions(descriptor)
    this.#runs += 1
    const read = { left: all, more: true, pending: [], index: undefined, rows: 0, bytes: 0 }
    this.#carrying = { term, at, newest: new NewestShown(), ...read }
    context.mark('region.carrying')
    this.#read(this.#carrying, context)
  }

  #read({ left }: Carrying, context: Context): void {
    context.scan(left, PAGE, `${TAG}${this.#runs}`)
  }

  #converted({ at, newest }: Carrying, rows: readonly Row[], context: Context): RegionWrite[] {
    return this.#replica.state.mode.mode === 'eventual'
      ? versionsOf(rows.map(readEventualRow), at, context.wallMs)
      : newest.take(rows.map(readVersionRow), context.wallMs)
  }

  #write(carrying: Carrying, context: Context): void {
    if (carrying.index !== undefined) return
    const { raft, descriptor } = this.#replica
    const { pending } = carrying
    if (pending.length === 0) {
      this.#goOn(carrying, context)
      return
    }
    const outcome = raft.propose(
      encodeRegionEntry({
        type: 'data',
        version: descriptor.epoch.version,
        writes: pending,
        freed: { rows: 0, bytes: 0 },
        answers: [],
        safePoint: undefined,
      }),
    )
    // The log is full for now: at the next tick.
    if (!outcome.ok) return
    for (const write of pending) carrying.bytes += sizeOf(write)
    carrying.rows += pending.length
    carrying.pending = []
    carrying.index = outcome.index
    this.#replica.actSoon(context)
  }

  #goOn(carrying: Carrying, context: Context): void {
    if (carrying.more) this.#read(carrying, context)
    else {
      this.#switch(carrying)
      this.#replica.actSoon(context)
    }
  }

  #switch({ at, rows, bytes, index }: Carrying): void {
    if (index !== undefined) return
    const { raft, descriptor, state } = this.#replica
    const { mode, epoch } = state.mode
    const entry: ModeEntry = {
      type: 'mode',
      version: descriptor.epoch.version,
      driverEpoch: 0,
      step: 'switch',
      mode: otherMode(mode),
      modeEpoch: epoch,
      at,
      size: { rows, bytes },
    }
    raft.propose(encodeRegionEntry(entry))
  }
}

export const otherMode = (mode: NamespaceMode): NamespaceMode =>
  mode === 'strong' ? 'eventual' : 'strong'

function sizeOf(write: RegionWrite): number {
  if (write.row === 'version') return versionBytes(write.version)
  if (write.row !== 'carried') return 0
  return ROW_BYTES + write.carried.key.length + write.carried.value.length
}
