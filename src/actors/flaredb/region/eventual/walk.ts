/**
 * Carries one comparison to another replica and back: reads pages of own rows, asks, gives, takes in. One question is
 * under way at a time; whatever is not answered as it should ends it.
 */

import { Comparison, type ReadRow, type Wish } from '../../../../core/eventual/comparison.ts'
import { COMPARE_BYTES, COMPARE_ROWS } from '../../../../core/eventual/limits.ts'
import { isBuried } from '../../../../core/eventual/rows.ts'
import type { ReplicaWord } from '../../../../core/eventual/types.ts'
import type { Range } from '../../../../core/region/descriptor.ts'
import type { AskOutcome, Context } from '../../../../runtime/actor.ts'
import type { Address } from '../../../../runtime/address.ts'
import type { Message } from '../../../../runtime/message.ts'
import { checksumIn, eventualKeyOf, readEventualRow } from '../../../../storage/eventual-rows.ts'
import type { Row } from '../../../../storage/store.ts'
import type {
  EventualBegin,
  EventualBegun,
  EventualCompare,
  EventualCompared,
  EventualFetch,
  EventualPush,
  EventualRows,
  EventualUnfit,
} from '../../../../wire/messages/eventual.ts'
import { packRows } from '../../../../wire/row-block.ts'
import type { Incoming } from './incoming.ts'
import type { Shelf } from './shelf.ts'

export interface WalkHooks {
  /** The other has answered. False: there is nothing to compare. */
  begun(theirs: ReplicaWord, context: Context): boolean
  /** A page of all that lies here. */
  saw(rows: readonly Row[], context: Context): void
  /** `why` undefined: all of it is done. */
  ended(why: string | undefined, context: Context): void
}

export interface WalkParts {
  readonly shelf: Shelf
  readonly incoming: Incoming
  readonly target: Address
  readonly range: Range
  /** Only what the other lacks is of interest. */
  readonly giving: boolean
  /** Of all that it asks for. */
  readonly tag: string
  readonly hooks: WalkHooks
}

const ASK_MS = 5000

export class Walk {
  readonly #parts: WalkParts
  readonly #tag: string
  readonly #comparison: Comparison<Row>
  /** What is dead below does not count, on either side. */
  #horizonMs = 0
  /** A page is being read, and what is written meanwhile must stay known. */
  #reading = false
  #over = false
  /** All of it was compared; not, where there was nothing to compare. */
  compared = false

  constructor(parts: WalkParts) {
    this.#parts = parts
    this.#tag = parts.tag
    this.#comparison = new Comparison<Row>(parts.range, parts.giving)
  }

  get moved(): number {
    return this.#comparison.moved
  }

  begin(context: Context): void {
    const { shelf, range } = this.#parts
    const { from, to } = range
    const begin: EventualBegin = { kind: 'eventual.begin', from, to, word: shelf.word(context) }
    this.#ask(begin, context)
  }

  ownsTag(tag: string): boolean {
    return tag === this.#tag
  }

  /** Nobody wants to know any more. */
  stop(): void {
    this.#over = true
    this.#release()
  }

  answered(outcome: AskOutcome, context: Context): void {
    if (this.#over) return
    if (!outcome.ok) this.#end(outcome.reason, context)
    else this.#heard(outcome.message, context)
  }

  page(rows: readonly Row[], more: boolean, context: Context): void {
    if (this.#over) return
    const listing: ReadRow<Row>[] = []
    for (const row of rows) {
      const { key, stamp, kind, expiryMs } = readEventualRow(row)
      if (isBuried({ kind, expiryMs, stamp }, this.#horizonMs)) continue
      const bytes = row[0].length + row[1].length
      listing.push({ key, stamp, checksum: checksumIn(row[1]), row, bytes })
    }
    this.#parts.hooks.saw(rows, context)
    this.#release()
    const last = rows.at(-1)
    this.#do(this.#comparison.page(listing, last && eventualKeyOf(last[0]), more), context)
  }

  #heard(message: Message, context: Context): void {
    switch (message.kind) {
      case 'eventual.begun':
        this.#begun((message as EventualBegun).word, context)
        return
      case 'eventual.compared':
        this.#do(this.#comparison.compared(message as EventualCompared), context)
        return
      case 'eventual.pushed':
        this.#do(this.#comparison.next(), context)
        return
      case 'eventual.rows':
        this.#rows(message as EventualRows, context)
        return
      case 'eventual.unfit':
        this.#end((message as EventualUnfit).reason, context)
        return
      default:
        this.#end('refused', context)
    }
  }

  #begun(theirs: ReplicaWord, context: Context): void {
    const { shelf, hooks, range } = this.#parts
    shelf.hear(theirs.clockMs, context)
    this.#horizonMs = Math.max(shelf.horizonMs(context), theirs.horizonMs)
    if (hooks.begun(theirs, context)) this.#do({ wish: 'page', from: range.from }, context)
    else this.#end(undefined, context)
  }

  #rows({ block, looked }: EventualRows, context: Context): void {
    if (looked === 0) {
      this.#end('nothing was looked up', context)
      return
    }
    const unfit = this.#parts.incoming.take(
      block,
      (later) => {
        if (!this.#over) this.#do(this.#comparison.fetched(looked), later)
      },
      context,
    )
    if (unfit !== undefined) this.#end(unfit, context)
  }

  #do(wish: Wish<Row>, context: Context): void {
    switch (wish.wish) {
      case 'page': {
        const { keys, recent } = this.#parts.shelf
        const left = keys.range({ from: wish.from, to: this.#parts.range.to })
        this.#reading = true
        recent.hold()
        context.scan(left, { rows: COMPARE_ROWS, bytes: COMPARE_BYTES }, this.#tag)
        return
      }
      case 'compare': {
        const { ranges } = wish
        const horizonMs = this.#horizonMs
        const compare: EventualCompare = { kind: 'eventual.compare', ranges, horizonMs }
        this.#ask(compare, context)
        return
      }
      case 'give': {
        const block = packRows(wish.rows)
        const onward = this.#parts.giving
        const push: EventualPush = { kind: 'eventual.push', block, onward }
        this.#ask(push, context)
        return
      }
      case 'fetch': {
        const fetch: EventualFetch = { kind: 'eventual.fetch', keys: wish.keys }
        this.#ask(fetch, context)
        return
      }
      case 'done':
        this.compared = true
        this.#end(undefined, context)
    }
  }

  /** Held: what is offered is on this disk, and nobody is told of what a crash may take. */
  #ask(message: Message, context: Context): void {
    context.ask(this.#parts.target, message, { tag: this.#tag, timeoutMs: ASK_MS })
  }

  #end(why: string | undefined, context: Context): void {
    this.stop()
    this.#parts.hooks.ended(why, context)
  }

  #release(): void {
    if (this.#reading) this.#parts.shelf.recent.release()
    this.#reading = false
  }
}
