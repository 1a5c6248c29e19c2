/** What another replica is told that compares itself with this one, and what it gives. Remembers nothing between its questions. */

import type { Bytes } from '../../../../base/bytes.ts'
import { answerRanges } from '../../../../core/eventual/answer.ts'
import { BLOCK_BYTES_MAX, COMPARE_BYTES, COMPARE_ROWS } from '../../../../core/eventual/limits.ts'
import { isBuried } from '../../../../core/eventual/rows.ts'
import type { RowMark } from '../../../../core/eventual/types.ts'
import { holdsRange, type Range } from '../../../../core/region/descriptor.ts'
import type { Context, Question } from '../../../../runtime/actor.ts'
import { checksumIn, eventualKeyOf, readEventualRow } from '../../../../storage/eventual-rows.ts'
import type { Row } from '../../../../storage/store.ts'
import type {
  EventualCompare,
  EventualCompared,
  EventualFetch,
  EventualRows,
  EventualUnfit,
  Unfit,
} from '../../../../wire/messages/eventual.ts'
import { packRows, rowBytes } from '../../../../wire/row-block.ts'
import type { Replica } from '../replica.ts'
import type { Shelf } from './shelf.ts'

interface Comparing {
  readonly compare: EventualCompare
  readonly question: Question
}

interface Fetching {
  readonly keys: readonly Bytes[]
  readonly question: Question
}

const TAG = 'eventual:answer:'
const ROWS_TAG = 'eventual:rows:'
/** Of other replicas that compare at once. */
const ANSWERS_MAX = 16

export class Answers {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #comparing = new Map<string, Comparing>()
  readonly #fetching = new Map<string, Fetching>()
  #number = 0

  constructor(replica: Replica, shelf: Shelf) {
    this.#replica = replica
    this.#shelf = shelf
  }

  /** Why a range cannot be compared here; undefined: it can. */
  unfit(range: Range): Unfit | undefined {
    if (!this.#replica.open) return 'not-ready'
    return holdsRange(this.#replica.descriptor, range) ? undefined : 'range'
  }

  compare(compare: EventualCompare, question: Question, context: Context): void {
    const first = compare.ranges[0]
    const last = compare.ranges.at(-1)
    if (first === undefined || last === undefined || this.#comparing.size >= ANSWERS_MAX) {
      unfit(question, 'not-ready', context)
      return
    }
    const range = { from: first.from, to: last.to }
    const why = this.unfit(range)
    if (why !== undefined) {
      unfit(question, why, context)
      return
    }
    const tag = this.#tag(TAG)
    this.#comparing.set(tag, { compare, question })
    const limit = { rows: 2 * COMPARE_ROWS, bytes: 2 * COMPARE_BYTES }
    context.scan(this.#shelf.keys.range(range), limit, tag)
  }

  fetch({ keys }: EventualFetch, question: Question, context: Context): void {
    if (!this.#replica.open || this.#fetching.size >= ANSWERS_MAX) {
      unfit(question, 'not-ready', context)
      return
    }
    const tag = this.#tag(ROWS_TAG)
    const rows = keys.map((key) => this.#shelf.keys.row(key))
    this.#fetching.set(tag, { keys: rows, question })
    context.fetch(rows, tag)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG) || tag.startsWith(ROWS_TAG)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const comparing = this.#comparing.get(tag)
    if (comparing === undefined) return
    this.#comparing.delete(tag)
    const { question, compare } = comparing
    if (!this.#replica.open) {
      unfit(question, 'not-ready', context)
      return
    }
    const marks: RowMark[] = []
    for (const row of rows) {
      const { key, stamp, kind, expiryMs } = readEventualRow(row)
      if (isBuried({ kind, expiryMs, stamp }, compare.horizonMs)) continue
      marks.push({ key, stamp, checksum: checksumIn(row[1]) })
    }
    const last = rows.at(-1)
    const said = answerRanges(compare.ranges, marks, last && eventualKeyOf(last[0]), more)
    const compared: EventualCompared = { kind: 'eventual.compared', ...said }
    context.answer(question, compared)
  }

  found(tag: string, values: readonly (Bytes | undefined)[], context: Context): void {
    const fetching = this.#fetching.get(tag)
    if (fetching === undefined) return
    this.#fetching.delete(tag)
    const rows: Row[] = []
    let bytes = 0
    let looked = 0
    for (const [at, value] of values.entries()) {
      if (bytes >= BLOCK_BYTES_MAX) break
      looked += 1
      if (value === undefined) continue
      const row: Row = [fetching.keys[at] as Bytes, value]
      rows.push(row)
      bytes += rowBytes(row)
    }
    const are: EventualRows = { kind: 'eventual.rows', block: packRows(rows), looked }
    context.answer(fetching.question, are)
  }

  #tag(prefix: string): string {
    this.#number += 1
    return `${prefix}${this.#number}`
  }
}

export function unfit(question: Question, reason: Unfit, context: Context): void {
  const is: EventualUnfit = { kind: 'eventual.unfit', reason }
  context.answer(question, is)
}
