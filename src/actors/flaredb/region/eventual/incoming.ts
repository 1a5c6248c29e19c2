/**
 * Rows of other replicas on their way in: refused as a whole if they are not for this region, else each is put down if it is
 * newer than what is here. What is here is known from the latest stamps, or read. What bears a stamp from the future is
 * left out, and whoever sent it is told to come again.
 */

import { ahead } from '../../../../core/eventual/clock.ts'
import { laterRow } from '../../../../core/eventual/rows.ts'
import { compareStamps } from '../../../../core/eventual/stamp.ts'
import type { EventualRow } from '../../../../core/eventual/types.ts'
import type { Context } from '../../../../runtime/actor.ts'
import { readEventualRow } from '../../../../storage/eventual-rows.ts'
import { keyName } from '../../../../storage/key-name.ts'
import { CorruptRecord } from '../../../../storage/record.ts'
import type { Row, StoreOp } from '../../../../storage/store.ts'
import type { Unfit } from '../../../../wire/messages/eventual.ts'
import { unpackRows } from '../../../../wire/row-block.ts'
import { MalformedMessage } from '../../../../wire/schema.ts'
import type { Replica } from '../replica.ts'
import type { Shelf } from './shelf.ts'

interface Arrival {
  readonly packed: Row
  readonly row: EventualRow
  readonly name: string
}

interface Reading {
  readonly arrivals: readonly Arrival[]
  readonly then: (context: Context) => void
}

const TAG = 'eventual:present:'

export class Incoming {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #reading = new Map<string, Reading>()
  #number = 0

  constructor(replica: Replica, shelf: Shelf) {
    this.#replica = replica
    this.#shelf = shelf
  }

  /** Why not all of it is taken; undefined: `then` is called when all of it is on its way to disk, perhaps at once. */
  take(block: Uint8Array, then: (context: Context) => void, context: Context): Unfit | undefined {
    const all = this.#unpack(block, context)
    if (all === undefined) return 'range'
    const arrivals = all.filter(({ row }) => !ahead(row.stamp.ms, context.wallMs))
    const early = all.length - arrivals.length
    const done = early > 0 ? () => {} : then
    const unknown: Arrival[] = []
    const ops: StoreOp[] = []
    for (const arrival of arrivals) {
      if (!this.#judge(arrival, ops, context)) unknown.push(arrival)
    }
    this.#shelf.accepted(ops, context)
    if (unknown.length === 0) done(context)
    else this.#look(unknown, done, context)
    return early > 0 ? this.#fromTheFuture(early, context) : undefined
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  /** What lies on disk under the keys that were not known. */
  found(tag: string, values: readonly (Uint8Array | undefined)[], context: Context): void {
    const reading = this.#reading.get(tag)
    if (reading === undefined) return
    this.#reading.delete(tag)
    this.#shelf.recent.release()
    if (!this.#replica.open) return
    const ops: StoreOp[] = []
    for (const [at, arrival] of reading.arrivals.entries()) {
      this.#settle(arrival, values[at], ops)
    }
    this.#shelf.accepted(ops, context)
    reading.then(context)
  }

  /** Undefined: some of it is not for this region, or damaged. */
  #unpack(block: Uint8Array, context: Context): readonly Arrival[] | undefined {
    const { keys } = this.#shelf
    const range = keys.range(this.#replica.descriptor)
    const arrivals: Arrival[] = []
    try {
      for (const packed of unpackRows(block)) {
        if (!keys.holds(range, packed[0])) return undefined
        const row = readEventualRow(packed)
        arrivals.push({ packed, row, name: keyName(packed[0]) })
      }
    } catch (error) {
      if (!(error instanceof CorruptRecord || error instanceof MalformedMessage)) throw error
      context.log.warn({ reason: error.message }, 'damaged rows of another replica')
      return undefined
    }
    return arrivals
  }

  #fromTheFuture(rows: number, context: Context): Unfit {
    context.mark('eventual.future')
    context.meter.count('plasma_flare_eventual_future_rows_total', rows)
    context.log.debug({ rows }, 'rows stamped in the future are not taken')
    return 'future'
  }

  /** False: what is here has to be read. */
  #judge({ packed, row, name }: Arrival, ops: StoreOp[], context: Context): boolean {
    const { recent } = this.#shelf
    const known = recent.get(name)
    if (known !== undefined) {
      const order = compareStamps(row.stamp, known)
      if (order > 0) this.#shelf.accept(packed, row, name, true, ops)
      return order !== 0
    }
    const fresh = compareStamps(row.stamp, recent.floor) > 0
    if (!fresh) return false
    this.#shelf.accept(packed, row, name, false, ops)
    context.mark('eventual.blind')
    return true
  }

  #look(arrivals: readonly Arrival[], then: Reading['then'], context: Context): void {
    this.#number += 1
    const tag = `${TAG}${this.#number}`
    this.#shelf.recent.hold()
    this.#reading.set(tag, { arrivals, then })
    context.fetch(
      arrivals.map(({ packed }) => packed[0]),
      tag,
    )
  }

  /** Something may have been written since it was read: then its stamp is known. */
  #settle({ packed, row, name }: Arrival, value: Uint8Array | undefined, ops: StoreOp[]): void {
    const known = this.#shelf.recent.get(name)
    const present = value === undefined ? undefined : readEventualRow([packed[0], value])
    const beaten = known !== undefined && compareStamps(row.stamp, known) < 0
    if (beaten || (present !== undefined && laterRow(present, row) === present)) return
    this.#shelf.accept(packed, row, name, present !== undefined, ops)
  }
}
