/** Clients' reads of what this replica has. Their answers wait until it is on this disk: nobody sees what a crash may take. */

import { type Bytes, EMPTY, equalBytes } from '../../../../base/bytes.ts'
import { isShown } from '../../../../core/eventual/rows.ts'
import { versionOf } from '../../../../core/eventual/stamp.ts'
import type { EventualAnswer, EventualQuery, EventualRow } from '../../../../core/eventual/types.ts'
import { intersect, keyAfter } from '../../../../core/region/descriptor.ts'
import { PAGE_BYTES_MAX, PAGE_ROWS_MAX } from '../../../../core/region/limits.ts'
import { packRows } from '../../../../core/region/packed-rows.ts'
import { RowHash } from '../../../../core/region/read/row-hash.ts'
import type { FoundRow, RegionEpoch } from '../../../../core/region/types.ts'
import type { Context, Question } from '../../../../runtime/actor.ts'
import { eventualKeyOf, readEventualRow } from '../../../../storage/eventual-rows.ts'
import { after, PAGE } from '../../../../storage/pages.ts'
import type { KeyRange, Row } from '../../../../storage/store.ts'
import type { EventualRead, EventualReadDone } from '../../../../wire/messages/eventual.ts'
import { refuse } from '../refuse.ts'
import type { Replica } from '../replica.ts'
import type { Gate } from './gate.ts'
import type { Shelf } from './shelf.ts'

type Of<T extends EventualQuery['op']> = Extract<EventualQuery, { readonly op: T }>

interface Reading {
  readonly question: Question
  readonly epoch: RegionEpoch
  readonly query: EventualQuery
  /** Of a scan or checksum. */
  left: KeyRange
  readonly rows: FoundRow[]
  bytes: number
  count: number
  readonly hash: RowHash
}

export interface ReadParts {
  readonly shelf: Shelf
  readonly gate: Gate
  /** For the reports. */
  readonly counted: { taken: number }
}

const TAG = 'eventual:read:'
/** Keys looked up for one answer. */
const GET_MAX = 4096
/** Pages looked at for one answer: what is dead fills none. */
const SCAN_PAGES = 16
/** Some of what is read is dead. */
const SPARE_ROWS = 8
const NOWHERE: KeyRange = { from: EMPTY, to: EMPTY }

export class EventualReads {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #gate: Gate
  readonly #reading = new Map<string, Reading & { pages: number }>()
  readonly #counted: { taken: number }
  #number = 0

  constructor(replica: Replica, parts: ReadParts) {
    this.#replica = replica
    this.#shelf = parts.shelf
    this.#gate = parts.gate
    this.#counted = parts.counted
  }

  take({ query, epoch }: EventualRead, question: Question, context: Context): void {
    const { limits } = this.#replica.options
    const refusal = this.#gate.reading(epoch, context)
    if (refusal !== undefined) refuse(question, refusal, context)
    else if (this.#reading.size >= limits.maxWaiting) {
      refuse(question, { reason: 'busy', retryMs: 50 }, context)
    } else this.#begin(query, epoch, question, context)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  /** The rows of a get. */
  found(tag: string, values: readonly (Bytes | undefined)[], context: Context): void {
    const reading = this.#reading.get(tag)
    if (reading === undefined || reading.query.op !== 'get') return
    const { keys } = reading.query
    let looked = 0
    for (const [at, value] of values.entries()) {
      if (reading.bytes >= PAGE_BYTES_MAX) break
      looked += 1
      if (value === undefined) continue
      const row = readEventualRow([this.#shelf.keys.row(keys[at] as Bytes), value])
      if (isShown(row, context.wallMs)) this.#take(reading, row, true)
    }
    this.#answer(tag, reading, { op: 'get', rows: reading.rows, looked }, context)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const reading = this.#reading.get(tag)
    if (reading === undefined || reading.query.op === 'get') return
    reading.pages += 1
    const full = this.#fill(reading, rows, context)
    if (full !== undefined) this.#end(tag, reading, full, context)
    else if (!more) this.#end(tag, reading, undefined, context)
    else {
      const [lastRow] = rows.at(-1) as Row
      const { left } = reading
      reading.left = left.reverse ? { ...left, to: lastRow } : after(left, rows)
      if (reading.pages >= SCAN_PAGES) this.#end(tag, reading, eventualKeyOf(lastRow), context)
      else this.#scan(tag, reading, context)
    }
  }

  #begin(query: EventualQuery, epoch: RegionEpoch, question: Question, context: Context): void {
    this.#counted.taken += 1
    this.#number += 1
    const tag = `${TAG}${this.#number}`
    const reading = { question, epoch, query, left: NOWHERE, rows: [], bytes: 0, count: 0 }
    const begun = { ...reading, hash: new RowHash(), pages: 0 }
    this.#reading.set(tag, begun)
    if (query.op === 'get') {
      const keys = query.keys.slice(0, GET_MAX).map((key) => this.#shelf.keys.row(key))
      context.fetch(keys, tag)
      return
    }
    const range = intersect(query, this.#replica.descriptor)
    if (range === undefined) this.#end(tag, begun, undefined, context)
    else {
      const reverse = query.op === 'scan' && query.reverse
      begun.left = { ...this.#shelf.keys.range(range), reverse }
      this.#scan(tag, begun, context)
    }
  }

  #scan(tag: string, { query, left, count }: Reading, context: Context): void {
    const wanted = query.op === 'scan' ? query.limit - count + SPARE_ROWS : PAGE.rows
    context.scan(left, { ...PAGE, rows: Math.min(PAGE.rows, wanted) }, tag)
  }

  /** The last key that had room, once no more have. */
  #fill(reading: Reading, rows: readonly Row[], { wallMs }: Context): Bytes | undefined {
    const { query } = reading
    const limit = query.op === 'scan' ? Math.min(query.limit, PAGE_ROWS_MAX) : PAGE_ROWS_MAX
    for (const packed of rows) {
      const row = readEventualRow(packed)
      if (!isShown(row, wallMs)) continue
      this.#take(reading, row, query.op === 'scan' && !query.keysOnly)
      if (query.op === 'scan' && (reading.count >= limit || reading.bytes >= PAGE_BYTES_MAX)) {
        return row.key
      }
    }
    return undefined
  }

  #take(reading: Reading, { key, value, stamp, expiryMs }: EventualRow, withValue: boolean): void {
    reading.count += 1
    const found = { key, value, version: versionOf(stamp), expiryMs }
    if (reading.query.op === 'checksum') {
      reading.bytes += key.length + value.length
      reading.hash.add(found)
      return
    }
    reading.bytes += key.length + (withValue ? value.length : 0)
    reading.rows.push(withValue ? found : { ...found, value: EMPTY })
  }

  /** `last`: the range goes on behind it. */
  #end(tag: string, reading: Reading, last: Bytes | undefined, context: Context): void {
    const { query, rows, count, bytes, hash } = reading
    if (query.op === 'scan') {
      const next = last && this.#goOn(query, last)
      this.#answer(tag, reading, { op: 'scan', rows: packRows(rows), next }, context)
    } else {
      const next = last && keyAfter(last)
      const answer = { op: 'checksum', rows: count, bytes, hash: hash.value, next } as const
      this.#answer(tag, reading, answer, context)
    }
  }

  /** Where the next page of a scan begins, or ends if it goes backwards; undefined: nothing can be there. */
  #goOn({ reverse, to }: Of<'scan'>, last: Bytes): Bytes | undefined {
    if (reverse) return equalBytes(last, this.#replica.descriptor.from) ? undefined : last
    const next = keyAfter(last)
    return equalBytes(next, to) ? undefined : next
  }

  #answer(tag: string, reading: Reading, answer: EventualAnswer, context: Context): void {
    this.#reading.delete(tag)
    const refusal = this.#gate.reading(reading.epoch, context)
    if (refusal !== undefined) {
      refuse(reading.question, refusal, context)
      return
    }
    const done: EventualReadDone = { kind: 'eventual.read-done', answer }
    context.answer(reading.question, done)
  }
}
