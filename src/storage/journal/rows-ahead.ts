/**
 * The rows that the journal has and the store behind does not: those that go there soon, and the short-lived, which stay.
 *
 * Rows of logs, and words on how far a group has come, are soon deleted or overwritten, and hardly ever read: their values
 * stay in the journal's file, and the store behind never hears of them, unless they outlive it.
 */

import type { Bytes } from '../../base/bytes.ts'
import { OrderedMap } from '../../base/ordered-map.ts'
import { keyName, keyNamed } from '../key-name.ts'
import { isShortLived, runOf } from '../keyspace.ts'
import type { PendingRow } from '../pending-rows.ts'
import type { KeyRange, PageLimit, StoreOp } from '../store.ts'
import { recordBytes, valuePlaces } from './batch-record.ts'
import { Departures } from './departures.ts'
import type { Segment, Written } from './segment.ts'

type Put = Extract<StoreOp, { readonly type: 'put' }>

/** A short-lived row. */
class KeptRow {
  readonly type = 'put'
  readonly segment: Segment
  /** The store behind may have an older row of this key. */
  readonly hides: boolean
  readonly length: number
  readonly #name: string
  readonly #at: number

  constructor(parts: {
    readonly name: string
    readonly segment: Segment
    /** Where its value begins, and how long it is. */
    readonly at: number
    readonly length: number
    readonly hides: boolean
  }) {
    this.segment = parts.segment
    this.hides = parts.hides
    this.length = parts.length
    this.#name = parts.name
    this.#at = parts.at
  }

  get key(): Bytes {
    return keyNamed(this.#name)
  }

  get value(): Bytes {
    return this.segment.read(this.#at, this.length)
  }
}

interface Fresh {
  readonly ops: readonly StoreOp[]
  readonly written: Written
}

export class RowsAhead {
  readonly #all = new OrderedMap<PendingRow>()
  /** Whether the store behind has a row of this key. */
  readonly #isBehind: (key: Bytes) => boolean
  /** Batches that nobody has asked about yet, in their order. */
  #fresh: Fresh[] = []
  readonly #going = new Departures()
  #gone = new Map<string, StoreOp>()
  #bytes = 0

  constructor(isBehind: (key: Bytes) => boolean) {
    this.#isBehind = isBehind
  }

  /** Of the rows that are in memory, about. */
  get bytes(): number {
    return this.#bytes
  }

  /** A batch has landed in the journal. Its bytes must not change any more. */
  take(ops: readonly StoreOp[], written: Written): void {
    this.#fresh.push({ ops, written })
    this.#bytes += recordBytes(ops)
  }

  get(key: Bytes): PendingRow | undefined {
    this.#index()
    const row = this.#all.get(keyName(key))
    return row && asItIs(row)
  }

  /** As many rows in a range, in its order, as can matter for one page. */
  within(range: KeyRange, limit: PageLimit): readonly PendingRow[] {
    this.#index()
    const found: PendingRow[] = []
    this.#all.walk(keyName(range.from), keyName(range.to), (_name, row) => {
      found.push(row)
      return true
    })
    if (range.reverse) found.reverse()
    let rows = 0
    let bytes = 0
    const end = found.findIndex(({ op }) => {
      if (op.type === 'delete') return false
      rows++
      bytes += op instanceof KeptRow ? op.length : op.value.length
      return rows > limit.rows || (rows > 1 && bytes > limit.bytes)
    })
    return (end === -1 ? found : found.slice(0, end + 1)).map(asItIs)
  }

  /** Which run has its turn to leave (`departures.ts`). */
  next(underWay: string | undefined): string | undefined {
    this.#index()
    return this.#going.next(underWay)
  }

  /** Those with rows that wait, the one under way before all others. */
  runs(underWay: string | undefined): readonly string[] {
    this.#index()
    return this.#going.runs(underWay)
  }

  /** What goes to the store behind now, until `landed`. */
  leave(run: string): readonly StoreOp[] {
    this.#index()
    this.#bytes = 0
    this.#gone = this.#going.take(run)
    return [...this.#gone.values()]
  }

  /** What left is in the store behind. */
  landed(): void {
    for (const [name, op] of this.#gone) if (this.#all.get(name)?.op === op) this.#all.delete(name)
    this.#gone = new Map()
  }

  /** Rows that only this file has are to go, too: so many bytes of them at most. False: none is left. */
  moveOut(segment: Segment, most: number): boolean {
    this.#index()
    const rows: PendingRow[] = []
    let bytes = 0
    this.#all.walk('', undefined, (_name, row) => {
      if (!(row.op instanceof KeptRow) || row.op.segment !== segment) return true
      rows.push(row)
      bytes += row.op.length
      return bytes < most
    })
    for (const row of rows) this.#go(row.name, asItIs(row).op)
    return rows.length > 0
  }

  /** Rows cost a tenth of a put, one by one between other work, and far less all at once. */
  #index(): void {
    for (const { ops, written } of this.#fresh) {
      const { segment, at } = written
      const places = valuePlaces(written.ops)
      for (const [i, op] of ops.entries()) {
        const name = keyName(op.key)
        if (!isShortLived(op.key)) this.#go(name, op)
        else if (op.type === 'delete') this.#forget(name, op)
        else this.#keep(name, op, segment, at + (places[i] as number))
      }
    }
    this.#fresh = []
  }

  #go(name: string, op: StoreOp): void {
    this.#all.set(name, { name, op })
    this.#going.add(runOf(op.key, name), name, op)
  }

  #keep(name: string, { key, value }: Put, segment: Segment, at: number): void {
    const before = this.#all.get(name)?.op
    const hides =
      before instanceof KeptRow ? before.hides : before !== undefined || this.#isBehind(key)
    this.#all.set(name, {
      name,
      op: new KeptRow({ name, segment, at, length: value.length, hides }),
    })
  }

  #forget(name: string, op: StoreOp): void {
    const before = this.#all.get(name)?.op
    if (before instanceof KeptRow && !before.hides) this.#all.delete(name)
    else this.#go(name, op)
  }
}

/** The row with its value in memory: the file may go before it is looked at. */
const asItIs = (row: PendingRow): PendingRow =>
  row.op instanceof KeptRow
    ? { name: row.name, op: { type: 'put', key: row.op.key, value: row.op.value } }
    : row
